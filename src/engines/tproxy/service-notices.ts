/** Remembers the relay's latest notice of each kind about a service, and adds the notices to that service's counters. */
import type { Clock } from '../../../events/clock.ts';
import type { TproxyStats } from './contract.ts';

type ServiceStats = TproxyStats['services'][string];
type Dated<Fields> = Fields & { readonly at: number };

interface Notices {
  /** The last connection for which there was no room. */
  full?: Dated<{ limit: string }>;
  /** The last dial that timed out. */
  timeout?: Dated<{ destination: string }>;
  loop?: Dated<{ kind: string; destination: string }>;
  /** Set while the service's dials find no route. */
  lostDials?: Dated<{ count: number; destination: string }> | undefined;
  /** The first other host that connected through the service. */
  firstClient?: string;
}

export interface ServiceNotices {
  /** Takes an event of the relay, and ignores the kinds that are not about a service. */
  take(kind: string, subject: string, rest: readonly string[]): void;
  addTo(stats: ServiceStats, service: { serviceId: string; fullyTransparent: boolean }): ServiceStats;
}

export function createServiceNotices(clock: Clock): ServiceNotices {
  const services = new Map<string, Notices>();
  const note = (serviceId: string, notice: Notices): void =>
    void services.set(serviceId, { ...services.get(serviceId), ...notice });
  const aged = <Fields>({ at, ...fields }: Dated<Fields>) => ({ ...fields, agoMs: clock.monotonic() - at });

  return {
    take(kind, subject, [first = '', second = '', third = '']) {
      const at = clock.monotonic();
      if (kind === 'client') note(subject, { firstClient: first });
      else if (kind === 'full') note(first, { full: { limit: subject, at } });
      else if (kind === 'exit-full') note(subject, { full: { limit: 'the exit', at } });
      else if (kind === 'timeout') note(subject, { timeout: { destination: first, at } });
      else if (kind === 'looped') note(first, { loop: { kind: third, destination: second, at } });
      else if (kind === 'found') note(subject, { lostDials: undefined });
      else if (kind === 'no-route')
        note(subject, { lostDials: { count: Number(second), destination: first, at } });
    },
    addTo(stats, { serviceId, fullyTransparent }) {
      const { full, timeout, loop, lostDials, firstClient } = services.get(serviceId) ?? {};
      const { unanswered = 0, openMs = 0 } = stats.entry.detail ?? stats.exit.detail ?? {};
      const timeouts = timeout &&
        unanswered > 0 && {
          count: unanswered,
          ...aged(timeout),
          everConnected: openMs > 0,
          transparent: fullyTransparent,
        };
      return {
        ...stats,
        ...(timeouts && { timeouts }),
        ...(loop && { loop: aged(loop) }),
        ...(lostDials && { lostDials: aged(lostDials) }),
        ...(firstClient && { firstClient }),
        ...(full && { full: aged(full) }),
      };
    },
  };
}
