/** An operator's day with access rules, on real agents. The witnesses are the clients and the servers. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { createSites, within } from '../topologies/site.ts';

const INTERNET = '203.0.113.9';

const SERVER = `
import select, socket, sys
all = []
for port in 22, 445, 5060:
    for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
        s = socket.socket(type=kind); s.bind((sys.argv[1], port)); all.append(s)
        if kind == socket.SOCK_STREAM: s.listen()
listeners, callers = list(all), set()
print('ready', flush=True)
while True:
    for s, at in callers: s.sendto(b'x', at)
    for s in select.select(all, [], [], .1)[0]:
        try:
            if s.type == socket.SOCK_DGRAM:
                data, at = s.recvfrom(99); s.sendto(data, at)
                if data == b'call': callers.add((s, at))
            elif s in listeners: all.append(s.accept()[0])
            elif not s.send(s.recv(99)): all.remove(s)
        except OSError: all.remove(s)`;
const ASK = `
import socket, sys
s = socket.socket(type=socket.SOCK_STREAM if sys.argv[1] == 'tcp' else socket.SOCK_DGRAM); s.settimeout(2)
s.connect((sys.argv[2], int(sys.argv[3]))); s.send(b'x'); assert s.recv(9)`;
/**
 * Prints a mark for each answer. The UDP client has a fixed port, and is silent after the first answer.
 * Until then it repeats, because a new table holds back such a flow for 3 s (rules/tunnel/openers.ts).
 */
const STREAM = `
import select, socket, sys, time
tcp = sys.argv[1] == 'tcp'
s = socket.socket(type=socket.SOCK_STREAM if tcp else socket.SOCK_DGRAM)
at = (sys.argv[2], int(sys.argv[3]))
if tcp: s.connect(at)
else:
    s.bind(('', 5062)); s.sendto(b'call', at)
    while not select.select([s], [], [], 1)[0]: s.sendto(b'call', at)
while True:
    if tcp: s.send(b'x'); time.sleep(.1)
    assert s.recv(99); print('#', end='', flush=True)`;
const SCAN = `
import socket, sys
s = socket.socket(type=socket.SOCK_DGRAM)
for port in range(10000, 30000): s.sendto(b'x', (sys.argv[1], port))`;

