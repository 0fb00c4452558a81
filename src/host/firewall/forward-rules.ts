/** Finds the forward rules that carried TCP skips under `--forward-rules skip`, and the rules that offload flows. Pure. */
import type { SkippedRule } from '../../health/facts.ts';
import { varying } from '../../kernel/rule-walk/bits.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import type { End } from '../../kernel/rule-walk/packet.ts';
import { walk } from '../../kernel/rule-walk/walk.ts';
import { type Crossing, firstPacket } from './crossings.ts';
import { chainFacts, ruleName } from './names.ts';
import { describe, TUNNEL, tcpOf } from './traffic.ts';

/** Each pair of an address and a port pattern is evaluated against every rule. */
const MAX_PATTERNS = 64;

/** A route with more patterns counts as a plain one. */
function destinationsOf({ route, to }: Crossing): readonly End[] {
  const { addresses, ports } = tcpOf(route, to);
  return addresses.length * ports.length > MAX_PATTERNS
    ? [{ address: to, port: varying(2) }]
    : addresses.flatMap((address) => ports.map((port) => ({ address, port })));
}

const wayText = ({ arrival, departure }: Crossing): string =>
  `from ${[arrival, departure].map((one) => (one === TUNNEL ? 'other sites' : one.name)).join(' to ')}`;

/** It errs on the side of naming a rule. */
export function skippedRules(host: Host, crossings: readonly Crossing[]): readonly SkippedRule[] {
  const found = new Map<string, SkippedRule & { routes: string[]; ways: string[] }>();
  for (const crossing of crossings) {
    const syn = { ...firstPacket(crossing, 'syn', 'all'), mark: varying(4), connectionMark: varying(4) };
    const walks = destinationsOf(crossing).map((destination) =>
      walk(host, ['forward'], { ...syn, destination }),
    );
    const way = `${walks.some(({ packet }) => packet) ? 'some ' : ''}TCP ${wayText(crossing)}`;
    for (const place of walks.flatMap(({ refusals }) => refusals)) {
      const name = ruleName(place);
      const rule = found.get(name) ?? {
        ...chainFacts(place),
        position: place.position,
        routes: [],
        ways: [],
      };
      found.set(name, rule);
      rule.routes.push(describe(crossing.route));
      if (!rule.ways.includes(way)) rule.ways.push(way);
    }
  }
  return [...found.values()];
}

/** The packets of an offloaded flow skip every later hook, and so Arctic's rules too. */
export const offloadingRules = ({ tables }: Host) =>
  tables.flatMap((table) =>
    table.chains.flatMap(({ name: chain, rules }) =>
      rules.flatMap(({ expressions }, at) =>
        expressions.some(({ name }) => name === 'flow_offload')
          ? { ...chainFacts({ table, chain }), rule: ruleName({ table, chain, position: at + 1 }) }
          : [],
      ),
    ),
  );
