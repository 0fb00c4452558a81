/**
 * Decides which claims count. A claim counts unless its origin was limited when it signed it, by a claim that counts. Sequence
 * numbers decide that, so the result depends neither on the dates of the claims nor on the order of their arrival.
 *
 * Members that limit each other form a cycle. The member that was bootstrapped first wins it, but never against a limit to which it
 * has consented or which it had accepted before.
 *
 * A limited member can sign thousands of claims, so no step compares each claim with each other one.
 */
import type { PeerId } from '../../src/vocabulary/brand.ts';
import { type Acceptance, type Claim, type Fork, isConsented, type Limit, type Raise } from './claims.ts';
import { covers, ENDLESS, merged, type Span } from './spans.ts';

type Contestant = Fork | Limit | Raise;

export interface Outcome {
  readonly forks: readonly Fork[];
  readonly limits: readonly Limit[];
  readonly raises: readonly Raise[];
  /** Acceptances that limit their origin by themselves. */
  readonly vows: readonly Acceptance[];
}

const ofKind = <K extends Claim['kind']>(claims: readonly Claim[], kind: K) =>
  claims.filter((claim): claim is Extract<Claim, { kind: K }> => claim.kind === kind);

export function decideClaims(claims: readonly Claim[]): Outcome {
  const first = contest(claims);
  // Hosts hold different events past a fork, so the roles among those must leave no trace.
  const ends = new Map<PeerId, number>();
  for (const { peer, after } of first.forks) ends.set(peer, Math.min(after, ends.get(peer) ?? ENDLESS));
  const kept = claims.filter(
    ({ kind, origin, seq }) => (kind !== 'limit' && kind !== 'raise') || seq <= (ends.get(origin) ?? ENDLESS),
  );
  return kept.length === claims.length ? first : { ...contest(kept), forks: first.forks };
}

function contest(claims: readonly Claim[]): Outcome {
  const [forks, limits, raises] = [ofKind(claims, 'fork'), ofKind(claims, 'limit'), ofKind(claims, 'raise')];
  const acceptances = ofKind(claims, 'acceptance');
  const accepted = new Map<string, number>();
  for (const { origin, limit, seq } of acceptances)
    accepted.set(`${origin} ${limit}`, Math.min(seq, accepted.get(`${origin} ${limit}`) ?? ENDLESS));
  // A member stays limited if the event that admitted it falls, or if its limit is lost in a fork.
  const contestable = new Set<string>();
  for (const limit of limits) {
    const key = `${limit.peer} ${limit.id}`;
    if (accepted.has(key) && !contestable.has(key) && !isConsented(limit)) contestable.add(key);
  }
  const vows = acceptances.filter(({ origin, limit }) => !contestable.has(`${origin} ${limit}`));
  const againstEach = Map.groupBy([...limits, ...forks], ({ peer }) => peer);
  const raisesOf = Map.groupBy(raises, ({ peer }) => peer);
  const vowsOf = Map.groupBy(vows, ({ origin }) => origin);
  const counts = new Map<Contestant, boolean>();

  /** The claims against an origin that have not fallen, and its vows, each with the numbers that it applies to. */
  function obstaclesOf(origin: PeerId): readonly Obstacle[] {
    const against = (againstEach.get(origin) ?? []).filter((claim) => counts.get(claim) !== false);
    const vowed = vowsOf.get(origin) ?? [];
    const ends = new Map<string, { until: number; surelyUntil: number }>();
    const endOf = (limit: string) => {
      const end = ends.get(limit) ?? { until: ENDLESS, surelyUntil: ENDLESS };
      ends.set(limit, end);
      return end;
    };
    for (const { id } of against) endOf(id);
    for (const { limit } of vowed) endOf(limit);
    for (const raise of raisesOf.get(origin) ?? []) {
      const stands = counts.get(raise);
      if (stands === false || ends.size === 0) continue;
      for (const limit of raise.undoes) {
        const end = ends.get(limit);
        if (end === undefined) continue;
        end.surelyUntil = Math.min(end.surelyUntil, raise.after);
        if (stands) end.until = Math.min(end.until, raise.after);
      }
    }
    return [
      ...vowed.map(({ seq, limit }) => ({ isFork: false, open: undefined, after: seq, ...endOf(limit) })),
      ...against.map((claim) => ({
        isFork: claim.kind === 'fork',
        open: counts.has(claim) ? undefined : claim,
        after: claim.after,
        ...(claim.kind === 'fork' ? { until: ENDLESS, surelyUntil: ENDLESS } : endOf(claim.id)),
      })),
    ];
  }

  /** The numbers at which an origin cannot contest an undecided limit. */
  const boundBy = ({ open, after, until }: Obstacle): readonly Span[] => {
    if (open?.kind !== 'limit') return [];
    const from = isConsented(open) ? after : (accepted.get(`${open.peer} ${open.id}`) ?? ENDLESS);
    return from < until ? [[Math.max(after, from), until]] : [];
  };

  /** The first claim that wins a cycle, with the claims that it beats. */
  function winnerAmong(undecided: readonly Contestant[]) {
    for (const [origin, own] of Map.groupBy(undecided, (claim) => claim.origin)) {
      const obstacles = obstaclesOf(origin);
      const [verdictOn, bound] = [verdictsBy(obstacles), merged(obstacles.flatMap(boundBy))];
      const claim = own.find((one) => verdictOn(one) === 'contested' && !covers(bound, one.seq));
      if (claim === undefined) continue;
      const beaten = obstacles.filter(
        ({ isFork, after, until }) =>
          !(isFork && claim.kind === 'fork') && covers([[after, until]], claim.seq),
      );
      return { claim, beats: beaten.flatMap(({ open }) => open ?? []) };
    }
    return undefined;
  }

  let undecided = bySeniority([...forks, ...limits, ...raises], claims);
  while (undecided.length > 0) {
    const before = counts.size;
    // The order changes no result. Raises that have fallen need not be read, so an origin with many waits for their authors.
    const origins = [...Map.groupBy(undecided, ({ origin }) => origin)].sort(
      ([a], [b]) => (raisesOf.get(a)?.length ?? 0) - (raisesOf.get(b)?.length ?? 0),
    );
    for (const [origin, own] of origins) {
      const verdictOn = verdictsBy(obstaclesOf(origin));
      for (const claim of own) {
        const verdict = verdictOn(claim);
        if (verdict === 'counts' || verdict === 'excluded') counts.set(claim, verdict === 'counts');
      }
    }
    if (counts.size === before) {
      const winner = winnerAmong(undecided);
      if (winner === undefined) break;
      for (const loser of winner.beats) counts.set(loser, false);
      counts.set(winner.claim, true);
    }
    undecided = undecided.filter((claim) => !counts.has(claim));
  }
  const counted = <C extends Contestant>(all: readonly C[]) => all.filter((claim) => counts.get(claim));
  return { forks: counted(forks), limits: counted(limits), raises: counted(raises), vows };
}

