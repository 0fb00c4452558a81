/** Follows a SYN through the prerouting and input chains of foreign firewalls. Pure. */
import type { NftTable } from '../contract.ts';
import { actionsOf, type Verdict, type Walk } from './rule.ts';
import { isIpv6, type Syn } from './syn.ts';

type Endings = ReadonlySet<Verdict | 'return'>;

/** Every way in which a chain may end. The kernel allows no loops. */
function endingsOf(table: NftTable, name: string, walk: Walk, seen = new Map<string, Endings>()): Endings {
  const key = `${walk.marked} ${name}`;
  const known = seen.get(key);
  if (known !== undefined) return known;
  const endings = new Set<Verdict | 'return'>();
  seen.set(key, endings);
  for (const rule of table.chains.find((chain) => chain.name === name)?.rules ?? []) {
    const results = actionsOf(rule, table.sets, walk).flatMap((action) =>
      typeof action === 'string'
        ? [action]
        : [...endingsOf(table, action.chain, walk, seen)].map((ending) =>
            ending === 'return' && action.returns ? 'continue' : ending,
          ),
    );
    for (const result of results) if (result !== 'continue') endings.add(result);
    if (!results.includes('continue')) return endings;
  }
  return endings.add('return');
}

export interface Obstacle {
  /** `unknown`: the chain may or may not let the SYN in. */
  readonly verdict: Exclude<Verdict, 'accept'>;
  /** Such as `inet filter input`. */
  readonly chain: string;
}

/** Undefined only if the SYN certainly reaches the host's socket. */
export function findObstacle(tables: readonly NftTable[], syn: Syn): Obstacle | undefined {
  const walk: Walk = { syn, marked: false };
  const chains = tables
    .filter(({ family }) => family === 'inet' || family === (isIpv6(syn) ? 'ip6' : 'ip'))
    .flatMap((table) =>
      table.chains.flatMap(({ name, base }) => (base?.type === 'filter' ? [{ table, name, ...base }] : [])),
    )
    .sort((a, b) => a.priority - b.priority);
  let doubt: Obstacle | undefined;
  for (const hook of ['prerouting', 'input']) {
    for (const { table, name, policy } of chains.filter((chain) => chain.hook === hook)) {
      const endings = [...endingsOf(table, name, walk)].map((ending) =>
        ending === 'return' ? policy : ending,
      );
      const verdict = endings.findLast((ending) => ending !== 'accept');
      if (verdict === undefined) continue;
      const chain = `${table.family} ${table.name} ${name}`;
      if (!endings.includes('accept') && !endings.includes('unknown')) return { verdict, chain };
      doubt ??= { verdict: 'unknown', chain };
    }
  }
  return doubt;
}
