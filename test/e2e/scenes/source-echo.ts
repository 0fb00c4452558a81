/** A server that answers with the address it sees: the exit's for carried traffic, the client's for direct traffic. */
import type { Lab } from '../../../ops/lab/lab.ts';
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

export type Protocol = keyof typeof CLIENTS;

/** Starts the server on port 7000 of a host. */
export async function startSourceEcho(lab: Lab, host: string): Promise<void> {
  const server = lab.spawn(host, ['python3', '-S', '-c', SERVER]);
  await eventually('the server starts', async () => server.output().includes('ready'));
}

/** The source address that the server sees, or nothing after a failure. Over TCP, 1 MiB must come back intact. */
export async function sourceSeen(lab: Lab, from: string, address: string, protocol: Protocol) {
  const { code, stdout } = await lab.exec(from, ['python3', '-S', '-c', CLIENTS[protocol], address], {
    check: false,
  });
  return code === 0 ? stdout.trim() : undefined;
}

/** Starts the server behind the exit. The result waits until a protocol is carried. */
export async function serveSourceEcho(lab: Lab): Promise<(protocol: Protocol) => Promise<boolean>> {
  await startSourceEcho(lab, 'server');
  const exit = lab.host('exit').interfaces.find(({ name }) => name === 'lan0')?.ipv4;
  return (protocol) =>
    eventually(
      `${protocol} is carried`,
      async () => (await sourceSeen(lab, 'client', lab.host('server').address.ipv4, protocol)) === exit,
      60_000,
    );
}
