/** Reads a snapshot of the host after each burst of the kernel's notices, and publishes it. */

import type { Kernel, KernelNotice, Route } from '../kernel/contract.ts';
import { createTimeShare } from '../scheduling/time-share.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { type HostSnapshot, readRoutes, readSnapshot } from './snapshot.ts';

export interface HostWatchDeps {
  readonly kernel: Pick<Kernel, 'rt' | 'watch'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly logger: { warn(fields: object, text: string): void };
}

/** The next read waits for it. If it fails, the read is repeated. */
type Listener = (snapshot: HostSnapshot) => void | Promise<void>;

export interface HostWatch {
  current(): HostSnapshot;
  /** The listener gets every snapshot, also an unchanged one: a route that snapshots omit may have changed. */
  subscribe(listener: Listener): () => void;
  /** For changes that the kernel does not report, such as the agent's own addresses. */
  refresh(): void;
}

/**
 * A read comes `settleMs` after a notice. Reads take at most `share` of the time, and rest for at most `maxRestMs`.
 * Hundreds of interfaces may come one by one, and a routing daemon changes routes all the time.
 */
const PACE = {
  urgent: { settleMs: 20, share: 1 / 10, maxRestMs: 5_000 },
  routine: { settleMs: 250, share: 1 / 50, maxRestMs: 30_000 },
} as const;
type Pace = keyof typeof PACE;
/** A DHCP client adds the default route within this time of the address, and that route makes the interface an uplink. */
const LEASE_MS = 5_000;
/** A list of routes that takes this long keeps the routine pace, also within an urgent read. */
const SLOW_ROUTES_MS = 100;
const RETRY_MS = 5_000;

export function createHostWatch({ kernel, clock, logger }: HostWatchDeps) {
  const listeners = new Set<Listener>();
  let snapshot: HostSnapshot = { links: [], addresses: [], routes: [], rules: [] };
  let unwatch: (() => void) | undefined;
  let timer: { readonly at: number; readonly cancel: () => void } | undefined;
  let turn = Promise.resolve();
  /** A read waits for its turn, and serves every notice until it begins. */
  let isQueued = false;
  const shareOf = (pace: Pace) => createTimeShare(PACE[pace].share, PACE[pace].maxRestMs);
  const shares = { urgent: shareOf('urgent'), routine: shareOf('routine'), slowRoutes: shareOf('routine') };
  /** The paces of the notices since the last read began. */
  let asked = new Set<Pace>();
  let addressedAt = Number.NEGATIVE_INFINITY;

  async function read(): Promise<void> {
    isQueued = false;
    const [at, paces] = [clock.monotonic(), asked];
    asked = new Set();
    let slowMs = 0;
    async function routes(): Promise<readonly Route[]> {
      const [listedAt, due] = [clock.monotonic(), shares.slowRoutes.restUntil()];
      if (listedAt < due) {
        readAt(due);
        return snapshot.routes;
      }
      const found = await readRoutes(kernel.rt);
      const tookMs = clock.monotonic() - listedAt;
      if (tookMs >= SLOW_ROUTES_MS) slowMs = tookMs;
      shares.slowRoutes.spend(listedAt, slowMs);
      return found;
    }
    snapshot = await readSnapshot(kernel.rt, routes);
    await Promise.all([...listeners].map(async (listener) => listener(snapshot)));
    // A slow list of routes has a rest of its own, and must not delay the news of an address.
    for (const pace of paces) shares[pace].spend(at, clock.monotonic() - at - slowMs);
  }

  function readAt(at: number): void {
    if (unwatch === undefined || (timer !== undefined && timer.at <= at)) return;
    timer?.cancel();
    const cancel = clock.after(Math.max(0, at - clock.monotonic()), () => {
      timer = undefined;
      if (isQueued) return;
      isQueued = true;
      turn = turn.then(read).catch((error: unknown) => {
        logger.warn({ err: error }, 'could not read the networks of this host');
        readAt(clock.monotonic() + RETRY_MS);
      });
    });
    timer = { at, cancel };
  }

  function readAfter(pace: Pace): void {
    asked.add(pace);
    readAt(Math.max(clock.monotonic() + PACE[pace].settleMs, shares[pace].restUntil()));
  }

  // IPv4 reports no routes that go with their link or address, so every read lists the routes.
  function onNotice({ subsystem, overrun }: KernelNotice): void {
    if (subsystem === 'address') addressedAt = clock.monotonic();
    if (overrun || subsystem === 'address' || subsystem === 'link') readAfter('urgent');
    else if (subsystem === 'route' || subsystem === 'rule')
      readAfter(clock.monotonic() - addressedAt < LEASE_MS ? 'urgent' : 'routine');
  }

  return {
    current: () => snapshot,
    subscribe(listener: Listener): () => void {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    refresh: (): void => readAfter('urgent'),
    start(): Promise<void> {
      unwatch = kernel.watch(onNotice);
      const first = read();
      turn = first.catch(() => undefined);
      return first;
    },
    stop(): Promise<void> {
      unwatch?.();
      unwatch = undefined;
      timer?.cancel();
      return turn;
    },
  };
}