t.test('access rules do what they list', { timeout: 400_000 }, async (t) => {
  const s = await createSites(t, { hq: 'public', paris: 'public' });
  const { lab } = s;
  const [hq, paris] = [s.lanOf('hq'), s.lanOf('paris')];
  const python = (program, ...argv) => ['python3', '-S', '-c', program, ...argv.map(String)];
  await lab.exec('core', ['ip', 'address', 'add', INTERNET, 'dev', 'lo']);
  for (const [host, address] of [
    ['core', INTERNET],
    [hq.host, hq.address],
    [paris.host, paris.address],
  ]) {
    const server = lab.spawn(host, python(SERVER, address));
    await within('a server starts', async () => server.output().includes('ready'));
  }
  for (const name of s.names)
    await s.call('hq', 'POST', '/v1/sites', {
      name,
      gateway_ids: [s.idOf(name)],
      networks: [s.lanOf(name).network],
    });
  await s.call('hq', 'POST', '/v1/sites/connect');
  await applied(s.members);

  async function access(...argv) {
    const result = await s.arctic('hq', 'access', ...argv.map(String), '--json');
    if (result.code !== 0) throw new Error(result.stderr);
    await applied(s.members);
    return { ...result, json: JSON.parse(result.stdout) };
  }
  const passes = (address, port, from = paris.host) =>
    Promise.all(
      ['tcp', 'udp'].map(
        async (protocol) =>
          (await lab.exec(from, python(ASK, protocol, address, port), { check: false })).code === 0,
      ),
    );
  const [BOTH, NONE] = [
    [true, true],
    [false, false],
  ];
  async function stream(protocol, address, port) {
    const client = lab.spawn(paris.host, python(STREAM, protocol, address, port));
    const runs = async () => {
      const answers = () => client.output().split('#').length;
      const before = answers();
      await sleep(700);
      return answers() > before;
    };
    await within(`the ${protocol} stream runs`, runs);
    return runs;
  }
  const ends = (what, ...streams) =>
    within(what, async () => !(await Promise.all(streams.map((runs) => runs()))).includes(true)).then(() =>
      t.pass(what),
    );
  const logged = async (...flags) =>
    (await access('log', ...flags)).json
      .map((one) => `${one.server} ${one.protocol} ${one.port}${one.log_only ? ' logged' : ''}`)
      .sort();

  await within('the sites are connected', async () => !(await passes(hq.address, 22)).includes(false));
  const [share, call] = [await stream('tcp', hq.address, 445), await stream('udp', hq.address, 5060)];
  await access('deny', '--from', 'all', '--to', 'all', '--log-only');
  t.same(await passes(hq.address, 22), BOTH, 'a log-only rule refuses nothing');
  const seen = (...all) => all.map((one) => `${hq.address} ${one} logged`);
  t.has(await logged(), seen('17 22', '17 5060', '6 22', '6 445'), 'the log has the running flows too');
  await access('allow', '--from', 'paris', '--to', 'hq', '--ports', '445,2222');
  await access('allow', '--from', 'all', '--to', 'all', '--protocol', 'udp', '--ports', '5060,5062');
  t.same(await logged(), seen('17 22', '6 22'));
  t.match((await access('enforce', 1, '--dry-run')).stderr, /\(paris\) -> \S+ \(hq\), TCP 22: /);
  await access('enforce', 1);
  t.same(
    [await passes(hq.address, 22), await share(), await call()],
    [NONE, true, true],
    'no wanted flow is lost',
  );

  await lab.exec(paris.host, python(SCAN, hq.address));
  await passes(hq.address, 23, 'paris');
  const { json: entries } = await access('log', '--rule', 4);
  t.ok(entries.length <= 102, 'a scan is bounded');
  t.match(
    entries.find(({ server }) => server === null),
    { client: paris.address },
  );
  t.equal(entries.filter(({ port }) => port === 23).length, 2, 'and hides no other client');

  const forward = `table ip published { chain pre { type nat hook prerouting priority -100; meta l4proto { tcp, udp } th dport 2222 dnat to ${hq.address}:22; }; }`;
  await lab.exec('hq', ['nft', forward]);
  t.same(await passes(hq.address, 2222), NONE, 'a port forward opens no denied port');

  const { json: vendor } = await access(
    'allow',
    '--from',
    paris.address,
    '--to',
    'hq',
    '--ports',
    22,
    '--expires',
    '25s',
  );
  const session = await stream('tcp', hq.address, 22);
  t.same(await passes(hq.address, 2222), BOTH);
  await within('the rule has expired', async () => Date.now() > Date.parse(vendor.expires_at));
  await lab.exec('hq', ['nft', 'delete table ip published']);
  await ends('an expiry ends a running flow', session);
  t.match((await s.arctic('hq', 'history', '--since', '10m')).stdout, /access rule 5 expired/);

  const download = await stream('tcp', INTERNET, 22);
  const { json: block } = await access('block', '--from', paris.address, '--to', 'all,internet');
  await ends('a block ends the allowed flows', share, call, download);
  t.same(
    [await passes(INTERNET, 445), await passes(INTERNET, 445, 'paris')],
    [NONE, BOTH],
    'the gateway keeps its uplink',
  );
  await access('delete', block.id);
  await within("the server's stream arrives again", call);
  t.same(await passes(INTERNET, 445), BOTH, "'all' is not the uplink");

  t.same(await passes(paris.address, 5060, 'hq'), [false, true]);
  await access('block', '--from', 'internet', '--to', 'all');
  t.same(await passes(paris.address, 5060, 'hq'), [false, true], 'a gateway belongs to its site');
  t.same(await Promise.all(s.names.map(s.complaints)), [[], []]);
});
