/**
 * Divides the life of each service into periods without overlaps, so that their lengths add up. Time counts as encrypted only where
 * the entry's own record shows the service as carried, and no record of one of its ends says otherwise. A range only
 * clips the periods. Pure.
 */
import { causeText, fateText } from '../../src/vocabulary/time/period.ts';
import type { Roster } from '../verdict/roster.ts';
import type { AuditedPeriod } from './audited-period.ts';
import { overlapOf, type Stretch, stretchOf } from './stretches.ts';

/** The gravest first: it counts where two of them overlap. */
const TRAFFIC = ['plaintext', 'unknown', 'rejected', 'failed', 'encrypted'] as const;
export type Traffic = (typeof TRAFFIC)[number];

export interface Claim extends Stretch {
  readonly service_id: string;
  /** The host whose record says so. */
  readonly peer_id: string;
  readonly traffic: Traffic;
  /** It concerns only some networks, protocols or connections. */
  readonly is_partial: boolean;
  /** The state of the service, packets that a host has counted, or a network that the routes do not cover. */
  readonly basis: 'state' | 'count' | 'routes';
  /** A code; empty for encrypted traffic. */
  readonly cause: string;
  readonly text: string;
  /** Of unknown traffic: the other events of the record show a bypass. */
  readonly hidesBypass?: true;
  /** Of counted plaintext. `since` is the start of the count, and `isPartial` says that its end is not on record. */
  readonly count?: { readonly packets: number; readonly since: string; readonly isPartial: boolean };
  /** The networks that have lost their route, and the time of that change. */
  readonly lost?: { readonly networks: readonly string[]; readonly ms: number };
}

/** A change reaches its entry within this time, and so does the entry's last event the holder of its copy. No record is missing then. */
export const MIN_LACKING_MS = 1_000;

const KINDS = { direct: 'plaintext', refused: 'rejected', failed: 'failed', unknown: 'unknown' } as const;

export function claimOf(peer_id: string, period: AuditedPeriod, end: number): Claim {
  const { service_id, traffic, protocols, tcp_only, counted, cause, destinations, hidesBypass } = period;
  const basis = counted ? 'count' : cause === 'no_route' || cause === 'local_network' ? 'routes' : 'state';
  return {
    ...{
      service_id,
      peer_id,
      cause,
      basis,
      traffic: KINDS[traffic],
      text: `${fateText(period)}: ${causeText(period)}`,
    },
    ...{ from: Date.parse(period.from), until: Math.min(end, period.until ? Date.parse(period.until) : end) },
    is_partial: protocols !== 'all' || tcp_only === true || basis !== 'state',
    ...(hidesBypass && { hidesBypass }),
    ...(counted &&
      traffic === 'direct' && {
        count: {
          packets: counted.count,
          since: period.from,
          isPartial: period.detail?.startsWith('at least') === true,
        },
      }),
    ...(destinations && { lost: { networks: destinations, ms: Date.parse(period.from) } }),
  };
}

/** The order in which claims hide each other. The lowest rank counts. */
type Ranking = (claim: Claim) => number;

const byTraffic: Ranking = ({ traffic, is_partial }) => 2 * TRAFFIC.indexOf(traffic) + Number(is_partial);

/** A fault of the whole service comes first, then that of a protocol, and then the packets that a host has counted. */
const byExtent: Ranking = ({ traffic, is_partial, basis }) =>
  TRAFFIC.indexOf(traffic) +
  TRAFFIC.length * (traffic === 'encrypted' ? 3 : !is_partial ? 0 : basis === 'count' ? 2 : 1);

const byEvidence: Ranking = ({ basis, is_partial }) => (basis === 'count' ? 0 : 1 + Number(is_partial));

/** Of equal claims, the first one counts. */
const best = (claims: readonly Claim[], rankOf: Ranking): Claim | undefined =>
  claims.reduce((found, one) => (found && rankOf(found) <= rankOf(one) ? found : one), claims[0]);

/** @param choose gets the claims of one time, oldest first */
function partition(
  within: Stretch,
  claims: readonly Claim[],
  choose: (open: readonly Claim[]) => Claim | undefined,
): Claim[] {
  const waiting = claims
    .filter(({ from, until }) => from < until && from < within.until && until > within.from)
    .sort((a, b) => a.from - b.from);
  const parts: { readonly claim: Claim | undefined; readonly from: number; until: number }[] = [];
  let open: Claim[] = [];
  for (let [now, next] = [within.from, 0]; now < within.until;) {
    for (let one = waiting[next]; one !== undefined && one.from <= now; one = waiting[++next]) open.push(one);
    open = open.filter(({ until }) => until > now);
    const claim = choose(open);
    const until = open.reduce(
      (first, one) => Math.min(first, one.until),
      Math.min(within.until, waiting[next]?.from ?? within.until),
    );
    const last = parts.at(-1);
    const isSame =
      last?.claim === claim || (last?.claim?.traffic === 'encrypted' && claim?.traffic === 'encrypted');
    if (last !== undefined && isSame) last.until = until;
    else parts.push({ claim, from: now, until });
    now = until;
  }
  return parts.flatMap(({ claim, from, until }) => (claim ? { ...claim, from, until } : []));
}

