/** Three agents change their addresses under traffic, with default settings. The gaps are printed, not judged. */
import t from 'tap';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { callerOf, createCluster, eventually, type Member } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { learns, renumber } from '../scenes/renumber.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';

/** Ten probes a second of each kind. Prints `KIND MILLISECONDS SOURCE` for each answer, and `KIND reset` for a lost connection. */
const PROBES = `
import os, socket, sys, threading, time
to = (sys.argv[1], 7000)
def say(kind, source): os.write(1, f'{kind} {time.time() * 1000:.0f} {source.decode().strip()}\\n'.encode())
def udp():
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.settimeout(0.3); s.sendto(b'x', to); say('udp', s.recv(99))
def new():
    with socket.create_connection(to, 0.5) as s: say('new', s.recv(99))
def held():
    with socket.create_connection(to, 1) as s:
        source = s.recv(99); s.settimeout(None)
        try:
            while s.send(b'x') and s.recv(1): say('held', source); time.sleep(0.1)
        finally: os.write(1, b'held reset\\n')
def repeat(probe):
    while True:
        try: probe()
        except OSError: pass
        time.sleep(0.1)
for probe in (udp, new, held): threading.Thread(target=repeat, args=(probe,)).start()`;

t.test('addresses change under traffic', { timeout: 1_200_000 }, async (t) => {
  const cluster = await createCluster({ agents: ['entry', 'exit', 'third'], env: { ADVERTISE_ADDRESS: '' } });
  const { lab, members, member } = cluster;
  t.teardown(() => lab.destroy());
  const [entry, exit, third] = [member(0), member(1), member(2)];
  const call = callerOf(entry);
  const isCarried = await serveSourceEcho(lab);
  const service = { target_peer_id: exit.identity.peer_id, on_failure: 'reject' };
  const path = `/v1/services/${JSON.parse(await call('POST', '/v1/services', service)).id}`;
  await call('POST', `${path}/routes`, { routes: [{ priority: 100, dest_cidr: SERVER_NETWORK.ipv4 }] });
  let last = 10;

  async function move(title: string, movers: readonly Member[]): Promise<void> {
    const probes = lab.spawn('client', ['python3', '-c', PROBES, lab.host('server').address.ipv4]);
    const kinds = ['udp', 'new', 'held'];
    const answers = (kind: string) =>
      [...probes.output().matchAll(new RegExp(`^${kind} (\\d+) \\d`, 'gm'))].map(([, ms]) => Number(ms));
    const flowsAfter = (ms: number) =>
      eventually(
        `${title}: traffic flows`,
        async () => kinds.every((kind) => answers(kind).filter((at) => at > ms).length >= 10),
        120_000,
      );
    await flowsAfter(0);
    const began = Date.now();
    last += 1;
    await Promise.all(
      movers.map(async (mover) => {
        const address = await renumber(lab, mover.agent.host.name, last);
        for (const asked of members) await learns(asked, mover, address);
      }),
    );
    const known = Date.now();
    await flowsAfter(known);
    await probes.stop();
    const gaps = kinds.map(
      (kind) => `${kind} ${Math.max(...answers(kind).map((at, i, all) => at - (all[i - 1] ?? at)))}`,
    );
    const fate = probes.output().includes('reset') ? 'was reset' : 'survived';
    t.comment(
      `${title}: known to all after ${known - began} ms; gaps in ms: ${gaps.join(', ')}; the held connection ${fate}`,
    );
    t.notMatch(probes.output(), lab.host('client').address.ipv4, `${title}: nothing went directly`);
  }

  for (const transport of ['tcp', 'kcp']) {
    await call('PUT', path, { transport_type: transport });
    for (const movers of [[entry], [exit], [third], [entry, exit]]) {
      await eventually(
        transport,
        async () => JSON.parse(await call('GET', path)).carried_by?.transport === transport,
        90_000,
      );
      await Promise.all([isCarried('tcp'), isCarried('udp')]);
      await move(`${transport}, ${movers.map(({ agent }) => agent.host.name).join(' and ')}`, movers);
    }
  }

  const forwarded = '10.91.22.200';
  await call('PUT', `/v1/peers/${third.identity.peer_id}`, { address: `${forwarded}:8080` });
  await learns(third, third, `${forwarded}:8080`);
  await renumber(lab, 'third', 99);
  await lab.exec('core', [
    'nft',
    `table ip nat { chain in { type nat hook prerouting priority dstnat; ip daddr ${forwarded} dnat to 10.91.22.99; }; }`,
  ]);
  await move('beside a NAT', [exit]);
  t.notMatch(
    (await operator(cluster, 0)('doctor', '--json')).stdout,
    /peer-api-closed/,
    'doctor asks the address in use',
  );
  t.ok(await learns(third, third, `${forwarded}:8080`), 'the NAT address that an operator gave stays');
});
