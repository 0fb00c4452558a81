/**
 * The kernel and `which` send each packet where a plain longest-prefix lookup sends it: to an operator's route within the site's
 * network, else to the site, else to a wider route. The lookup here compares numbers, and shares no code with the product.
 */
import ipaddr from 'ipaddr.js';
import t from 'tap';
import { lookUpRoute } from '../../../projections/lookup.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import fc from '../../properties.ts';
import { hasOtherSeeds, seeds } from '../../seeds.ts';
import { id, peer } from '../../unit/projections/history.ts';
import { WORLD } from './lab.ts';
import { firstPacket } from './packets.ts';
import { HERE, makeHost, PROBE, SERVICES, send } from './probed-host.ts';

const [SITES, PACKETS, LINKED] = [100, 600, [3, 4, 5]];
const STEPS = [300, 5_000];
const FAMILIES = [
  { bits: 32, dests: '172.16.0.0/12', sources: '192.168.0.0/24', lengths: [16, 20, 24, 25, 27, 29, 32] },
  { bits: 128, dests: 'fd77::/16', sources: 'fd55::/120', lengths: [20, 24, 32, 48, 56, 64, 128] },
];

const numberOf = (address) =>
  ipaddr
    .parse(address)
    .toByteArray()
    .reduce((sum, byte) => (sum << 8n) + BigInt(byte), 0n);
const textOf = (value, bits) =>
  ipaddr.fromByteArray([...Buffer.from(value.toString(16).padStart(bits / 4, '0'), 'hex')]).toString();

function prefix(value, length, bits) {
  const free = BigInt(bits - length);
  const first = (value >> free) << free;
  const has = (address) => address.bits === bits && address.first >> free === first >> free;
  return { first, length, bits, has, cidr: `${textOf(first, bits)}/${length}` };
}
const parsed = (cidr, bits) => prefix(numberOf(cidr.split('/')[0]), Number(cidr.split('/')[1]), bits);
const inside = ({ first, length, bits }, random, wanted = bits) =>
  prefix(first + (random % (1n << BigInt(bits - length))), wanted, bits);

/** Source and destination, source only, destination only. Then the longer prefixes, and the older route. */
const rank = ({ source, dest }) => [source ? (dest ? 2 : 1) : 0, source?.length ?? 0, dest?.length ?? 0];
const outranks = (a, b) =>
  (rank(a)
    .map((one, at) => one - rank(b)[at])
    .find(Boolean) ?? 0) > 0;

function lookUp(networks, routes, source, dest) {
  const network = networks
    .filter((one) => one.has(dest))
    .reduce((best, one) => (best?.length > one.length ? best : one), undefined);
  const route = routes
    .filter((one) => (one.source?.has(source) ?? true) && (one.dest?.has(dest) ?? true))
    .filter((one) => !network || one.dest?.length >= network.length)
    .reduce((best, one) => (best && !outranks(one, best) ? best : one), undefined);
  return { site: network?.site, route };
}