/** A service counts while it exists and its entry is a member. One term for each entry that it has had, in the order of time. */
function termsOf(roster: Roster, range: Stretch, claims: readonly Claim[]) {
  const members = new Map(roster.members.map((one) => [one.id, stretchOf(one)]));
  const byService = Map.groupBy(claims, ({ service_id }) => service_id);
  return roster.services.flatMap(({ id: service_id, plans, ...life }) => {
    const entries = plans.filter(({ entry }, at) => entry !== plans[at - 1]?.entry);
    const exits = new Set(plans.flatMap((plan) => plan.exits));
    return entries.map(({ entry, from }, at) => {
      const plan = stretchOf({ from, until: entries[at + 1]?.from ?? null });
      const within = overlapOf(range, stretchOf(life), plan, members.get(entry) ?? plan);
      // An exit only knows of the packets that it has counted.
      const own = (byService.get(service_id) ?? []).filter(
        ({ peer_id, traffic }) =>
          peer_id === entry || (exits.has(peer_id) && (traffic === 'plaintext' || traffic === 'failed')),
      );
      return { service_id, entry, within, own };
    });
  });
}

function statesOf(
  terms: ReturnType<typeof termsOf>,
  choose: (open: readonly Claim[]) => Claim | undefined,
): readonly Claim[] {
  return terms.flatMap(({ service_id, entry, within, own }) => {
    const lacking: Claim = {
      ...{ ...within, service_id, peer_id: entry, traffic: 'unknown', is_partial: false, basis: 'state' },
      ...{ cause: 'no_record', text: 'unknown: the entry has no record of the service in this period' },
    };
    return partition(within, own, (open) => choose(open) ?? lacking).filter(
      ({ cause, from, until }) => cause !== lacking.cause || until - from >= MIN_LACKING_MS,
    );
  });
}

/** The state of each service's own traffic. A network that has no route is no part of that traffic. */
export function serviceTimes(roster: Roster, range: Stretch, claims: readonly Claim[]): readonly Claim[] {
  const own = claims.filter(({ basis, cause }) => basis !== 'routes' && cause !== 'bypassed');
  return statesOf(termsOf(roster, range, own), (open) =>
    // A count says nothing about the rest of the traffic.
    open.some(({ basis }) => basis === 'state') ? best(open, byExtent) : undefined,
  );
}

/** The same by the rules of 1.10, with which its bundles still verify: the gravest claim counts, even if it is partial. */
export const releasedTimes = (roster: Roster, range: Stretch, claims: readonly Claim[]): readonly Claim[] =>
  statesOf(termsOf(roster, range, claims), (open) => best(open, byTraffic));

export const evidenceOf = ({ basis }: Claim) => (basis === 'count' ? 'counted' : 'possible');

/**
 * The claims of plaintext, clipped to the times in which they count, the oldest first. A network without a route stays readable
 * after its service was deleted, or got another entry.
 */
export function plaintextClaims(roster: Roster, range: Stretch, claims: readonly Claim[]): readonly Claim[] {
  const members = new Map(roster.members.map((one) => [one.id, stretchOf(one)]));
  const plaintext = claims.flatMap((one): Claim | readonly [] => {
    if (one.hidesBypass) return { ...one, traffic: 'plaintext', text: `${one.text}, during a bypass` };
    return one.traffic === 'plaintext' ? one : [];
  });
  const losses = plaintext.filter(({ cause }) => cause === 'no_route');
  const others = plaintext.filter(({ cause }) => cause !== 'no_route');
  return [
    ...termsOf(roster, range, others).flatMap(({ within, own }) => own.map((one) => ({ one, within }))),
    ...losses.map((one) => ({ one, within: overlapOf(range, members.get(one.peer_id) ?? range) })),
  ]
    .sort((a, b) => a.one.from - b.one.from)
    .map(({ one, within }) => ({ ...one, ...overlapOf(one, within) }))
    .filter(({ from, until }) => from < until);
}

/**
 * The time in which any traffic of each service was readable, whatever the state of the rest. These periods do not overlap each other
 * either. The newest claim gives the cause, so a lasting one hides no other.
 * @param claims those of `plaintextClaims`
 */
export const plaintextTimes = (range: Stretch, claims: readonly Claim[]): readonly Claim[] =>
  [...Map.groupBy(claims, ({ service_id }) => service_id).values()].flatMap((own) =>
    partition(range, own, (open) => best(open.toReversed(), byEvidence)),
  );
