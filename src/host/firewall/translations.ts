/** Finds the destination NAT that carried TCP misses: the exit dials the server itself, and its dials do not pass prerouting. */
import type { BypassedRule } from '../../health/facts.ts';
import type { NftTable } from '../../kernel/contract.ts';
import { type Bits, bitsOf, equals, varying } from '../../kernel/rule-walk/bits.ts';
import type { Host, Place } from '../../kernel/rule-walk/host.ts';
import { isLocal } from '../../kernel/rule-walk/loads.ts';
import { newPacket } from '../../kernel/rule-walk/packet.ts';
import { walk } from '../../kernel/rule-walk/walk.ts';
import { chainFacts, ruleName } from './names.ts';
import {
  type CarriedRoute,
  describe,
  endOf,
  networksOf,
  ownAddresses,
  sampleOf,
  tcpOf,
  walkFromTunnel,
} from './traffic.ts';

/** Each destination is evaluated against every rule, so their number is limited. */
const MOST_DESTINATIONS = 256;

/** The values that a table compares packets with. Some are addresses, or the first bytes of a network. */
const constantsOf = ({ chains, sets }: NftTable): readonly Bits[] =>
  [
    ...chains.flatMap(({ rules }) =>
      rules.flatMap(({ expressions }) =>
        expressions.flatMap(({ name, data }) =>
          name === 'cmp' ? ((data?.['data'] as { readonly value?: string } | undefined)?.value ?? []) : [],
        ),
      ),
    ),
    ...sets.flatMap(({ elements }) => elements.map(({ key }) => key)),
  ].map(bitsOf);

function missedAt(host: Host, route: CarriedRoute, address: Bits): Place | undefined {
  const source = endOf(sampleOf(networksOf(route).from));
  const syn = newPacket({ kind: 'syn', source, destination: { address, port: varying(2) } });
  const tunnelled = walkFromTunnel(host, ['prerouting'], syn).packet;
  // A rule for some ports of the uplink is a forwarded port, which is not meant for this traffic.
  const direct = { ...syn, destination: endOf(address), arrival: route.arrival };
  const place =
    tunnelled?.translatedBy ?? (route.arrival && walk(host, ['prerouting'], direct).packet?.translatedBy);
  if (place === undefined) return undefined;
  const own = endOf(ownAddresses(host, address)[0]?.bits ?? source.address);
  const dial = walk(host, ['output'], { ...syn, source: own, departure: route.departure ?? 'any' });
  return dial.packet?.translated === false ? place : undefined;
}

/** Lists each rule once, with the routes that bypass it. */
function groupByRule(
  routes: readonly CarriedRoute[],
  rulesOf: (route: CarriedRoute) => readonly Place[],
): readonly BypassedRule[] {
  const found = new Map<string, BypassedRule & { readonly routes: string[] }>();
  for (const route of routes)
    for (const place of rulesOf(route)) {
      const name = ruleName(place);
      const rule = found.get(name) ?? {
        ...chainFacts(place),
        position: place.position,
        routes: [] as string[],
      };
      found.set(name, rule);
      rule.routes.push(describe(route));
    }
  return [...found.values()];
}

/** Pure. Ports of the host itself are the affair of ports.ts. */
export function missedTranslations(host: Host, routes: readonly CarriedRoute[]): readonly BypassedRule[] {
  const tables = host.tables.filter(({ chains }) =>
    chains.some(({ base }) => base?.type === 'nat' && base.hook === 'prerouting'),
  );
  const constants = [...new Set(tables.flatMap(constantsOf))];
  let left = tables.length === 0 ? 0 : MOST_DESTINATIONS;
  const exits = routes.filter(({ side }) => side === 'exit');
  return groupByRule(exits, (route) => {
    const { to } = networksOf(route);
    const carried = tcpOf(route).addresses;
    const named = constants.map((prefix) => prefix.padEnd(to.length, '*'));
    const addresses = [to, ...named]
      .map((network) => sampleOf(network))
      .filter(
        (address) =>
          carried.some((part) => equals(address, part) === true) && isLocal(host, address) === false,
      )
      .slice(0, left);
    left -= addresses.length;
    return addresses.flatMap((address) => missedAt(host, route, address) ?? []);
  });
}
