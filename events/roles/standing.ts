/** Whose events count, given all claims: where the histories of forked and former members end, and for which of its events a member was limited. */
import type { EventId, PeerId } from '../../src/vocabulary/brand.ts';
import { isCidr } from '../../src/vocabulary/net/cidr.ts';
import { CATALOGUE, isKnownType } from '../catalogue.ts';
import type { AnyNewEvent } from '../envelope.ts';
import { type Claim, isConsented, REGISTRATION_SEQ } from './claims.ts';
import { decideClaims } from './contest.ts';
import { type End, endsOf, withinEnds } from './ends.ts';
import { covers, ENDLESS, merged, type Span } from './spans.ts';

export const ROLES = ['full', 'limited'] as const;
export type Role = (typeof ROLES)[number];

/**
 * Members store this many events of a limited member after its newest `peer.limited`, each of at most so many bytes: 40 MiB. A
 * change of address takes two events, and the largest own fact, 16 endpoints, has 6 KB.
 */
export const LIMITED_EVENTS = 5_000;
export const LIMITED_EVENT_BYTES = 8_192;

/** The terms of a member that is limited now. */
export interface Terms {
  /** Its events up to this number were those of a full member. */
  readonly after: number;
  /** Its last event that a full member had seen when it last stated the limit. */
  readonly reviewed: number;
  /** The last of its events that members store. */
  readonly lastSeq: number;
  readonly reach: readonly string[];
  /** The `peer.limited` events in force, which a raise has to name. */
  readonly limits: readonly EventId[];
  readonly isAccepted: boolean;
}

export interface Standing {
  /** The first number of a forked origin that does not count. */
  readonly forks: ReadonlyMap<PeerId, number>;
  /** Of the former members whose history is pinned. */
  readonly ends: ReadonlyMap<PeerId, End>;
  readonly terms: ReadonlyMap<PeerId, Terms>;
  /** When each member was limited, in order and without overlaps. A raise leaves its span here. */
  readonly spans: ReadonlyMap<PeerId, readonly Span[]>;
  /** The number of the first acceptance of each member that joined as a limited one. */
  readonly joined: ReadonlyMap<PeerId, number>;
}

const judged = new WeakMap<readonly Claim[], Standing>();

/** A list of claims is judged once, so it must not change afterwards. */
export function standingOf(claims: readonly Claim[]): Standing {
  const standing = judged.get(claims) ?? judge(claims);
  judged.set(claims, standing);
  return standing;
}

/** Roles come first, so a limited member pins nobody. A pin can void a fork, and so bring the pins behind that fork into force. */
function judge(claims: readonly Claim[]): Standing {
  let standing: Standing = { ...judgeRoles(claims), ends: new Map() };
  for (;;) {
    const before = standing;
    const ends = endsOf(
      claims,
      (claim) => !wasLimited(before, claim) && claim.seq < (before.forks.get(claim.origin) ?? ENDLESS),
    );
    if (ends.size <= before.ends.size) return { ...before, ends };
    const kept = withinEnds(claims, ends);
    if (kept.length === claims.length && before.ends.size === 0) return { ...before, ends };
    standing = { ...judgeRoles(kept), ends };
  }
}

