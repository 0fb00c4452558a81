/** Follows a packet through a base chain and the chains below it, along every way that it may take. Pure. */
import type { NftChain, NftTable } from '../contract.ts';
import type { Verdict } from './effects.ts';
import type { Host, Place } from './host.ts';
import { merged, type Packet } from './packet.ts';
import { runRule } from './rule.ts';

export interface Refusal extends Place {
  readonly verdict: Verdict;
  /** The last rule on the way there that cannot be evaluated. */
  readonly doubt: Place | undefined;
}

export interface Walk {
  /** The packet afterwards; undefined if it is certainly refused. */
  readonly packet: Packet | undefined;
  /** Every rule that may refuse it, in order. */
  readonly refusals: readonly Refusal[];
}

interface Endings {
  accepted?: Packet | undefined;
  returned?: Packet | undefined;
  /** A rule that cannot be evaluated may have taken the packet out of the chain. */
  doubt?: Place | undefined;
}

/** Kubernetes keeps chains by the ten thousand. */
const indexes = new WeakMap<NftTable, ReadonlyMap<string, NftChain>>();

export function walkChain(host: Host, table: NftTable, base: NftChain, first: Packet): Walk {
  const chains = indexes.get(table) ?? new Map(table.chains.map((chain) => [chain.name, chain]));
  indexes.set(table, chains);
  const refusals: Refusal[] = [];
  const visited = new Map<
    string,
    { readonly arrived: Packet; readonly before: Place | undefined; readonly endings: Endings }
  >();

  /** The kernel allows no loops. */
  function follow(chain: string, arrived: Packet, before: Place | undefined): Endings {
    const known = visited.get(chain);
    if (known?.arrived === arrived && (known.before || !before)) return known.endings;
    const endings: Endings = {};
    let next: Packet | undefined = arrived;
    let pending = before;
    for (const [at, rule] of (chains.get(chain)?.rules ?? []).entries()) {
      if (next === undefined) break;
      const place = { table, chain, position: at + 1 };
      const { actions, packet, passed, doubtful } = runRule(host, place, rule, next);
      const own = doubtful ? place : undefined;
      next = passed;
      for (const action of actions) {
        let left: Endings = {};
        if (typeof action === 'object') {
          left = follow(action.chain, packet, own ?? pending);
          if (action.returns) {
            next = merged(next, left.returned);
            left = { ...left, returned: undefined };
          }
        } else if (action === 'accept') left = { accepted: packet };
        else if (action === 'return') left = { returned: packet };
        else if (action === 'continue') next = merged(next, packet);
        else {
          refusals.push({ ...place, verdict: action, doubt: own ?? pending });
          if (action === 'unknown') left = { accepted: packet };
        }
        endings.accepted = merged(endings.accepted, left.accepted);
        endings.returned = merged(endings.returned, left.returned);
        if (left.accepted || left.returned) pending = left.doubt ?? own ?? pending;
      }
    }
    endings.returned = merged(endings.returned, next);
    if (pending !== before) endings.doubt = pending;
    visited.set(chain, { arrived, before, endings });
    return endings;
  }

  const { accepted, returned, doubt } = follow(base.name, first, undefined);
  if (base.base?.policy !== 'drop') return { packet: merged(accepted, returned), refusals };
  if (returned) refusals.push({ table, chain: base.name, position: null, verdict: 'drop', doubt });
  return { packet: accepted, refusals };
}
