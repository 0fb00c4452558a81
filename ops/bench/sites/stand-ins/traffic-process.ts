/** A server in the hub's LAN, and clients that each send it a datagram and a request a second. Its parent leads it over IPC. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { type Client, PORTS } from './contract.ts';
import { entranceTo } from './network.ts';

export type Protocol = 'datagrams' | 'requests';
/** Since the last `begin`. `clients`: those that have had an answer. */
export type Tally = Record<Protocol, { sent: number; answered: number; clients: number }>;
export type Order = 'begin' | 'pause' | 'tally';

const PAYLOAD = Buffer.alloc(200);
const TIMEOUT_MS = 5_000;

const [server, ...clients]: [Client, ...Client[]] = JSON.parse(process.argv[2] ?? '');
const newCounts = () => ({ sent: 0, answered: 0, clients: new Set<Client>() });
let counts = { datagrams: newCounts(), requests: newCounts() };
let isSending = false;

async function bind({ address }: Client, port: number) {
  const socket = createSocket('udp4').bind(port, address);
  await once(socket, 'listening');
  return socket;
}

entranceTo(server.namespace)();
const echo = await bind(server, PORTS.echo);
echo.on('message', (bytes, { port, address }) => echo.send(bytes, port, address));
const listener = createServer((socket) =>
  socket.on('error', () => {}).once('data', (bytes) => socket.end(bytes)),
);
await once(listener.listen({ port: PORTS.echo, backlog: 4_096 }), 'listening');

for (const [at, client] of clients.entries()) {
  const enter = entranceTo(client.namespace);
  function noteAnswer(protocol: Protocol): void {
    counts[protocol].answered += 1;
    counts[protocol].clients.add(client);
  }
  enter();
  const datagrams = (await bind(client, 0)).on('message', () => noteAnswer('datagrams'));
  function send(): void {
    if (!isSending) return;
    for (const one of Object.values(counts)) one.sent += 1;
    datagrams.send(PAYLOAD, PORTS.echo, server.address, () => {});
    enter();
    const socket = connect({
      host: server.address,
      localAddress: client.address,
      port: PORTS.echo,
      timeout: TIMEOUT_MS,
    });
    socket.on('error', () => {}).on('timeout', () => socket.destroy());
    socket.once('data', () => noteAnswer('requests')).write(PAYLOAD);
  }
  setTimeout(() => setInterval(send, 1_000), (1_000 * at) / clients.length);
}

const tallyOf = (protocol: Protocol) => ({ ...counts[protocol], clients: counts[protocol].clients.size });
process.on('message', (order: Order) => {
  if (order === 'begin') counts = { datagrams: newCounts(), requests: newCounts() };
  if (order !== 'tally') isSending = order === 'begin';
  process.send?.({ datagrams: tallyOf('datagrams'), requests: tallyOf('requests') } satisfies Tally);
});
process.on('disconnect', () => process.exit());
process.send?.('ready');
