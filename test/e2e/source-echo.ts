/** A server that answers with the address it sees: the exit's for carried traffic, the client's for direct traffic. */
import type { Lab } from '../../ops/lab/lab.ts';
import { eventually } from './cluster.ts';

const SERVER = `
import socketserver, threading
class Tcp(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(self.client_address[0].encode() + b'\\n')
        while data := self.request.recv(65536): self.request.sendall(data)
class Udp(socketserver.BaseRequestHandler):
    def handle(self): self.request[1].sendto(self.client_address[0].encode(), self.client_address)
tcp, udp = socketserver.ThreadingTCPServer(('', 7000), Tcp), socketserver.UDPServer(('', 7000), Udp)
threading.Thread(target=udp.serve_forever).start()
print('ready', flush=True)
tcp.serve_forever()`;

const CLIENTS = {
  tcp: `
import os, socket, sys, threading
s = socket.create_connection((sys.argv[1], 7000), 10)
sent, answer = os.urandom(1 << 20), s.makefile('rb')
threading.Thread(target=s.sendall, args=(sent,), daemon=True).start()
print(answer.readline().decode())
assert answer.read(len(sent)) == sent`,
  udp: `
import socket, sys
s = socket.socket(type=socket.SOCK_DGRAM)
s.settimeout(1)
s.sendto(bytes(1000), (sys.argv[1], 7000))
print(s.recv(100).decode())`,
};

/** Starts the server on port 7000. The result waits until a protocol is carried; over TCP, 1 MiB must come back intact. */
export async function serveSourceEcho(lab: Lab): Promise<(protocol: 'tcp' | 'udp') => Promise<boolean>> {
  const server = lab.spawn('server', ['python3', '-c', SERVER]);
  await eventually('the server starts', async () => server.output().includes('ready'));
  const exit = lab.host('exit').interfaces.find(({ name }) => name === 'lan0')?.ipv4;
  return (protocol) =>
    eventually(
      `${protocol} is carried`,
      async () => {
        const argv = ['python3', '-c', CLIENTS[protocol], lab.host('server').address.ipv4];
        return (await lab.exec('client', argv)).stdout.trim() === exit;
      },
      60_000,
    );
}
