/**
 * One end of UDP flows that ignore loss: `flood-process.ts MBIT PORT` is the server, and `... ADDRESS FLOWS` the client.
 * It sends MBIT over all flows together, and keeps printing the bytes that it has received.
 */
import { createSocket } from 'node:dgram';

const DATAGRAM = Buffer.alloc(1_200);
const [mbit, port, address, count] = process.argv.slice(2);
const flows = new Map<number, (bytes: Buffer) => void>();
let [received, sent] = [0, 0];

const open = () => createSocket('udp4').on('message', ({ length }) => (received += length));

if (address === undefined) {
  const socket = open().bind(Number(port));
  socket.on('message', (_, from) =>
    flows.set(from.port, (bytes) => socket.send(bytes, from.port, from.address)),
  );
} else {
  for (let flow = 0; flow < Number(count); flow += 1) {
    const socket = open();
    const send = (bytes: Buffer): void => socket.send(bytes, Number(port), address);
    flows.set(flow, send);
    setInterval(send, 500, Buffer.alloc(1));
  }
}

const began = performance.now();
setInterval(() => {
  const sends = [...flows.values()];
  const due = ((performance.now() - began) * 125 * Number(mbit)) / DATAGRAM.length;
  for (; sent < due; sent += 1) sends[sent % sends.length]?.(DATAGRAM);
}, 2);
setInterval(() => console.log(received), 50);
