/** The answers of the API are sums over these sources. */
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { ClientsKept, Period } from '../contract.ts';
import { type Dated, hasPayload } from '../interval.ts';
import type { Recent } from '../recent.ts';
import { clientsSince } from '../retention.ts';
import type { Store } from '../store.ts';

export interface Sources {
  readonly store: Store;
  readonly recent: Recent;
  /** The end of the measured time. */
  readonly present: number;
  readonly clientDays: number;
}

/** The whole intervals that an answer covers. */
export const periodOf = ({ store, present }: Sources, { since, until }: Period): Period =>
  store.widen({ since, until: Math.min(until, present + 1) });

/** The future is no gap, so the period ends at the present. */
export function coverageOf({ present }: Sources, { since, until }: Period, measuredMs: number) {
  const end = Math.max(since, Math.min(until, present));
  return { since: isoTime(since), until: isoTime(end), measured_ms: Math.min(measuredMs, end - since) };
}

export const clientAccess = (clientDays: number, isAllowed: boolean): ClientsKept =>
  !isAllowed ? 'not_allowed' : clientDays === 0 ? 'off' : 'kept';

/** Finds out whether the intervals of a period still have their clients. */
export function watchClients({ present, clientDays }: Sources, { until }: Period, isAllowed: boolean) {
  const access = clientAccess(clientDays, isAllowed);
  const found = { kept: false, expired: until <= clientsSince(present, clientDays) };
  return {
    areWanted: access === 'kept',
    see(interval: Dated): void {
      if (access === 'kept' && hasPayload(interval)) found[interval.clients ? 'kept' : 'expired'] = true;
    },
    state: (): ClientsKept =>
      access !== 'kept' || !found.expired ? access : found.kept ? 'partly_expired' : 'expired',
  };
}
