/** Reads how many connections each access rule has decided, from the guard and from the relay. */

import type { Nft } from '../../kernel/contract.ts';
import { hostWord } from '../../kernel/nft/expressions.ts';
import { accessCounts } from '../../rules/access/chains.ts';
import { counterOf } from '../../rules/access/counters.ts';
import { GUARD_TABLE } from '../../rules/guard/table.ts';
import { FAMILIES } from '../../rules/shared/select.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import type { RuleUse } from './ledger.ts';

export interface AccessCountsDeps {
  readonly clock: Pick<Clock, 'now'>;
  readonly nft: Pick<Nft, 'tallies'>;
  readonly relay: { takeDenials(): ReadonlyMap<number, number> };
  /** The keys of the rules in force. */
  readonly keys: () => readonly string[];
}

/** The result gives the growth since its last call. */
export function createAccessCounts({
  clock,
  nft,
  relay,
  keys,
}: AccessCountsDeps): () => Promise<readonly RuleUse[]> {
  /** Undefined before the first reading. The guard outlives the agent, whose last run has counted what the guard holds then. */
  let before: ReadonlyMap<string, number> | undefined;

  return async () => {
    const [denials, wanted] = [relay.takeDenials(), keys()];
    const sets = wanted.length === 0 ? [] : FAMILIES.map(accessCounts);
    const tallies = (await Promise.all(sets.map((set) => nft.tallies(GUARD_TABLE, set)))).flat();
    const now = clock.now();
    const grown = tallies.map(({ key, data, packets, idleMs }) => {
      const last = before === undefined ? packets : (before.get(key + data) ?? 0);
      // A new table counts from zero.
      return { counter: key, connections: packets < last ? packets : packets - last, last: now - idleMs };
    });
    before = new Map(tallies.map(({ key, data, packets }) => [key + data, packets]));
    const refused = [...denials].map(([counter, connections]) => ({
      counter: hostWord(counter),
      connections,
      last: now,
    }));
    const all = [...grown, ...refused].filter(({ connections }) => connections > 0);
    const keyOf = new Map(all.length === 0 ? [] : wanted.map((key) => [hostWord(counterOf(key)), key]));
    return all.flatMap(({ counter, ...use }) => {
      const key = keyOf.get(counter);
      return key === undefined ? [] : { key, ...use };
    });
  };
}
