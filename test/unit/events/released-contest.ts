/** The contest of claims as version 1.7.0 decides it. Members of all versions must agree on which events count. */

import { type Claim, type Fork, isConsented, type Limit, type Raise } from '../../../events/roles/claims.ts';
import type { Outcome } from '../../../events/roles/contest.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';

type Contestant = Fork | Limit | Raise;

const ofKind = <K extends Claim['kind']>(claims: readonly Claim[], kind: K) =>
  claims.filter((claim): claim is Extract<Claim, { kind: K }> => claim.kind === kind);

export function decideAsReleased(claims: readonly Claim[]): Outcome {
  const first = contest(claims);
  // Hosts hold different events past a fork, so the roles among those must leave no trace.
  const ends = Map.groupBy(first.forks, ({ peer }) => peer);
  const kept = claims.filter(
    ({ kind, origin, seq }) =>
      (kind !== 'limit' && kind !== 'raise') || !ends.get(origin)?.some(({ after }) => seq > after),
  );
  return kept.length === claims.length ? first : { ...contest(kept), forks: first.forks };
}

function contest(claims: readonly Claim[]): Outcome {
  const [forks, limits, raises] = [ofKind(claims, 'fork'), ofKind(claims, 'limit'), ofKind(claims, 'raise')];
  const acceptances = ofKind(claims, 'acceptance');
  // A member stays limited if the event that admitted it falls, or if its limit is lost in a fork.
  const contestable = new Set(
    limits.flatMap((limit) => (isConsented(limit) ? [] : `${limit.peer} ${limit.id}`)),
  );
  const vows = acceptances.filter(({ origin, limit }) => !contestable.has(`${origin} ${limit}`));
  const [forksOf, limitsOf, raisesOf] = [
    Map.groupBy(forks, ({ peer }) => peer),
    Map.groupBy(limits, ({ peer }) => peer),
    Map.groupBy(raises, ({ peer }) => peer),
  ];
  const [vowsOf, acceptancesOf] = [vows, acceptances].map((all) => Map.groupBy(all, ({ origin }) => origin));
  const counts = new Map<Contestant, boolean>();

  /** The undecided claims that would exclude this one. `excluded`: one does. `waiting`: one does unless an undecided raise counts. */
  function obstaclesOf({ kind, origin, seq }: Contestant): readonly Contestant[] | 'excluded' | 'waiting' {
    const open: Contestant[] = [];
    let isWaiting = false;
    const lifts = (limit: string) =>
      (raisesOf.get(origin) ?? [])
        .filter(({ after, undoes }) => seq > after && undoes.includes(limit))
        .map((raise) => counts.get(raise));
    for (const vow of vowsOf?.get(origin) ?? []) {
      const lifted = seq > vow.seq ? lifts(vow.limit) : [true];
      if (lifted.includes(true)) continue;
      if (!lifted.includes(undefined)) return 'excluded';
      isWaiting = true;
    }
    // The report of a fork counts past its own origin's fork, so two hosts that accuse each other are both out.
    for (const other of [
      ...(limitsOf.get(origin) ?? []),
      ...((kind !== 'fork' && forksOf.get(origin)) || []),
    ]) {
      if (seq <= other.after || counts.get(other) === false) continue;
      const lifted = other.kind === 'limit' ? lifts(other.id) : [];
      if (lifted.includes(true)) continue;
      if (!counts.has(other)) open.push(other);
      else if (lifted.includes(undefined)) isWaiting = true;
      else return 'excluded';
    }
    return isWaiting ? 'waiting' : open;
  }

  const binds = (obstacle: Contestant, { origin, seq }: Contestant): boolean =>
    obstacle.kind === 'limit' &&
    (isConsented(obstacle) ||
      (acceptancesOf?.get(origin) ?? []).some((one) => one.limit === obstacle.id && one.seq < seq));

  let undecided = bySeniority([...forks, ...limits, ...raises], claims);
  while (undecided.length > 0) {
    const before = counts.size;
    let winner: { readonly claim: Contestant; readonly beats: readonly Contestant[] } | undefined;
    for (const claim of undecided) {
      const obstacles = obstaclesOf(claim);
      if (obstacles === 'waiting') continue;
      if (obstacles === 'excluded' || obstacles.length === 0) counts.set(claim, obstacles !== 'excluded');
      else if (winner === undefined && !obstacles.some((one) => binds(one, claim)))
        winner = { claim, beats: obstacles };
    }
    if (counts.size === before) {
      if (winner === undefined) break;
      for (const loser of winner.beats) counts.set(loser, false);
      counts.set(winner.claim, true);
    }
    undecided = undecided.filter((claim) => !counts.has(claim));
  }
  const counted = <C extends Contestant>(all: readonly C[]) => all.filter((claim) => counts.get(claim));
  return { forks: counted(forks), limits: counted(limits), raises: counted(raises), vows };
}

function bySeniority(contestants: readonly Contestant[], claims: readonly Claim[]): readonly Contestant[] {
  const since = new Map<PeerId, string>();
  for (const { origin, hlc } of ofKind(claims, 'registration'))
    if (hlc < (since.get(origin) ?? '~')) since.set(origin, hlc);
  const rank = ({ origin }: Contestant): string => `${since.get(origin) ?? '~'} ${origin}`;
  return contestants.toSorted((a, b) => (a.origin === b.origin ? a.seq - b.seq : rank(a) < rank(b) ? -1 : 1));
}
