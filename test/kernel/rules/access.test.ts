/**
 * Draws access rules for a hub with many networks, and sends first packets to its real tables. The witness is a rule behind the access
 * rules, and a veth stands in for each tunnel. test/e2e/access has whole clusters.
 */
import ipaddr from 'ipaddr.js';
import t from 'tap';
import { GUARD_TABLE } from '../../../src/rules/guard/table.ts';
import { FAMILIES } from '../../../src/rules/shared/select.ts';
import { deniedSet } from '../../../src/rules/tunnel/drop-probes.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { joinByVeth, makeSpaces } from '../netns.ts';
import { endOpenerTest, makeGateway, offices, withRules } from './gateways.ts';

const many = (site: number) => [
  ...Array.from({ length: 30 }, (_, at) => `10.${site}.${2 * at}.0/${at % 2 ? 25 : 24}`),
  `fd0${site}::/64`,
];
const SITES = { hq: ['10.0.0.0/24', 'fd00::/64'], paris: many(1), rome: many(2) };
const { hq: OWN, ...BRANCHES } = SITES;
const ADDRESSES = [
  '10.0.0.2',
  '10.0.0.200',
  'fd00::2',
  '10.1.0.2',
  '10.1.2.9',
  '10.1.2.200',
  'fd01::2',
  '10.2.4.7',
  'fd02::7',
  '10.7.0.1',
  '9.9.9.9',
  '2600::9',
];
const PORTS = [53, 1_023, 1_024, 4_095, 4_096, 8_000, 8_100, 8_101, 65_535];
/** The gateways are numbered in the order of their names. */
const ARRIVALS = { lan0: 'hq', arctun0002: 'paris', arctun0003: 'rome' };

const within = (address, cidr) =>
  address.includes(':') === cidr.includes(':') && ipaddr.parse(address).match(ipaddr.parseCIDR(cidr));
const SITE_OF = new Map(
  ADDRESSES.map((address) => [
    address,
    Object.keys(SITES).find((site) => SITES[site].some((cidr) => within(address, cidr))),
  ]),
);
const siteOf = (address) => SITE_OF.get(address);
const isNamed = (end, site) => end === site || (end === 'branches' && site !== undefined && site !== 'hq');
const has = (address) => (end) =>
  end === 'all' ||
  isNamed(end, siteOf(address)) ||
  (end === 'internet' && /^(9|2600)/.test(address)) ||
  (end.includes('/') && within(address, end));

/** Both branches are limited members. */
function passes(rules, [arrival, source, destination, port]): boolean {
  const origin = ARRIVALS[arrival];
  const isForged = origin !== 'hq' && ![undefined, origin].includes(siteOf(source));
  const isSender = (end) => has(source)(end) || ((isForged || !siteOf(source)) && isNamed(end, origin));
  const matches = (action) => (rule) =>
    rule.action === action &&
    !rule.log_only &&
    rule.from.some(isSender) &&
    rule.to.some(has(destination)) &&
    (rule.protocol ?? 'udp') === 'udp' &&
    (rule.ports ?? '0-65535')
      .split(',')
      .some((range) => range.split('-')[0] <= port && port <= range.split('-').at(-1));
  if (rules.some(matches('block'))) return false;
  return !rules.some(matches('deny')) || (!isForged && rules.some(matches('allow')));
}

/** The hub may see a reply before its request. The far gateway then decides. */
function mayAnswer(rules, [arrival, source, destination], sourcePort: number): boolean {
  const back = Object.keys(ARRIVALS).find((one) => ARRIVALS[one] === siteOf(destination));
  return ![arrival, back].includes('lan0') && passes(rules, [back, destination, source, sourcePort]);
}

/** Every service of the hub and the branches takes all traffic, and none keeps addresses, so only the rules stop a packet. */
function hub(t) {
  const host = offices(OWN, BRANCHES)(t);
  const routes = ['0.0.0.0/0', '::/0'].map((dest_cidr) => ({ priority: 1, dest_cidr }));
  for (const { id } of host.views.services.list())
    host.given({ type: 'service.keep_source_set', entity: id, data: { keep_source: false } });
  const [paris, rome] = ['paris', 'rome'].map((name) => host.service(`${name}-hq`).source_peer_id);
  for (const [source_peer_id, target_peer_id] of [
    [host.hq, paris],
    [paris, host.hq],
    [rome, host.hq],
  ])
    host.change({ kind: 'create_service', settings: { source_peer_id, target_peer_id }, routes });
  return host;
}

const SEND = `import ctypes, json, socket, sys
for space, source, source_port, destination, port in json.loads(sys.argv[1]):
    with open(space) as handle: assert ctypes.CDLL(None).setns(handle.fileno(), 0) == 0
    with socket.socket(socket.AF_INET6 if ':' in source else socket.AF_INET, 2) as s:
        s.setsockopt(0, 19, 1); s.bind((source, source_port)); s.sendto(b'x', (destination, port))`;
