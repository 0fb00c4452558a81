/** Decides where the history of each former member ends, from the pins that full members have signed. */
import type { EventId, PeerId } from '../../src/vocabulary/brand.ts';
import type { Claim, Pin } from './claims.ts';

/** The last event of a former member that counts. */
export interface End {
  readonly seq: number;
  readonly hash: string;
  /** The time of the first pin, ms since the epoch. An event that a full member had stored by then may still be added. */
  readonly asOf: number;
  /** The removals and leaves that the pins name. */
  readonly departures: readonly EventId[];
}

/** The earliest pin decides. Of those that extend it, the longest does. */
const byPrecedence = (a: Pin, b: Pin): number =>
  a.asOf - b.asOf || b.after - a.after || (a.hash < b.hash ? -1 : 1);

/**
 * A pin counts if the peer left or one of its removals counts, unless an admission has undone one. None of these counts past the end of its own origin.
 * Gossip stores only the first of two pins that exclude each other; if a log has both, the order of the ids decides.
 *
 * @param isFull whether the origin of a claim was a full member without a fork when it signed it
 */
export function endsOf(
  claims: readonly Claim[],
  isFull: (claim: Claim) => boolean,
): ReadonlyMap<PeerId, End> {
  const about = Map.groupBy(
    claims.flatMap((claim) => {
      if (claim.kind !== 'pin' && claim.kind !== 'removal' && claim.kind !== 'readmission') return [];
      return isFull(claim) ? [claim] : [];
    }),
    ({ peer }) => peer,
  );
  const ends = new Map<PeerId, End>();
  const visited = new Set<PeerId>();

  function decide(peer: PeerId): void {
    if (visited.has(peer)) return;
    visited.add(peer);
    const all = about.get(peer) ?? [];
    for (const origin of new Set(all.map((claim) => claim.origin).sort())) decide(origin);
    const counting = all.filter(({ origin, seq }) => seq <= (ends.get(origin)?.seq ?? seq));
    const removals = new Set(counting.flatMap((claim) => (claim.kind === 'removal' ? claim.id : [])));
    const undone = new Set(counting.flatMap((claim) => (claim.kind === 'readmission' ? claim.undoes : [])));
    const pins = counting
      .filter((claim) => claim.kind === 'pin')
      .filter((pin) => pin.left || pin.departures.some((id) => removals.has(id)))
      .filter((pin) => !pin.departures.some((id) => undone.has(id)))
      .sort(byPrecedence);
    const [first] = pins;
    if (first === undefined) return;
    const named = [...new Set(pins.flatMap((pin) => pin.departures))];
    ends.set(peer, { seq: first.after, hash: first.hash, asOf: first.asOf, departures: named });
  }

  for (const peer of [...about.keys()].sort()) decide(peer);
  return ends;
}

/** The claims that are left: none from past an end, and no fork that would move an end. */
export const withinEnds = (claims: readonly Claim[], ends: ReadonlyMap<PeerId, End>): readonly Claim[] =>
  claims.filter(
    (claim) =>
      claim.seq <= (ends.get(claim.origin)?.seq ?? claim.seq) &&
      (claim.kind !== 'fork' || claim.after >= (ends.get(claim.peer)?.seq ?? 0)),
  );
