/**
 * Decides which failed connections are a fault of the service. A closed port, a scan and one dead host among working ones are
 * the network's own answers. The relay reports only dials to destinations that have worked, and says when one answers again.
 */

import { errnoName } from '../../native/addon.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import type { Failures, LostDials, TproxyStats } from './contract.ts';
import type { RelayEvent } from './native-events.ts';

/** Dials in a row, and the time without an answer, before they count: a browser opens six connections to a dead host at once. */
const LEAST_DIALS = 3;
const LEAST_MS = 2_000;
/** Failures that lie further apart are separate. */
const FORGET_MS = 600_000;
/** The relay's count of resets grows for 100 ms after its last event. */
const SETTLE_MS = 500;

const REASONS: Readonly<Record<string, string>> = {
  ETIMEDOUT: "the exit's connection attempts time out",
  EHOSTUNREACH: 'the exit has no route to the destination',
  ENETUNREACH: "the exit has no route to the destination's network",
  EADDRNOTAVAIL: 'the exit has no free port or source address',
};

type Flow = Failures['flow'];

/** Dials that failed with no answer from any destination since. Times are monotonic. */
interface Streak {
  count: number;
  /** Of these, the number already handed out. Above 0 the streak is a fault. */
  taken: number;
  first: number;
  readonly noticed: number;
  last: number;
  flow: Flow;
  error: string;
  hasSeveralHosts: boolean;
  /** Bytes from the service's destinations at the previous look. */
  received?: number;
}

export interface FailureDeps {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly services: () => TproxyStats['services'];
}

export function createFailures({ clock, services }: FailureDeps) {
  const streaks = new Map<string, Streak>();
  /** Faults that have ended before their last dials were handed out. */
  const ended = new Map<string, Streak>();
  const resets = new Map<string, { first: number; last: number; flow: Flow; reason: string }>();
  const resetsTaken = new Map<string, number>();

  function countersOf(serviceId: string) {
    const { entry, exit } = services()[serviceId] ?? {};
    if (entry?.detail) return { side: 'entry', received: entry.bytesOut, ...entry.detail } as const;
    return exit?.detail && ({ side: 'exit', received: exit.bytesIn, ...exit.detail } as const);
  }

  function noteDial(event: Extract<RelayEvent, { kind: 'dial-failed' }>): void {
    const { service: serviceId, flow, inRow, waitedMs } = event;
    const now = clock.monotonic();
    const first = now - waitedMs;
    const error = errnoName(event.error);
    const streak = streaks.get(serviceId);
    if (streak === undefined || inRow === 1) {
      streaks.set(serviceId, {
        count: 1,
        taken: 0,
        first,
        noticed: now,
        last: now,
        flow,
        error,
        hasSeveralHosts: false,
      });
      return;
    }
    if (streak.taken === streak.count) streak.first = first;
    streak.hasSeveralHosts ||= streak.flow.destination !== flow.destination;
    Object.assign(streak, { count: streak.count + 1, last: now, flow, error });
  }

  function takeDials(serviceId: string, side: Failures['side'], streak: Streak, now: number): Failures {
    const { count, taken, first, last, flow, error } = streak;
    streak.taken = count;
    const reason = REASONS[error] ?? `a route or rule of the exit forbids the connection (${error})`;
    const ages = { firstAgoMs: now - first, lastAgoMs: now - last };
    const isUnanswered = streaks.get(serviceId) === streak;
    return { serviceId, side, count: count - taken, ...ages, flow, reason, isUnanswered };
  }

  function noteAnswer(serviceId: string): void {
    const streak = streaks.get(serviceId);
    if (streak !== undefined && streak.taken > 0 && streak.taken < streak.count) ended.set(serviceId, streak);
    streaks.delete(serviceId);
  }

  function* failedDials(now: number): Generator<Failures> {
    for (const [serviceId, streak] of ended) {
      const counters = countersOf(serviceId);
      if (counters !== undefined) yield takeDials(serviceId, counters.side, streak, now);
    }
    ended.clear();
    for (const [serviceId, streak] of streaks) {
      if (now - streak.last > FORGET_MS) streaks.delete(serviceId);
      const counters = streak.taken < streak.count ? countersOf(serviceId) : undefined;
      if (counters === undefined) continue;
      if (streak.taken === 0) {
        streak.received ??= counters.received;
        // Other connections still get data, so the exit reaches the network.
        if (!streak.hasSeveralHosts && counters.received > streak.received) streaks.delete(serviceId);
        if (!streaks.has(serviceId) || streak.count < LEAST_DIALS || now - streak.noticed < LEAST_MS)
          continue;
      }
      yield takeDials(serviceId, counters.side, streak, now);
    }
  }

  function* resetFlows(now: number): Generator<Failures> {
    for (const [serviceId, { first, last, flow, reason }] of resets) {
      if (now - last >= SETTLE_MS) resets.delete(serviceId);
      const counters = countersOf(serviceId);
      if (counters === undefined) continue;
      const taken = resetsTaken.get(serviceId) ?? 0;
      // The relay counts anew when a service returns to this host.
      const count = counters.broken < taken ? counters.broken : counters.broken - taken;
      resetsTaken.set(serviceId, counters.broken);
      const ages = { firstAgoMs: now - first, lastAgoMs: now - last };
      if (count > 0)
        yield {
          serviceId,
          side: counters.side,
          count,
          ...ages,
          flow,
          reason: `reset: ${reason}`,
          isUnanswered: false,
        };
    }
  }

  return {
    /** Takes an event of the relay, and ignores the kinds that are not about a failure. */
    note(event: RelayEvent): void {
      if (event.kind === 'found') noteAnswer(event.service);
      else if (event.kind === 'dial-failed') noteDial(event);
      else if (event.kind === 'broken') {
        const { service, flow, reason } = event;
        const last = clock.monotonic();
        resets.set(service, { first: resets.get(service)?.first ?? last, last, flow, reason });
      }
    },

    take(): readonly Failures[] {
      const now = clock.monotonic();
      return [...failedDials(now), ...resetFlows(now)];
    },

    forgetDials: (serviceId: string): void => void streaks.delete(serviceId),

    /** The dials of a service that are a fault and have had no answer since. */
    lostDials(
      serviceId: string,
      keepsSource = false,
    ): (LostDials & { readonly timedOut: boolean }) | undefined {
      const streak = streaks.get(serviceId);
      if (streak === undefined || streak.taken === 0) return undefined;
      const { count, flow, last, error } = streak;
      // The exit refuses a source with this error. It reports that itself, and also a route that forbids a dial.
      if (keepsSource && error === 'EACCES' && countersOf(serviceId)?.side === 'entry') return undefined;
      const destination = `${flow.destination} port ${flow.port}`;
      return { count, destination, agoMs: clock.monotonic() - last, timedOut: error === 'ETIMEDOUT' };
    },
  };
}
