/** Announces the addresses of this host's uplinks, so that peers can dial each of them. */

import type { AnyNewEvent } from '../../events/envelope.ts';
import type { PeerView } from '../../projections/views.ts';
import type { UplinkState } from '../reconcilers/uplinks/contract.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { isMember } from './peers.ts';
import { decideAnnounceUplinks } from './uplinks.ts';

/** The addresses of both families, and those of several uplinks, come within this time. */
const SETTLE_MS = 250;
/** The pause after an announcement doubles up to the longest. It is the first again after a quiet time of that length. */
const FIRST_PAUSE_MS = 1_000;
const LONGEST_PAUSE_MS = 600_000;

export interface UplinkAnnouncementDeps {
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly self: () => PeerView | undefined;
  readonly uplinks: () => readonly UplinkState[];
  /** False if this host may not append now. */
  readonly append: (events: readonly AnyNewEvent[]) => boolean;
}

export function createUplinkAnnouncement({ clock, self, uplinks, append }: UplinkAnnouncementDeps) {
  let pauseMs = 0;
  let announcedAt = Number.NEGATIVE_INFINITY;
  let cancel: (() => void) | undefined;
  let stopped = false;

  /** An uplink without an address keeps its last ones, so a flapping line writes no event. */
  function news(): readonly AnyNewEvent[] {
    const peer = self();
    if (peer === undefined || !isMember(peer) || uplinks().length === 0) return [];
    const present = uplinks().filter(({ addresses }) => addresses.length > 0);
    return decideAnnounceUplinks(peer, {
      ...peer.uplink_addresses,
      ...Object.fromEntries(present.map(({ name, addresses }) => [name, addresses])),
    }).events;
  }

  function announce(): void {
    cancel = undefined;
    const events = news();
    if (events.length === 0) return;
    if (!append(events)) {
      cancel = clock.after(FIRST_PAUSE_MS, announce);
      return;
    }
    const wasQuiet = clock.monotonic() - announcedAt > pauseMs + LONGEST_PAUSE_MS;
    pauseMs = wasQuiet ? FIRST_PAUSE_MS : Math.min(LONGEST_PAUSE_MS, 2 * pauseMs);
    announcedAt = clock.monotonic();
  }

  return {
    /** The uplinks or the record of this host may have changed. */
    review(): void {
      if (stopped || cancel !== undefined || news().length === 0) return;
      cancel = clock.after(Math.max(SETTLE_MS, announcedAt + pauseMs - clock.monotonic()), announce);
    },
    stop(): void {
      stopped = true;
      cancel?.();
    },
  };
}
