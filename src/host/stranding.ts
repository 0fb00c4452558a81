/**
 * Decides when gossip leaves the declared uplinks. Another member can declare a dead one for this host, and the correction then
 * has to arrive over some other line. Time and observations are passed in.
 */

import { recurring } from '../scheduling/recurring.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { type Declared, MOST_UPLINKS, type Uplink, uplinksOf } from '../vocabulary/net/uplinks.ts';

const TICK_MS = 1_000;
/** Ticks without a member: one dial, so that a start or a single lost heartbeat changes nothing. */
const STRANDED_AFTER = 6;

export interface StrandingDeps {
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
  /** Whether this host reaches a member that can send it changes; true without any. */
  readonly isReached: () => boolean;
  /** Whether a connection uses one of the other ways. */
  readonly isInUse: () => boolean;
  readonly changed: (isStranded: boolean) => void;
}

export function watchStranding({ clock, isReached, isInUse, changed }: StrandingDeps) {
  let isStranded = false;
  let silentTicks = 0;
  return recurring(clock, TICK_MS, () => {
    silentTicks = isReached() ? 0 : silentTicks + 1;
    const next = isStranded ? silentTicks > 0 || isInUse() : silentTicks >= STRANDED_AFTER;
    if (next === isStranded) return;
    isStranded = next;
    changed(next);
  });
}

/** The uplinks of earlier declarations, newest first, under the numbers that the present one leaves free. `history`: oldest first. */
export function formerUplinks(declared: readonly Uplink[], history: readonly Declared[]): Uplink[] {
  const names = new Set(history.toReversed().flatMap((one) => uplinksOf(one).map(({ name }) => name)));
  for (const { name } of declared) names.delete(name);
  return uplinksOf({ standby_uplinks: [...names].slice(0, MOST_UPLINKS - declared.length) }).map((one) => ({
    ...one,
    number: one.number + declared.length,
  }));
}
