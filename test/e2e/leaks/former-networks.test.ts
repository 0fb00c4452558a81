/** A site gets other networks under running flows. The far end goes on replying to the former addresses, and the provider must see nothing. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { eventually } from '../scenes/cluster.ts';
import { createShops, HQ, LAN, mapped, prefixes, seen } from '../topologies/shops.ts';

/** Streams to each client, and names it. */
const SERVER = `
import socket, threading, time
def stream(kind, client, send):
    print(kind, client[0], flush=True)
    while True:
        try: send(b'audio')
        except OSError: pass
        time.sleep(0.02)
def start(*given): threading.Thread(target=stream, args=given).start()
def accept(listener):
    while True: connection, client = listener.accept(); start('tcp', client, connection.send)
threading.Thread(target=accept, args=[socket.create_server(('::', 5004), family=socket.AF_INET6, dualstack_ipv6=True)]).start()
s, known = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM), set()
s.bind(('::', 5004))
while True:
    client = s.recvfrom(99)[1]
    if client not in known: known.add(client); start('udp', client, lambda data, client=client: s.sendto(data, client))`;
const CLIENT = `
import socket, sys, time
sockets = [socket.create_connection((address, 5004)) for address in sys.argv[1:]]
for address in sys.argv[1:]:
    sockets.append(socket.socket(socket.AF_INET6 if ':' in address else socket.AF_INET, socket.SOCK_DGRAM))
    sockets[-1].sendto(b'play', (address, 5004))
time.sleep(999)`;

t.test('replies to a former network stay off the uplink', { timeout: 300_000 }, async (t) => {
  const s = await createShops(t, ['hq', 'shop']);
  const [server, till] = s.names.map(s.hostOf);
  const [OWN, NEW] = [prefixes('192.168.7', 'fd00:7'), prefixes('192.168.8', 'fd00:8')];
  await s.renumber('shop', LAN);
  await s.serve(server, HQ.at(2));
  await s.connect({ hq: HQ.networks, shop: mapped(LAN, seen(1)) });
  const leaked = await s.capture(HQ, seen(1), seen(2), OWN);
  const streams = s.lab.spawn(server, ['python3', '-Sc', SERVER]);

  async function play(as: readonly string[]): Promise<void> {
    await s.reaches(till, HQ.at(2), as);
    s.lab.spawn(till, ['python3', '-Sc', CLIENT, ...HQ.at(2)]);
    const count = () =>
      streams
        .output()
        .split('\n')
        .filter((line) => as.some((one) => line.endsWith(one))).length;
    await eventually('four streams run', async () => count() === 4);
  }
  async function change(networks: readonly string[]): Promise<void> {
    const { code, stderr } = await s.arctic(
      'hq',
      'sites',
      'update',
      'shop',
      '--networks',
      networks.join(),
      '--yes',
    );
    t.equal(code, 0, stderr);
    await applied(s.members);
  }
  async function staysQuiet(after: string): Promise<void> {
    await sleep(2_000);
    t.equal(leaked(), '', `the provider sees nothing after ${after}`);
  }

  await play(seen(1).at(2));
  await change(mapped(LAN, seen(2)));
  await staysQuiet('another seen prefix');

  await s.renumber('shop', OWN);
  await change(OWN.networks);
  await play(OWN.at(2));
  await s.renumber('shop', NEW);
  await change(NEW.networks);
  await s.reaches(till, HQ.at(2), NEW.at(2));
  await staysQuiet('a renumbered LAN');
});