/** Behind the NAT chains, and before the engines. The last packet of each sender is noted before all rules. */
const WITNESS = `table inet witness { set seen { type inet_service; flags dynamic; }
  chain first { type filter hook prerouting priority -500; udp dport 9 add @seen { udp sport } drop; }
  chain last { type filter hook prerouting priority 0; add @seen { udp sport } drop; }; }`;
const SEEN = { name: 'seen', keyTypes: ['inet_service'] };

for (const [seed, isSites] of [
  ...seeds('1-2').map((one) => [one, false]),
  ...seeds('1').map((one) => [one, true]),
])
  await t.test(`seed ${seed}${isSites ? ', connected sites' : ''}`, async (t) => {
    const random = seededRandom(seed);
    const pick = (list) => list[Math.floor(random.fraction() * list.length)];
    const kinds = [
      ['all', 'branches', 'internet', ...Object.keys(SITES)],
      ['10.0.0.128/25', '10.1.0.0/16', '10.1.2.9/32', '10.0.0.0/8', 'fd01::/64', 'fd00::/8', '10.7.0.0/16'],
    ];
    const ends = () => [...new Set([pick(pick(kinds)), pick(pick(kinds))])];
    const rules = Array.from({ length: 16 }, (_, at) => ({
      action: at < 6 ? 'allow' : [12, 13].includes(at) ? 'block' : 'deny',
      ...(at > 12 && { log_only: true }),
      from: ends(),
      to: ends(),
      protocol: pick([null, null, 'udp', 'tcp']),
      ports: pick([null, '53', '1024-65535', '1-4095,8000-8100']),
    }));
    // Its lists are too long for the maps.
    rules.push({ action: 'deny', from: ['branches'], to: ['branches'], ports: '4096' });
    const spaces = await makeSpaces(t, ...Object.keys(ARRIVALS));
    const { gateway, kernel } = await makeGateway(
      t,
      withRules(isSites ? offices(OWN, BRANCHES) : hub, rules),
      async (gateway) => {
        for (const [at, name] of Object.keys(ARRIVALS).entries()) {
          const addresses = (host) => [`192.0.${at}.${host}/24`, `2001:db8:${at}::${host}/64`];
          await joinByVeth(
            { netns: gateway, name, addresses: addresses(1) },
            { netns: spaces[at], name: 'eth0', addresses: addresses(2) },
          );
          await spaces[at].exec(
            'sh',
            '-ec',
            `for to in 192.0.${at}.1 2001:db8:${at}::1; do ip route add default via $to; ip neigh replace $to dev eth0 lladdr ${(await gateway.exec('ip', '-br', 'link', 'show', name)).split(/\s+/)[2]}; done`,
          );
        }
      },
    );
    await endOpenerTest(kernel);
    await gateway.exec('nft', WITNESS);
    const packets = Array.from({ length: 1_500 }, () => [
      pick(Object.keys(ARRIVALS)),
      pick(ADDRESSES),
      pick(ADDRESSES),
      pick(PORTS),
    ]).filter(
      ([arrival, source, destination]) =>
        source.includes(':') === destination.includes(':') &&
        source !== destination &&
        (!isSites || (siteOf(source) === ARRIVALS[arrival] && siteOf(destination))) &&
        // No route takes the traffic within a site, and no tunnel brings it.
        (arrival !== 'lan0' ||
          (siteOf(destination) !== 'hq' && [undefined, 'hq'].includes(siteOf(source)))) &&
        (arrival === 'lan0' || siteOf(destination) !== ARRIVALS[arrival]),
    );
    const pathOf = (arrival) => spaces[Object.keys(ARRIVALS).indexOf(arrival)].path;
    const sent = packets.map(([arrival, source, ...to], at) => [pathOf(arrival), source, 40_000 + at, ...to]);
    const markers = spaces.map(({ path }, at) => [path, '10.9.9.9', 1 + at, '10.9.9.8', 9]);
    await gateway.exec('python3', '-Sc', SEND, JSON.stringify([...sent, ...markers]));
    let seen = [];
    while (!markers.every(([, , port]) => seen.includes(port)))
      seen = (await kernel.nft.timedKeys({ family: 'inet', name: 'witness' }, SEEN)).map(({ key }) =>
        Number.parseInt(key, 16),
      );
    const excused = await Promise.all(
      FAMILIES.map((one) => kernel.nft.timedKeys(GUARD_TABLE, deniedSet(one))),
    );

    const isRight = (packet, at) =>
      passes(rules, packet) || (isSites && mayAnswer(rules, packet, 40_000 + at));
    const wrong = packets.filter((packet, at) => seen.includes(40_000 + at) !== isRight(packet, at));
    const passing = packets.filter(isRight).length;
    t.same(wrong.map(String).slice(0, 10), [], `${passing} of ${packets.length} packets pass`, {
      rules: rules.map((one) => Object.values(one).join(' ')),
    });
    t.same(
      new Set(excused.flat().map(({ key }) => Number.parseInt(key.slice(-8, -4), 16) - 40_000)),
      new Set(packets.flatMap((packet, at) => (packet[0] === 'lan0' || isRight(packet, at) ? [] : at))),
      'the search for dropped packets knows each denial behind a tunnel',
    );
  });
