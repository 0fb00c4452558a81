/** The routing of uplinks, as `ip route get` sees it. */
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { ipBatch } from '../../../ops/lab/namespaces.ts';
import { uplinkMark } from '../../../projections/desired/marks.ts';
import { assignNumbers } from '../../../projections/desired/numbers.ts';
import { isFilteredForItsAddress } from '../../../src/host/shared-address.ts';
import { createKernel } from '../../../src/kernel/kernel.ts';
import { NO_UPLINKS } from '../../../src/reconcilers/uplinks/contract.ts';
import { createUplinksReconciler } from '../../../src/reconcilers/uplinks.ts';
import { MARK } from '../../../src/rules/state.ts';
import { uplinksOf } from '../../../src/vocabulary/net/uplinks.ts';
import { firstSeed } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { makeSpaces, mayMakeNamespaces } from '../netns.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

const [FAR, FAR6] = ['203.0.113.9', '2001:db8:ffff::9'];
const PEERS = [FAR, FAR6, '10.9.9.9', '172.16.0.9', '100.0.7.7', '2001:db8:7::7'];
const wire = (name: string, ...addresses: string[]) => [
  `link add ${name} type veth peer name ${name}-far`,
  `link set ${name}-far up`,
  `link set ${name} up`,
  ...addresses.map((one) => `address add ${one} dev ${name}${one.includes(':') ? ' nodad' : ''}`),
];
const TWO_LINES = [
  ...wire('lan0', '10.1.0.1/24', 'fd01::1/64'),
  ...wire('wan1', '192.0.2.2/24', '2001:db8:1::2/64'),
  ...wire('wan2', '198.51.100.2/24', '2001:db8:2::2/64'),
];
const DEFAULTS = [
  'route add default via 192.0.2.1 metric 1',
  'route add default via 198.51.100.1 metric 2',
  'route add ::/0 via fe80::1 dev wan1 metric 1',
  'route add ::/0 via 2001:db8:2::1 metric 2',
];

async function createHost(t: Test, commands: readonly string[], uplinks = ['wan1', 'wan2']) {
  const [netns] = await makeSpaces(t, 'uplinks');
  const ip = (...lines: string[]) => ipBatch(lines, netns.name);
  await netns.exec('sysctl', '-qw', 'net.ipv4.nexthop_compat_mode=0');
  await ip(...commands);
  const kernel = createKernel({ netnsPath: netns.path });
  await kernel.start();
  t.teardown(() => kernel.stop());
  let own = NO_UPLINKS;
  const desired = () => uplinksOf({ uplinks });
  const reconciler = createUplinksReconciler(
    { apiPort: 8080 },
    { kernel, desired, peerAddresses: () => PEERS, routed: (now) => (own = now) },
  );
  const plan = async () => reconciler.plan(desired(), await reconciler.observe());
  async function pass(): Promise<string[]> {
    const found = await plan();
    await reconciler.apply(found);
    const left = (await plan()).differences;
    if (left.length > 0) throw new Error(`a second pass finds ${JSON.stringify(left)}`);
    return found.differences.map(({ item }) => item);
  }
  const get = (question: string) =>
    netns.exec('ip', 'route', 'get', ...question.split(' ')).then(
      (text) => /(via (inet6 )?\S+ )?dev \S+/.exec(text)?.[0],
      () => 'nowhere',
    );
  await pass();
  const by = (uplink: number, to = FAR) => get(`${to} mark ${uplinkMark(uplink)}`);
  return { kernel, netns, ip, plan, pass, get, by, reconciler, uplinks: () => own.uplinks };
}

