/**
 * One path's share of the bytes that the tunnel may spend on a standby at rest. Pure. Each end counts what it sends itself, against
 * half of the share. The regular echoes need no credit, and leave a quarter of it for retries, greetings and probes of the size.
 */
import type { PathTotals } from './totals.ts';

/** Of the line, in IP bytes of both directions. A twentieth is kept back for the credit that a path begins with. */
const BYTES_A_DAY = 1_500_000 * 0.95;
const DAY_MS = 86_400_000;
/** The line has an exchange in this time, ms: an echo and an answer of each end, 352 bytes over IPv6. That is 1 MB a day. */
const EXCHANGE_MS = 30_000;
const MIN_PERIOD_MS = 100_000;
/** Credit for the quick retries after a death, bytes. */
const MAX_CREDIT = 8_000;

/** Between the echoes of a standby path, ms. Both ends compute the same. */
export const standbyPeriod = (sharers = 1): number => Math.max(MIN_PERIOD_MS, sharers * EXCHANGE_MS);

export class Budget {
  #credit = 0;
  #limit = 0;

  /** Probes that may wait can leave. */
  get spares(): boolean {
    return this.#credit >= 0;
  }

  /** Probes that follow a sign of the peer can leave. */
  get lends(): boolean {
    return this.#credit >= -this.#limit;
  }

  /** `headers`: the bytes of IP and UDP in front of a datagram. */
  charge(ms: number, sharers: number, before: PathTotals, after: PathTotals, headers: number): void {
    const daily = BYTES_A_DAY / 2 / sharers;
    const sent =
      after.sentWireBytes - before.sentWireBytes + headers * (after.sentDatagrams - before.sentDatagrams);
    this.#limit = Math.min(MAX_CREDIT, daily / 4);
    // The peer chooses the rate of its probes. The answers leave no debt beyond a day's share.
    this.#credit = Math.max(-daily, Math.min(this.#limit, this.#credit + (daily * ms) / DAY_MS - sent));
  }
}
