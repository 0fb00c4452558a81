/** The bytes on the line as the kernel counts them. The witness is an interface that gets each packet by itself. */
import t, { type Test } from 'tap';
import { createLab } from '../../ops/lab/lab.ts';
import { watchLine } from '../../ops/lab/line-counters.ts';
import { namespacePath } from '../../ops/lab/namespaces.ts';
import { createKernel } from '../../src/kernel/kernel.ts';
import { listForeignTables } from '../../src/kernel/nft/foreign.ts';
import { createLineCounts } from '../../src/measurements/counts/lines.ts';
import type { PeerPlace } from '../../src/measurements/counts/peer-places.ts';
import { eventually } from '../e2e/scenes/cluster.ts';

const [OWN, THEIRS, OTHER] = [7001, 7002, 7003];
const SERVER = `
import socket, sys, threading
def echo(listener):
    while True:
        with listener.accept()[0] as c:
            while data := c.recv(1 << 20): c.sendall(data)
for port in sys.argv[1:]:
    threading.Thread(target=echo, args=[socket.create_server(('::', int(port)), family=socket.AF_INET6, dualstack_ipv6=True)]).start()
print('ready', flush=True)`;
const ECHO = `
import socket, sys
with socket.create_connection((sys.argv[1], int(sys.argv[2]))) as c:
    for _ in range(20): c.sendall(bytes(50_000)); c.recv(50_000, socket.MSG_WAITALL)`;
/** The bytes that each echo sends. */
const ECHOED = 1_000_000;

async function scene(t: Test, firewallOwner = true) {
  const lab = await createLab();
  const kernel = createKernel({ netnsPath: namespacePath(lab.host('entry').namespace) });
  t.teardown(() => kernel.stop().then(() => lab.destroy()));
  await kernel.start();
  for (const host of ['entry', 'exit']) {
    const server = lab.spawn(host, ['python3', '-Sc', SERVER, ...[OWN, THEIRS, OTHER].map(String)]);
    await eventually('the server starts', async () => server.output().includes('ready'));
  }
  const { ipv4, ipv6 } = lab.host('exit').address;
  const place: PeerPlace = {
    peerId: 'b',
    listed: [ipv4, ipv6],
    used: [],
    ports: [{ protocol: 'tcp', port: THEIRS }],
  };
  const state = { now: 0, places: [place], devices: ['wan0'], warnings: [] as object[] };
  const counts = createLineCounts(
    { ownPorts: [{ protocol: 'tcp', port: OWN }], firewallOwner },
    {
      clock: { monotonic: () => state.now },
      kernel,
      places: () => state.places,
      devices: () => state.devices,
      mtuTo: () => 1500,
      logger: { warn: (fields) => state.warnings.push(fields) },
    },
  );
  const echo = (from: string, to: string, port: number) =>
    lab.exec(from, ['python3', '-Sc', ECHO, to, String(port)]);
  /** In whole echoes. */
  const sent = async (services: Parameters<typeof counts.take>[0] = []) =>
    (await counts.take(services))?.map((row) => [
      row.peerId,
      Math.round((10 * row.sent) / ECHOED / 1.05) / 10,
    ]);
  const nft = async (command: string) => (await lab.exec('entry', ['nft', command])).stdout;
  return { lab, kernel, place, state, counts, echo, sent, nft, ipv4, ipv6 };
}

t.test('a batch of packets counts with all its headers, for its peer and its uplink', async (t) => {
  const { lab, counts, echo, ipv4, ipv6 } = await scene(t);
  await counts.follow();
  await lab.exec('entry', ['ethtool', '-K', 'wan0', 'tso', 'off', 'gro', 'on']);
  await lab.exec('exit', ['ethtool', '-K', 'wan0', 'tso', 'off']);
  const read = await watchLine(lab, 'entry');
  for (const address of [ipv4, ipv6]) {
    const before = read().sent;
    const other = await watchLine(lab, 'exit');
    const theirs = other().sent;
    await echo('entry', address, THEIRS);
    const [line] = (await counts.take([])) ?? [];
    const ratios = [line, counts.takeDevices().get('wan0')].flatMap((bytes) => [
      (bytes?.sent ?? 0) / (read().sent - before),
      (bytes?.received ?? 0) / (other().sent - theirs),
    ]);
    t.ok(
      ratios.every((ratio) => Math.abs(ratio - 1) < 0.015),
      address,
      { ratios },
    );
  }
});