/** It applies to an origin's claims after one number and up to `until`. An undecided raise may end it at `surelyUntil`. */
interface Obstacle {
  readonly isFork: boolean;
  /** The claim, while it is undecided. */
  readonly open: Fork | Limit | undefined;
  readonly after: number;
  readonly until: number;
  readonly surelyUntil: number;
}

/** `waiting`: a claim is excluded unless an undecided raise counts. `contested`: only undecided claims would exclude it. */
function verdictsBy(obstacles: readonly Obstacle[]) {
  const spansOf = (all: readonly Obstacle[]) => {
    const decided = all.filter(({ open }) => open === undefined);
    return {
      excluded: merged(decided.map(({ after, surelyUntil }) => [after, surelyUntil])),
      waiting: merged(decided.map(({ after, until }) => [after, until])),
      contested: merged(all.map(({ after, until }) => [after, until])),
    };
  };
  // The report of a fork counts past its own origin's fork, so two hosts that accuse each other are both out.
  const [ofForks, ofOthers] = [spansOf(obstacles.filter(({ isFork }) => !isFork)), spansOf(obstacles)];
  return ({ kind, seq }: Contestant) =>
    (['excluded', 'waiting', 'contested'] as const).find((verdict) =>
      covers((kind === 'fork' ? ofForks : ofOthers)[verdict], seq),
    ) ?? 'counts';
}

function bySeniority(contestants: readonly Contestant[], claims: readonly Claim[]): readonly Contestant[] {
  const since = new Map<PeerId, string>();
  for (const { origin, hlc } of ofKind(claims, 'registration'))
    if (hlc < (since.get(origin) ?? '~')) since.set(origin, hlc);
  const rank = ({ origin }: Contestant): string => `${since.get(origin) ?? '~'} ${origin}`;
  return contestants.toSorted((a, b) => (a.origin === b.origin ? a.seq - b.seq : rank(a) < rank(b) ? -1 : 1));
}
