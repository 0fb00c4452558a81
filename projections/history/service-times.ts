/**
 * Divides the life of each service into periods without overlaps, so that their lengths add up. Time counts as encrypted only where
 * the entry's own record shows the service as carried, and no record of one of its ends says otherwise. Pure.
 */
import { groupBy } from '../../events/group-by.ts';
import { causeText, fateText, type Period } from '../../events/time/period.ts';
import type { Roster } from '../verdict/roster.ts';

/** The gravest first: it counts where two of them overlap. */
const TRAFFIC = ['plaintext', 'unknown', 'rejected', 'encrypted'] as const;
export type Traffic = (typeof TRAFFIC)[number];

/** Milliseconds since the epoch; `until` is not part of it. */
export interface Stretch {
  readonly from: number;
  readonly until: number;
}

export interface Claim extends Stretch {
  readonly service_id: string;
  /** The host whose record says so. */
  readonly peer_id: string;
  readonly traffic: Traffic;
  /** It concerns only some networks, protocols or connections. */
  readonly is_partial: boolean;
  /** A code; empty for encrypted traffic. */
  readonly cause: string;
  readonly text: string;
}

/** A change reaches its entry within this time, and so does the entry's last event the holder of its copy. No record is missing then. */
export const MIN_LACKING_MS = 1_000;

const KINDS = { direct: 'plaintext', refused: 'rejected', unknown: 'unknown' } as const;

/** Undefined for failed connections: they were neither readable nor rejected by Arctic. */
export function claimOf(peer_id: string, period: Period, end: number): Claim | undefined {
  const { service_id, traffic, protocols, tcp_only, counted, cause } = period;
  if (traffic === 'failed') return undefined;
  return {
    ...{
      service_id,
      peer_id,
      cause,
      traffic: KINDS[traffic],
      text: `${fateText(period)}: ${causeText(period)}`,
    },
    ...{ from: Date.parse(period.from), until: Math.min(end, period.until ? Date.parse(period.until) : end) },
    is_partial:
      protocols !== 'all' ||
      tcp_only === true ||
      counted !== undefined ||
      cause === 'no_route' ||
      cause === 'local_network',
  };
}

export const stretchOf = (span: {
  readonly from: string | null;
  readonly until?: string | null;
}): Stretch => ({
  from: span.from ? Date.parse(span.from) : 0,
  until: span.until ? Date.parse(span.until) : Number.POSITIVE_INFINITY,
});

export const overlapOf = (...all: readonly Stretch[]): Stretch => ({
  from: Math.max(...all.map(({ from }) => from)),
  until: Math.min(...all.map(({ until }) => until)),
});

const rankOf = ({ traffic, is_partial }: Claim): number => 2 * TRAFFIC.indexOf(traffic) + Number(is_partial);

/** The gravest claim at each time of a stretch, and `otherwise` where there is none. */
function partition(within: Stretch, claims: readonly Claim[], otherwise: Claim): Claim[] {
  const waiting = claims
    .filter(({ from, until }) => from < until && from < within.until && until > within.from)
    .sort((a, b) => a.from - b.from);
  const parts: { readonly claim: Claim; readonly from: number; until: number }[] = [];
  let open: Claim[] = [];
  for (let [now, next] = [within.from, 0]; now < within.until; ) {
    for (let one = waiting[next]; one !== undefined && one.from <= now; one = waiting[++next]) open.push(one);
    open = open.filter(({ until }) => until > now);
    const claim = open.reduce((best, one) => (rankOf(one) < rankOf(best) ? one : best), open[0] ?? otherwise);
    const until = Math.min(within.until, waiting[next]?.from ?? within.until, claim.until);
    const last = parts.at(-1);
    const isSame =
      last?.claim === claim || (last?.claim.traffic === 'encrypted' && claim.traffic === 'encrypted');
    if (last !== undefined && isSame) last.until = until;
    else parts.push({ claim, from: now, until });
    now = until;
  }
  return parts
    .filter(({ claim, from, until }) => claim !== otherwise || until - from >= MIN_LACKING_MS)
    .map(({ claim, from, until }) => ({ ...claim, from, until }));
}

/** A service counts while it exists and its entry is a member. The periods of one service are in the order of time. */
export function serviceTimes(roster: Roster, range: Stretch, claims: readonly Claim[]): readonly Claim[] {
  const members = new Map(roster.members.map((one) => [one.id, stretchOf(one)]));
  const byService = groupBy(claims, ({ service_id }) => service_id);
  return roster.services.flatMap(({ id: service_id, plans, ...life }) => {
    const entries = plans.filter(({ entry }, at) => entry !== plans[at - 1]?.entry);
    const exits = new Set(plans.flatMap((plan) => plan.exits));
    return entries.flatMap(({ entry, from }, at) => {
      const plan = stretchOf({ from, until: entries[at + 1]?.from ?? null });
      const within = overlapOf(range, stretchOf(life), plan, members.get(entry) ?? plan);
      // An exit only knows of the plaintext that it has counted.
      const own = (byService.get(service_id) ?? []).filter(
        ({ peer_id, traffic }) => peer_id === entry || (exits.has(peer_id) && traffic === 'plaintext'),
      );
      return partition(within, own, {
        ...{ ...within, service_id, peer_id: entry, traffic: 'unknown', is_partial: false },
        ...{ cause: 'no_record', text: 'unknown: the entry has no record of the service in this period' },
      });
    });
  });
}
