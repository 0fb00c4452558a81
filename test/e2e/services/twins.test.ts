/** Two branches use the same addresses and share an exit. Each client's own record shows whose answers it got. */

import t from 'tap';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';

/** Answers once two branches have asked, so that the flows overlap. */
const SERVER = `
import select, socket, sys
waiting = {socket.socket(socket.AF_INET6 if ':' in one else socket.AF_INET, socket.SOCK_DGRAM): {} for one in sys.argv[1:]}
for s, one in zip(waiting, sys.argv[1:]): s.bind((one, 5060))
print('ready', flush=True)
while True:
    for s in select.select(waiting, [], [])[0]:
        data, peer = s.recvfrom(9000)
        if data.startswith(b'alone'): s.sendto(data, peer)
        else: waiting[s][data] = peer
        if len(waiting[s]) == 2:
            while waiting[s]: s.sendto(*waiting[s].popitem())`;

/** Sends its name, and prints the names in the answers. */
const CLIENT = `
import socket, sys
name, source, server, tries, patience = sys.argv[1:]
s = socket.socket(socket.AF_INET6 if ':' in server else socket.AF_INET, socket.SOCK_DGRAM)
s.bind((source, 5060)); s.settimeout(float(patience))
got = set()
for _ in range(int(tries)):
    s.sendto(f'{name} '.encode(), (server, 5060))
    try:
        while True: got.update(s.recv(9000).decode().split()); s.settimeout(0.2)
    except OSError:
        if got: break
print(*sorted(got))`;

const BRANCHES = ['entry', 'twin'];
const SERVERS = { server: ['10.91.3.2', 'fd91:3::2'], exit: ['10.91.3.1', 'fd91:3::1'] };
const SHARED = ['192.168.1.2', 'fd68::2'] as const;

t.test('each branch gets its own datagrams', { timeout: 200_000 }, async (t) => {
  const release = process.env['LEAK_RELEASE'] as Release | undefined;
  const { lab, member } = await createCluster({
    agents: ['entry', 'exit', 'twin'],
    ...(release && { programOf: () => releaseCommand(release) }),
  });
  t.teardown(() => lab.destroy());
  async function addService(from: number, to: number, ...networks: string[]) {
    const call = callerOf(member(from));
    const service = { target_peer_id: member(to).identity.peer_id, on_failure: 'reject' };
    const { id } = JSON.parse(await eventually('accepted', () => call('POST', '/v1/services', service)));
    await call('POST', `/v1/services/${id}/routes`, {
      routes: networks.map((dest_cidr) => ({ priority: 1, dest_cidr })),
    });
    await applied([member(from), member(to)]);
  }
  for (const branch of [0, 2]) await addService(branch, 1, '10.91.3.0/24', 'fd91:3::/64');
  for (const host of BRANCHES)
    for (const one of SHARED) await lab.exec(host, ['ip', 'address', 'add', one, 'dev', 'lo']);
  const servers = Object.entries(SERVERS).map(([host, own]) =>
    lab.spawn(host, ['python3', '-c', SERVER, ...own]),
  );
  await eventually('the servers run', async () => servers.every((one) => one.output().includes('ready')));

  const ask = async (host: string, ...argv: (string | number)[]) =>
    (await lab.exec(host, ['python3', '-Sc', CLIENT, ...argv.map(String)])).stdout.trim();
  async function bothAsk(when: string, tries: number) {
    for (const host of BRANCHES)
      await eventually(
        'the tunnel is up',
        async () => (await ask(host, 'alone', lab.host(host).address.ipv4, '10.91.3.2', 1, 0.5)) === 'alone',
        60_000,
      );
    for (const [at, server] of Object.values(SERVERS).flat().entries()) {
      const answers = BRANCHES.map((host) =>
        ask(host, host, SHARED[at % 2] ?? '', server, tries, 10 / tries),
      );
      t.strictSame(await Promise.all(answers), BRANCHES, `${server}, ${when}`);
    }
  }
  await bothAsk('from the first datagram', 1);
  t.match(
    (await lab.exec('exit', ['nft', 'list', 'ruleset'])).stdout,
    'ct original zone set',
    'nft can list the rules',
  );

  await member(1).agent.stop();
  await lab.startAgent('exit');
  await bothAsk('after a restart of the exit', 10);

  await addService(1, 0, '192.168.1.0/24');
  await lab.exec('exit', ['ip', 'address', 'add', '10.91.3.9/24', 'dev', 'lan0']);
  const asking = ask('exit', 'exit', '10.91.3.9', SHARED[0], 1, 20);
  await eventually(
    'the exit has asked',
    async () => (await lab.exec('exit', ['conntrack', '-L', '-s', '10.91.3.9'])).stdout !== '',
  );
  for (const host of BRANCHES.toReversed()) await ask(host, host, SHARED[0], '10.91.3.9', 1, 0.1);
  t.equal(await asking, 'entry', 'a twin does not join a flow that is routed to the other branch');
});