t.test("marks and answers take their uplink, and other traffic the host's routes", async (t) => {
  const { get, by, uplinks, reconciler, netns } = await createHost(t, [
    ...TWO_LINES,
    ...DEFAULTS,
    'route add 10.0.0.0/8 via 10.1.0.9',
    'route add 10.9.9.9 via 192.0.2.1',
    'route add 100.100.0.5 dev lan0 table 52',
    'rule add priority 5270 lookup 52',
  ]);
  t.same(
    uplinks().map(({ addresses }) => addresses),
    [
      ['192.0.2.2', '2001:db8:1::2'],
      ['198.51.100.2', '2001:db8:2::2'],
    ],
  );
  const [first, second] = ['via 192.0.2.1 dev wan1', 'via 198.51.100.1 dev wan2'];
  t.same([await by(1), await by(2), await by(2, '10.9.9.9')], [first, second, second]);
  t.same([await by(1, FAR6), await by(2, FAR6)], ['via fe80::1 dev wan1', 'via 2001:db8:2::1 dev wan2']);
  t.same(await Promise.all(['10.1.0.5', '10.2.0.5', 'fd01::5', '100.100.0.5'].map((to) => by(2, to))), [
    'dev lan0',
    'via 10.1.0.9 dev lan0',
    'dev lan0',
    'dev lan0',
  ]);
  const from = `${FAR} from 198.51.100.2`;
  t.equal(await get(`${from} mark ${MARK.own}`), second, 'an answer of an engine');
  t.equal(await get(`${from} ipproto tcp sport 8080`), second, 'an answer of the API');
  t.same([await get(FAR), await get(`${from} ipproto tcp sport 22`)], [first, first]);

  await reconciler.cleanup('all');
  t.notMatch(await netns.exec('sh', '-c', 'ip rule; ip -6 rule; ip route show table all'), /11062640/);
});

t.test('a strict reverse path filter accepts packets on both uplinks', async (t) => {
  const { get, pass, netns } = await createHost(t, [...TWO_LINES, ...DEFAULTS]);
  await netns.exec('sysctl', '-qw', 'net.ipv4.conf.all.rp_filter=1');
  const arrives = () => get(`198.51.100.2 from ${FAR} iif wan2`);
  t.equal(await arrives(), 'nowhere');
  await pass();
  t.equal(await arrives(), 'dev lo');
});

t.test(
  'the filter is named where it drops the answers of a second modem with the same address',
  async (t) => {
    const modems = [1, 2].flatMap((n) => [
      ...wire(`wan${n}`, '192.168.8.100/24'),
      `route add default via 192.168.8.1 dev wan${n} metric ${n}`,
    ]);
    const { get, pass, netns, kernel } = await createHost(t, modems);
    for (const [filter, expected] of [
      [1, [false, true]],
      [2, [false, false]],
    ] as const) {
      await netns.exec('sysctl', '-qw', `net.ipv4.conf.all.rp_filter=${filter}`);
      await pass();
      for (const [at, device] of ['wan1', 'wan2'].entries()) {
        const isDropped = (await get(`192.168.8.100 from ${FAR} iif ${device}`)) === 'nowhere';
        t.same(
          [isDropped, await isFilteredForItsAddress(kernel.rt, device)],
          [expected[at], expected[at]],
          `${device}, ${filter}`,
        );
      }
    }
  },
);

t.test("a strict filter leaves the host's own choice of a gateway alone", async (t) => {
  const { get, pass, netns } = await createHost(
    t,
    [...TWO_LINES, ...DEFAULTS, 'route add 10.7.0.0/16 via 192.0.2.8', 'route add 10.8.0.0/16 dev wan2'],
    ['wan1@192.0.2.7', 'wan1@192.0.2.8', 'wan2'],
  );
  const ways = () =>
    Promise.all([`${FAR} from 192.0.2.2`, '10.7.0.1 from 192.0.2.2', '10.8.0.1 from 198.51.100.2'].map(get));
  await netns.exec('sysctl', '-qw', 'net.ipv4.conf.all.rp_filter=1');
  await pass();
  t.same(await ways(), ['via 192.0.2.1 dev wan1', 'via 192.0.2.8 dev wan1', 'dev wan2']);
  t.equal(await get(`192.0.2.2 from ${FAR} iif wan1`), 'dev lo');
});

t.test('a huge routing table is not copied, and each peer keeps its way', async (t) => {
  const { kernel, netns, pass, by } = await createHost(t, [
    ...TWO_LINES,
    ...DEFAULTS,
    'route add 10.0.0.0/8 via 10.1.0.9',
    'route add 10.9.9.0/24 via 192.0.2.1',
    'route add 100.0.0.0/16 via 10.1.0.9',
    'route add 2001:db8:7::/48 via fd01::9',
  ]);
  const ways = () => Promise.all([...PEERS, '10.1.0.5', '10.2.0.5', '192.0.2.7'].map((to) => by(2, to)));
  const before = await ways();
  const ROUTES = 150_000;
  const many = Array.from(
    { length: ROUTES },
    (_, at) => `route add ${100 + (at >> 16)}.${(at >> 8) & 255}.${at & 255}.0/24 via 10.1.0.9`,
  );
  await ipBatch(many, netns.name);
  t.ok((await pass()).length < 30, 'few routes change');
  t.same(await ways(), before);
  await ipBatch(['route del 100.0.0.0/24'], netns.name);
  t.same(await pass(), []);
  t.ok((await kernel.rt.routes()).length > ROUTES, 'more routes than a call has arguments');
});

