/** Forward rules that delay a packet, drop it for now, or hand it to a program. The witness is the client's own record. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { createCluster, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';

const SERVER = `
import socket, socketserver, threading
class Stream(socketserver.BaseRequestHandler):
    def handle(self): self.request.send(self.request.recv(100))
class Datagram(socketserver.BaseRequestHandler):
    def handle(self): self.request[1].sendto(self.request[0], self.client_address)
threading.Thread(target=socketserver.UDPServer(('', 7000), Datagram).serve_forever).start()
socketserver.ThreadingTCPServer.request_queue_size = 100
socketserver.ThreadingTCPServer(('', 7000), Stream).serve_forever()`;
const CLIENT = `
import socket, sys
address, protocol, word, count, seconds = sys.argv[1:]
for _ in range(int(count)):
    with socket.socket(type=socket.SOCK_STREAM if protocol == 'tcp' else socket.SOCK_DGRAM) as s:
        s.settimeout(float(seconds))
        try: s.connect((address, 7000)); s.send(word.encode()); print(s.recv(100).decode() or 'closed')
        except OSError as error: print(type(error).__name__)`;
const QUEUE_PROGRAM = readFileSync('test/e2e/firewalls/packet-queue.py', 'utf8');

const { lab, member, members } = await createCluster();
t.teardown(() => lab.destroy());
const { sh, route } = siteOf(lab, member(0), member(1));
await route();
await applied(members);
lab.spawn('server', ['python3', '-c', SERVER]);

/** The different results of `count` requests. */
async function ask(protocol: string, word: string, count = 1, seconds = 15): Promise<string> {
  const words = [lab.host('server').address.ipv4, protocol, word, count, seconds].map(String);
  const { stdout } = await lab.exec('client', ['python3', '-c', CLIENT, ...words], { timeout: 120_000 });
  return [...new Set(stdout.trim().split('\n'))].join();
}
const flows = (protocol: string) =>
  eventually(`${protocol} flows`, async () => (await ask(protocol, 'hello', 1, 2)) === 'hello', 30_000);
for (const protocol of ['tcp', 'udp']) await flows(protocol);

t.test('a late or dropped trial resets no connection', { timeout: 180_000 }, async (t) => {
  // Packets pass this program a moment later. It gets only SYNs, so the relay still takes the connections.
  const program = lab.spawn('exit', ['python3', '-c', QUEUE_PROGRAM, 'forbidden']);
  await sh('exit', 'iptables -A FORWARD -p tcp --syn -m mark ! --mark 1/1 -j NFQUEUE');
  await flows('tcp');
  t.equal(await ask('tcp', 'hello', 50), 'hello', 'behind a queue');
  await sh('exit', 'iptables -F FORWARD');
  await program.stop();

  const limit = 'type filter hook forward priority 0; tcp flags syn limit rate over 10/second counter drop';
  await sh('exit', `nft 'table inet site { chain limited { ${limit}; }; }'`);
  t.equal(await ask('tcp', 'hello', 20), 'hello', 'behind a rate limit');
  t.match(
    (await lab.exec('exit', ['nft', 'list table inet site'])).stdout,
    /packets [1-9]/,
    'which dropped SYNs',
  );
  await sh('exit', 'nft delete table inet site');
});

for (const gateway of ['entry', 'exit'])
  t.test(`a program behind a queue at the ${gateway} sees the payload`, { timeout: 120_000 }, async (t) => {
    const program = lab.spawn(gateway, ['python3', '-c', QUEUE_PROGRAM, 'forbidden']);
    // A tunnel's number is a matter of chance, so the rule skips a packet with any of its bits.
    await sh(gateway, 'iptables -A FORWARD -m mark --mark 0/0x3fff -j NFQUEUE');
    for (const protocol of ['tcp', 'udp']) {
      await flows(protocol);
      const isDropped = async () => (await ask(protocol, 'forbidden', 1, 0.5)) === 'TimeoutError';
      await eventually(`the program drops ${protocol}`, isDropped, 20_000);
      t.equal(await ask(protocol, 'forbidden', 3, 0.5), 'TimeoutError', protocol);
      t.equal(await ask(protocol, 'hello', 10), 'hello', `other ${protocol} passes`);
    }
    await sh(gateway, 'iptables -F FORWARD');
    await program.stop();
  });