t.test("only Arctic's ports count, for the peers that have the address", async (t) => {
  const { lab, kernel, place, state, counts, echo, sent, nft, ipv4 } = await scene(t);
  state.places = [];
  t.strictSame([await sent(), await nft('list tables')], [[], ''], 'a host without peers has no table');
  state.places = [{ ...place, listed: ['192.0.2.1'] }];
  await counts.follow();
  await echo('exit', lab.host('entry').address.ipv4, OWN);
  t.strictSame(await sent(), [], 'a stranger');
  state.places = [
    { ...place, used: [ipv4] },
    { ...place, peerId: 'c' },
  ];
  t.strictSame(
    await sent(),
    [['b', 1]],
    'turns out to be a peer behind NAT; another only lists that address',
  );

  await echo('entry', ipv4, OTHER);
  await echo('client', ipv4, THEIRS);
  await echo('entry', '127.0.0.1', OWN);
  t.notOk(
    (await sent())?.some(([, echoes]) => echoes !== 0),
    'other ports, forwarded packets and loopback',
  );

  state.places = ['b', 'c'].map((peerId) => ({ ...place, peerId, used: [ipv4] }));
  await echo('entry', ipv4, THEIRS);
  const service = { serviceId: 's', side: 'entry', protocol: 'tcp', received: 0 } as const;
  const payload = [
    { ...service, peerId: 'b', sent: 800_000 },
    { ...service, peerId: 'c', sent: 200_000 },
  ];
  t.strictSame(
    await sent(payload),
    [
      ['b', 0.8],
      ['c', 0.2],
    ],
    'two peers behind one address',
  );

  state.places = [{ ...place, listed: ['192.0.2.1'] }];
  await counts.follow();
  await echo('entry', ipv4, THEIRS);
  t.strictSame(await listForeignTables(kernel.nft), []);
  await counts.stop();
  t.strictSame(
    await sent(),
    [
      ['b', 0.5],
      ['c', 0.5],
    ],
    'an old address still counts, up to the stop',
  );
  t.strictSame([await counts.take([]), await nft('list tables'), state.warnings], [null, '', []]);
});

t.test('the first bytes to the first peer count, although the kernel is slow to probe', async (t) => {
  const { kernel, place, state, counts, echo, sent, nft, ipv4 } = await scene(t);
  state.places = [];
  await counts.follow();
  kernel.features = () => new Promise(() => {});
  state.places = [place];
  void counts.follow();
  await eventually('the table', async () => (await nft('list tables')).includes('arctic_lines'));
  await echo('entry', ipv4, THEIRS);
  t.strictSame(await sent(), [['b', 1]]);
});

t.test('the counts follow the ports of the peers and the uplinks, and lose nothing', async (t) => {
  const { place, state, counts, echo, sent, ipv4 } = await scene(t);
  state.devices = [];
  await counts.follow();
  const portsFrom = (first: number, length: number) =>
    Array.from({ length }, (_, at) => ({ protocol: 'tcp', port: first + at }) as const);
  for (const ports of [portsFrom(OTHER, 1), portsFrom(OTHER, 40), portsFrom(THEIRS, 1)]) {
    const counted = ports[0]?.port ?? 0;
    state.places = [{ ...place, ports }];
    await counts.follow();
    for (const port of [THEIRS, OTHER]) await echo('entry', ipv4, port);
    state.devices = ['wan0'];
    t.strictSame(await sent(), [['b', 1]], `${ports.length} from ${counted}`);
  }
  const onUplink = (counts.takeDevices().get('wan0')?.sent ?? 0) / ECHOED;
  t.equal(Math.round(onUplink), 2, 'the uplink counts since it was declared');
  t.strictSame(state.warnings, []);
});

t.test('a lost or refused table reads as unknown, and comes back', async (t) => {
  const { lab, state, counts, echo, sent, nft, ipv4 } = await scene(t, false);
  const holder = createKernel({ netnsPath: namespacePath(lab.host('entry').namespace) });
  await holder.start();
  // Only the owner flag (Linux 5.12) lets another program refuse the table.
  if ((await holder.features()).nftOwner) {
    await holder.nft.replaceTable({
      family: 'inet',
      name: 'arctic_lines',
      owned: true,
      sets: [],
      chains: [],
    });
    for (let round = 0; round < 2; round += 1, state.now += 60_000) t.equal(await counts.take([]), null);
    t.equal(state.warnings.length, 1);
  } else {
    await counts.follow();
    await nft('delete table inet arctic_lines');
  }
  await holder.stop();
  for (const [cause, next] of [
    ['the loss', 'flush ruleset'],
    ['a flush', 'flush table inet arctic_lines'],
    ['empty chains', 'add table inet other'],
  ] as const) {
    t.equal(await counts.take([]), null, `the reading with ${cause}`);
    await echo('entry', ipv4, THEIRS);
    t.strictSame(await sent(), [['b', 1]], `the one after ${cause}`);
    await nft(next);
  }
  await echo('entry', ipv4, THEIRS);
  t.strictSame(await sent(), [['b', 1]], 'the table of another program costs no reading');
});