const KINDS: Record<string, readonly [commands: string[], uplinks: string[], ways: string[]]> = {
  multipath: [
    [...TWO_LINES, 'route add default nexthop via 198.51.100.1 nexthop via 192.0.2.1'],
    ['wan1', 'wan2'],
    ['via 192.0.2.1 dev wan1', 'via 198.51.100.1 dev wan2'],
  ],
  'other tables, behind an early rule': [
    [
      ...TWO_LINES,
      'route add default via 192.0.2.1 table 7',
      'route add default via 198.51.100.1 table 8',
      'rule add priority 50 lookup 7',
    ],
    ['wan1', 'wan2'],
    ['via 192.0.2.1 dev wan1', 'via 198.51.100.1 dev wan2'],
  ],
  'two gateways on one interface': [
    wire('eth0', '192.0.2.9/24'),
    ['eth0@192.0.2.1', 'eth0@192.0.2.2'],
    ['via 192.0.2.1 dev eth0', 'via 192.0.2.2 dev eth0'],
  ],
  'two routers with the same address': [
    [1, 2].flatMap((n) => [
      ...wire(`wan${n}`, '192.168.1.2/24'),
      `route add default via 192.168.1.1 dev wan${n} metric ${n}`,
    ]),
    ['wan1', 'wan2'],
    ['via 192.168.1.1 dev wan1', 'via 192.168.1.1 dev wan2'],
  ],
  'gateways outside the network': [
    [
      ...wire('wan1', '192.0.2.2/32'),
      ...wire('wan2', '198.51.100.2/32'),
      'route add default via 172.31.1.1 dev wan1 onlink',
      'route add 0.0.0.0/0 via inet6 fe80::1 dev wan2 metric 2',
    ],
    ['wan1', 'wan2'],
    ['via 172.31.1.1 dev wan1', 'via inet6 fe80::1 dev wan2'],
  ],
  'next-hop objects that the routes do not show': [
    [
      ...TWO_LINES,
      'nexthop add id 1 via 192.0.2.1 dev wan1',
      'nexthop add id 2 via 198.51.100.1 dev wan2',
      'nexthop add id 3 group 2/1',
      'route add default nhid 3',
    ],
    ['wan1', 'wan2'],
    ['via 192.0.2.1 dev wan1', 'via 198.51.100.1 dev wan2'],
  ],
  'no gateway': [
    [...TWO_LINES, 'route add default dev wan1'],
    ['wan1', 'wan2'],
    ['dev wan1', 'nowhere'],
  ],
};
for (const [name, [commands, uplinks, ways]] of Object.entries(KINDS))
  t.test(name, async (t) => {
    const { by } = await createHost(t, commands, uplinks);
    t.same([await by(1), await by(2)], ways);
  });

t.test("an uplink's table has the options of the host's routes, and follows them", async (t) => {
  const { netns, ip, pass, uplinks } = await createHost(t, [
    ...TWO_LINES,
    'address add 198.51.100.3/24 dev wan2',
    'address add 2001:db8:2::3/64 dev wan2 nodad',
    'route add default via 192.0.2.1 metric 1',
    'route add default via 198.51.100.1 metric 2 src 198.51.100.3 mtu lock 1400 advmss 1300 initcwnd 20 congctl reno',
    'route add ::/0 via fe80::1 dev wan2 src 2001:db8:2::3 mtu 1380 hoplimit 9',
    'route add 10.9.9.9 via 198.51.100.1 mtu 1200',
    'route change 198.51.100.0/24 dev wan2 mtu 1300',
  ]);
  const get = (uplink: number, to: string) =>
    netns.exec('ip', 'route', 'get', to, 'mark', `${uplinkMark(uplink)}`);
  t.match(await get(2, FAR), /src 198.51.100.3 .* mtu lock 1400 advmss 1300 initcwnd 20 congctl reno/s);
  t.match(await get(2, FAR6), /src 2001:db8:2::3 .* mtu 1380 hoplimit 9/s);
  t.match(await get(2, '10.9.9.9'), /mtu 1200/);
  t.match(await get(2, '198.51.100.9'), /mtu 1300/);
  t.notMatch((await get(1, FAR)) + (await get(1, '10.9.9.9')), /mtu|wan2/);
  t.same(uplinks()[1]?.addresses, ['198.51.100.3', '2001:db8:2::3'], 'the peers learn that source');

  await ip('route change default via 192.0.2.1 metric 1 mtu 1492', 'route change ::/0 via fe80::1 dev wan2');
  t.match((await pass()).join(), /via 192.0.2.1 mtu 1492 table/);
  t.match(await get(1, FAR), /mtu 1492/);
  t.notMatch(await get(2, FAR6), /mtu/);
  await ip(`route change default via 192.0.2.1 table ${uplinkMark(1)} proto kernel mtu 600`);
  t.match(await pass(), [/mtu 1492/, /mtu 600/], 'a changed copy is drift');
});