for (const seed of seeds('1'))
  for (const [role, hub] of [
    ['the hub', 0],
    ['a branch', 1],
  ])
    t.test(`at ${role}, seed ${seed}`, { timeout: 300_000 }, async (t) => {
      const host = await makeHost(t);
      const { history, views, lab } = host;
      await lab.router.exec('nft', PROBE);
      await lab.client.exec('ip', 'link', 'set', 'uplink', 'mtu', '9000');
      for (const device of ['lan0', 'wan0'])
        await lab.router.exec('ip', 'link', 'set', device, 'mtu', '9000');
      for (const ends of Object.values(WORLD))
        t.equal(await lab.ask(lab.client, ends.client, ends.server), 'direct');
      const randoms = await fc.sample(fc.noBias(fc.bigInt(0n, 1n << 128n)), { seed, numRuns: 40_000 });
      const random = () => randoms.pop();
      const pick = (list) => list[Number(random() % BigInt(list.length))];

      const gateways = Array.from({ length: SITES }, (_, n) => (n === 0 ? HERE : history.member(10 + n)));
      for (const [n, gateway] of gateways.entries()) {
        history.add(HERE, 'site.created', id('site', n + 1), { name: `site-${n}` });
        history.add(HERE, 'peer.site_set', gateway, { site_id: id('site', n + 1) });
      }
      history.add(HERE, 'site.layout_set', 'sites', { hub_id: id('site', hub + 1), branches_reach: 'all' });
      history.add(HERE, 'site.services_retired', 'sites', {});
      for (const n of hub === 0 ? [] : LINKED)
        history.add(HERE, 'site.link_set', 'sites', {
          site_ids: [id('site', 1), id('site', n + 1)],
          linked: true,
        });
      const nextHop = (site) => gateways[hub === 0 || LINKED.includes(site) ? site : hub];

      const [networks, routes] = [new Map(), []];
      function addRoute(source, dest) {
        const service = pick(SERVICES);
        const { entity } = host.add(service, 100, source?.cidr ?? null, dest?.cidr ?? null, {});
        const ofRoute = { service_id: id('svc', service), routes: [entity] };
        history.add(HERE, 'route.include_local_set', 'routes', { ...ofRoute, include_local: false });
        history.add(HERE, 'route.include_site_set', 'routes', { ...ofRoute, include_site: false });
        routes.push({ source, dest, exit: peer(service) });
      }
      for (const { bits, sources } of FAMILIES) {
        const [half, all] = [inside(parsed(sources, bits), 0n, bits - 7), prefix(0n, 0, bits)];
        const world = parsed(FAMILIES.find((one) => one.bits === bits).dests, bits);
        addRoute(half, all);
        addRoute(inside(half, 0n, bits - 6), prefix(world.first, 1, bits));
        addRoute(inside(half, 64n, bits - 5), undefined);
        addRoute(undefined, inside(world, 0n, world.length + 1));
      }

      const seen = { site: 0, within: 0, wider: 0, none: 0 };
      for (const [step, count] of STEPS.entries()) {
        while (networks.size < count) {
          const { bits, dests, lengths } = pick(FAMILIES);
          // Wide networks are rare, so that some addresses belong to no site.
          const length = pick(lengths.slice(networks.size % 150 === 0 ? 0 : 2));
          const network = inside(parsed(dests, bits), random(), length);
          if (!networks.has(network.cidr))
            networks.set(network.cidr, { ...network, site: networks.size % SITES });
        }
        const all = [...networks.values()];
        for (const [site, own] of Map.groupBy(all, (one) => one.site))
          history.add(HERE, 'peer.client_networks_set', gateways[site], {
            client_networks: own.map(({ cidr }) => cidr),
          });
        const others = all.filter(({ site }) => site !== 0);
        for (let made = 0; made < 20; made += 1) {
          const network = pick(others);
          const { bits, sources } = FAMILIES.find((one) => one.bits === network.bits);
          const length = Math.min(bits, network.length + pick([-2, 0, 0, 1]));
          const source = pick([undefined, inside(parsed(sources, bits), random(), bits - 7)]);
          addRoute(source, inside(network, random(), length));
        }
        t.strictSame(await host.apply(), [], 'the kernel holds the desired tables');

        const packets = Array.from({ length: PACKETS }, (_, at) => {
          const family = pick(FAMILIES);
          const around = pick([
            pick(all),
            pick(all),
            pick(routes.slice(8)).dest,
            parsed(family.dests, family.bits),
          ]);
          const { bits, sources } = FAMILIES.find((one) => one.bits === around.bits);
          const [source, dest] = [inside(parsed(sources, bits), random()), inside(around, random())];
          const flow = {
            ...{ source: textOf(source.first, bits), dest: textOf(dest.first, bits) },
            ...{ protocol: pick(['tcp', 'udp']), port: 1_000 + at },
          };
          const length = 200 + step * PACKETS + at;
          return { source, dest, flow, length, bytes: firstPacket(flow, { length, offset: undefined }) };
        });
        const { tproxy, iptun } = host.parts();
        const exits = new Map(
          [...tproxy.entries, ...iptun.peers].map(({ mark, peer_id }) => [mark, peer_id]),
        );
        const engine = await lab.startEngine();
        const { marked } = await send(host, packets);
        await engine.close();

        const wrong = packets.flatMap(({ source, dest, flow, length }) => {
          const { site, route } = lookUp(all, routes, source, dest);
          const isRemote = site !== undefined && site !== 0;
          const expected = route?.exit ?? (isRemote ? nextHop(site) : undefined);
          seen[route ? (site === undefined ? 'wider' : 'within') : isRemote ? 'site' : 'none'] += 1;
          const question = { ...flow, source: source.cidr, destination: dest.cidr };
          // It reads the routes of all hosts, so it gets a sample.
          const which =
            length % 20 === 0
              ? atOnce(lookUpRoute(views, HERE, question, [])).winner?.service.target_peer_id
              : expected;
          const kernel = marked.has(length) ? exits.get(marked.get(length)) : 'lost';
          return kernel === expected && which === expected ? [] : { flow, site, expected, kernel, which };
        });
        t.strictSame(wrong.slice(0, 4), [], `${count} networks: ${wrong.length} wrong`);
      }
      t.ok(hasOtherSeeds || Math.min(...Object.values(seen)) > 20, JSON.stringify(seen));
    });
