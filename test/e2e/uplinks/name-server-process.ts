/** `name-server-process.ts LISTEN NAME ADDRESS` serves that one name. */
import { createSocket } from 'node:dgram';
import { answerQuery } from '../../simulation/name-server.ts';

const [listen, name = '', address = ''] = process.argv.slice(2);
const socket = createSocket('udp4');
socket.on('message', (query, from) =>
  socket.send(answerQuery(query, { [name]: [address] }), from.port, from.address),
);
socket.bind(53, listen, () => process.stdout.write('ready\n'));