t.test('routes that went with an address are no drift, although it is back before the pass', async (t) => {
  const { ip, plan, pass } = await createHost(t, [...TWO_LINES, ...DEFAULTS]);
  const { inputs } = await plan();
  await sleep(20);
  await ip('address replace 192.0.2.2/24 dev wan1 valid_lft 900 preferred_lft 900');
  t.equal((await plan()).inputs, inputs, 'a renewal hides no drift');
  await ip(
    'address delete 192.0.2.2/24 dev wan1',
    'address add 192.0.2.2/24 dev wan1',
    DEFAULTS[0] as string,
  );
  t.not((await plan()).inputs, inputs);
  t.match(await pass(), [/^route /]);
});

t.test('drift is named and repaired', async (t) => {
  const { ip, pass, by, reconciler } = await createHost(t, [...TWO_LINES, ...DEFAULTS]);
  const [table, digest] = [uplinkMark(2), reconciler.digest('')];
  await ip(`route replace default via 192.0.2.1 table ${table}`, `rule del priority 95 table ${table}`);
  t.match(await pass(), [/via 198.51.100.1/, /via 192.0.2.1/, /ip rule 95 ipv4 fwmark/]);
  t.equal(await by(2), 'via 198.51.100.1 dev wan2');
  t.equal(reconciler.digest(''), digest);
  await ip('route replace default via 198.51.100.77 metric 2');
  await pass();
  t.not(reconciler.digest(''), digest, 'a new gateway is no drift');
});

t.test('the tables follow random changes, and never lead to the other uplink', async (t) => {
  const { ip, pass, by, uplinks } = await createHost(t, []);
  const random = seededRandom(firstSeed(1));
  const below = (limit: number) => Math.floor(random.fraction() * limit);
  const FAULTS = [/no interface/, /is down/, /no carrier/, /no address/, /no default route/];
  const lines = [1, 2].map((number) => ({ number, name: `wan${number}`, state: 0, way: 'nowhere' }));
  for (let step = 0; step < 16; step += 1) {
    const line = lines[below(2)] as (typeof lines)[0];
    const [{ name, number }, network] = [line, `10.${line.number}.${below(3)}`];
    const [state, gateway] = [Math.min(below(8), FAULTS.length), `${network}.${100 + below(3)}`];
    const working = [...wire(name, `${network}.2/24`), `route add default via ${gateway} metric ${number}`];
    const breaking = [
      `link del ${name}`,
      `link set ${name} down`,
      `link set ${name}-far down`,
      `address flush dev ${name}`,
      `route del default metric ${number}`,
    ];
    await ip(
      ...(line.state > 0 ? [`link del ${name}`] : []),
      ...working,
      ...breaking.slice(state, state + 1),
    );
    Object.assign(line, { state, way: state < FAULTS.length ? 'nowhere' : `via ${gateway} dev ${name}` });
    t.notMatch(await by(number), `wan${3 - number}`, 'before the pass');
    await pass();
    t.same(
      [await by(1), await by(2)],
      lines.map(({ way }) => way),
    );
    t.match(uplinks()[number - 1]?.fault?.text ?? 'none', FAULTS[state] ?? 'none');
  }
});

t.test('no service has the number of an uplink', async (t) => {
  const numbers = new Set(assignNumbers(Array.from({ length: 16_000 }, (_, at) => `svc_${at}`)).values());
  t.same(
    [1, 2, 3, 4].filter((uplink) => numbers.has(uplinkMark(uplink) & MARK.numberMask)),
    [],
  );
});