function judgeRoles(claims: readonly Claim[]): Omit<Standing, 'ends'> {
  const outcome = decideClaims(claims);
  const forks = new Map<PeerId, number>();
  for (const { peer, after } of outcome.forks)
    forks.set(peer, Math.min(after + 1, forks.get(peer) ?? ENDLESS));
  const limitsOf = Map.groupBy(outcome.limits, ({ peer }) => peer);
  const vowsOf = Map.groupBy(outcome.vows, ({ origin }) => origin);
  const raisesOf = Map.groupBy(outcome.raises, ({ peer }) => peer);
  const acceptancesOf = Map.groupBy(
    claims.filter((claim) => claim.kind === 'acceptance'),
    ({ origin }) => origin,
  );
  const terms = new Map<PeerId, Terms>();
  const spans = new Map<PeerId, readonly Span[]>();
  const joined = new Map<PeerId, number>();
  for (const peer of new Set([...limitsOf.keys(), ...vowsOf.keys()])) {
    const [limits = [], acceptances = []] = [limitsOf.get(peer), acceptancesOf.get(peer)];
    const endOf = (limit: EventId): number =>
      Math.min(
        ...(raisesOf.get(peer) ?? []).map(({ after, undoes }) => (undoes.includes(limit) ? after : ENDLESS)),
      );
    const all = [...limits, ...(vowsOf.get(peer) ?? []).map(({ limit, seq }) => ({ id: limit, after: seq }))];
    const own = merged(all.map(({ id, after }) => [after, endOf(id)]));
    spans.set(peer, own);
    if (limits.some(isConsented)) joined.set(peer, Math.min(...acceptances.map(({ seq }) => seq)));
    const [after, until] = own.at(-1) ?? [0, 0];
    if (until !== ENDLESS) continue;
    const inForce = limits
      .filter(({ id }) => endOf(id) === ENDLESS)
      .sort((a, b) => (a.hlc + a.id < b.hlc + b.id ? -1 : 1));
    // Those of full members come first, so a raise that has no room for all names them.
    const ids = new Set([...inForce, ...all].map(({ id }) => id).filter((id) => endOf(id) === ENDLESS));
    const reviewed = Math.max(after, ...inForce.map((limit) => limit.after));
    terms.set(peer, {
      after,
      reviewed,
      lastSeq: reviewed + LIMITED_EVENTS,
      reach: inForce.at(-1)?.reach.filter(isCidr) ?? [],
      limits: [...ids],
      isAccepted: acceptances.some(({ limit }) => ids.has(limit)),
    });
  }
  return { forks, terms, spans, joined };
}

/** An event as a decision or the log has it, with its place in its origin's history. */
export interface Signed extends Pick<AnyNewEvent, 'entity'> {
  readonly type: string;
  readonly data: object;
  readonly origin: PeerId;
  readonly seq: number;
}

export const wasLimited = ({ spans }: Standing, { origin, seq }: Pick<Signed, 'origin' | 'seq'>): boolean =>
  covers(spans.get(origin), seq);

export const isPastEnd = ({ ends }: Standing, { origin, seq }: Pick<Signed, 'origin' | 'seq'>): boolean =>
  seq > (ends.get(origin)?.seq ?? seq);

/** The first number of an origin that a fork or a pin excludes; infinite for none. */
export const cutOf = ({ forks, ends }: Standing, origin: PeerId): number =>
  Math.min(forks.get(origin) ?? ENDLESS, (ends.get(origin)?.seq ?? ENDLESS) + 1);

/** The meaning of an event of a limited member, by the catalogue. Undefined: it is refused. */
export function meaningOf({ terms, joined }: Standing, { type, entity, data, origin, seq }: Signed) {
  if (!isKnownType(type) || seq > (terms.get(origin)?.lastSeq ?? ENDLESS)) return undefined;
  const { limited } = CATALOGUE[type];
  if (limited === 'joining') return seq < (joined.get(origin) ?? 0) ? limited : undefined;
  if (limited === 'record') return limited;
  if (limited === 'credential') return entity.startsWith('cli_') ? limited : undefined;
  // Operators and compose files choose a peer by its name.
  const renames = type === 'peer.registered' ? seq > REGISTRATION_SEQ : 'name' in data;
  return entity === origin && !renames ? limited : undefined;
}

/** Equal for two standings that judge the events of an origin up to a number alike. */
export function judgementOf(standing: Standing, origin: PeerId, last: number): string {
  const upTo = (seq: number | undefined): number => Math.min(seq ?? last, last);
  const spans = (standing.spans.get(origin) ?? []).filter(([after]) => after < last);
  return JSON.stringify([
    spans.map(([after, until]) => [after, upTo(until)]),
    upTo(standing.terms.get(origin)?.lastSeq),
    spans.length > 0 && standing.joined.has(origin),
  ]);
}
