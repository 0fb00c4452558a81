/** Draws changes of rules, networks and the layout, and compares the effect, `which` and `history` with a model of a few lines. */
import t from 'tap';
import { lookUpAccess } from '../../../projections/access/lookup.ts';
import { effectOf } from '../../../projections/effect/effect.ts';
import { routingOf } from '../../../projections/effect/routing.ts';
import { lifeOf } from '../../../projections/history/life.ts';
import { decideAddRule, decideDeleteRule } from '../../../src/commands/access/rules.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { isWithin, portRanges } from '../../../src/vocabulary/net/route-choice.ts';
import fc from '../../properties.ts';
import { seeds } from '../../seeds.ts';
import { createOffices } from '../commands/offices.ts';
import { changesOf, hostCidr, UNLIMITED } from './effect-flows.ts';

const SITES = ['hq', 'paris', 'rome'];
const ENDS = [
  ...SITES,
  'all',
  'branches',
  '10.0.0.0/8',
  '10.1.0.0/25',
  '10.0.0.9',
  '10.2.0.200',
  '10.2.1.0/24',
];
const TRAFFIC = [
  {},
  { protocol: 'tcp' },
  { ports: '22-80' },
  { protocol: 'udp', ports: '80' },
  { protocol: 'icmp' },
];
const ADDRESSES = [0, 1, 2].flatMap((n) => [`10.${n}.0.9`, `10.${n}.0.200`, `10.${n}.1.9`]);
const PACKETS = [
  ['tcp', 22],
  ['tcp', 443],
  ['udp', 80],
  ['icmp', 0],
] as const;

const ends = fc.uniqueArray(fc.constantFrom(...ENDS), { minLength: 1, maxLength: 2 });
const step = fc.record({
  kind: fc.constantFrom('deny', 'deny', 'allow', 'allow', 'delete', 'vlan', 'reach'),
  from: ends,
  to: ends,
  traffic: fc.constantFrom(...TRAFFIC),
  pick: fc.nat(99),
});

const takes = ({ protocol, ports }, flow): boolean =>
  (protocol ?? flow.protocol) === flow.protocol &&
  (ports == null || portRanges(ports).some(([first, last]) => first <= flow.port && flow.port <= last));

for (const seed of seeds('1-3'))
  t.test(`seed ${seed}`, async (t) => {
    const { branch, hq, given, execute, change, update, views, log } = createOffices(t);
    const gateways = [hq, branch('paris', '10.1.0.0/24'), branch('rome', '10.2.0.0/24')];
    for (const entity of gateways) given({ type: 'peer.updated', entity, data: { version: '1.11.0' } });
    const model = { rules: [], vlans: new Set<number>(), isApart: false };
    const siteOf = (address: string) => Number(address.split('.')[1]);
    const isListed = (address: string) => address.split('.')[2] === '0' || model.vlans.has(siteOf(address));
    const has = (end: string, address: string): boolean =>
      /^\d/.test(end)
        ? isWithin(hostCidr(address), end.includes('/') ? end : hostCidr(end))
        : end === 'all' || end === SITES[siteOf(address)] || (end === 'branches' && siteOf(address) > 0);
    function fateOf(flow) {
      if (!isListed(flow.dest)) return 'direct';
      const matching = model.rules.filter(
        (rule) =>
          rule.from.some((end) => has(end, flow.source)) &&
          rule.to.some((end) => has(end, flow.dest)) &&
          takes(rule, flow),
      );
      const isApart = model.isApart && siteOf(flow.source) > 0 && siteOf(flow.dest) > 0;
      const isDenied = (isApart || matching.length > 0) && matching.every(({ action }) => action === 'deny');
      return isDenied ? 'refused' : 'carried';
    }
    function play({ kind, from, to, traffic, pick }): void {
      if (kind === 'vlan') {
        const site = pick % 3;
        const field = model.vlans.delete(site) ? 'remove_networks' : model.vlans.add(site) && 'add_networks';
        update(SITES[site], { [field]: [`10.${site}.1.0/24`] });
      } else if (kind === 'reach') {
        model.isApart = !model.isApart;
        change({ kind: 'connect_sites', settings: { branches_reach: model.isApart ? 'hub' : 'all' } });
      } else if (kind === 'delete') {
        const [rule] = model.rules.splice(pick % (model.rules.length || 1), 1);
        if (rule) execute((now, at) => decideDeleteRule(now, rule.key, at));
      } else {
        const rule = { action: kind, from, to, ...traffic };
        try {
          model.rules.push({ ...rule, key: execute((now, at) => decideAddRule(now, rule, at))[0].entity });
        } catch (error) {
          if (!/already says|within site/.test(error.message)) throw error;
        }
      }
    }

    const flows = ADDRESSES.flatMap((source) =>
      ADDRESSES.filter((dest) => siteOf(dest) !== siteOf(source)).flatMap((dest) =>
        PACKETS.map(([protocol, port]) => ({ source, dest, protocol, port })),
      ),
    );
    const [faults, seen] = [[], new Set()];
    for (const drawn of await fc.sample(step, { seed, numRuns: 20 })) {
      const [before, was] = [routingOf(views), flows.map(fateOf)];
      play(drawn);
      const effect = atOnce(effectOf(before, routingOf(views), new Map(), UNLIMITED));
      const server = ADDRESSES[drawn.pick % ADDRESSES.length];
      const { access } = atOnce(lifeOf(log, () => undefined, { of: hostCidr(server), limit: 10_000 }));
      for (const [at, flow] of flows.entries()) {
        const [entry, is] = [gateways[siteOf(flow.source)], fateOf(flow)];
        const expect = (tool: string, found: unknown, wanted: unknown) =>
          String(found) === String(wanted) || faults.push({ tool, found, wanted, flow, drawn });
        const told = changesOf(effect, entry, flow).map((one) => [one.before.outcome, one.after.outcome]);
        expect('effect', told, was[at] === is ? [] : [was[at], is]);
        seen.add(`${was[at]} ${is}`);
        if (is === 'direct') continue;
        const question = {
          ...flow,
          source: hostCidr(flow.source),
          destination: hostCidr(flow.dest),
          port: flow.port || undefined,
        };
        expect('which', lookUpAccess(views, entry, question, true)?.denied ?? false, is === 'refused');
        if (flow.dest !== server) continue;
        const open = access.filter(
          (one) =>
            !one.closed &&
            one.source_peer === entry &&
            has(one.source_cidr ?? 'all', flow.source) &&
            takes(one, flow),
        );
        if (is === 'carried') expect('history', open.length > 0, true);
        else
          expect(
            'history',
            open.every((one) => one.denied_by?.length > 0),
            true,
          );
      }
    }
    t.strictSame(faults.slice(0, 3), []);
    t.ok(seen.has('carried refused'), 'a change has denied traffic');
  });
