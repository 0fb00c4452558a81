/** Remembers the relay's latest notice of each kind about a service, and adds the notices to that service's counters. */
import { BlockList } from 'node:net';
import type { Clock } from '../../vocabulary/clock.ts';
import type { TproxyService, TproxyStats } from './contract.ts';
import type { createFailures } from './failures.ts';
import type { RelayEvent } from './native-events.ts';

/** More timeouts of a service that has never connected are a scan, unless its destinations are tried again. */
const FIRST_TRIES = 3;

type ServiceStats = TproxyStats['services'][string];
type Dated<Fields> = Fields & { readonly at: number };

interface Notices {
  /** The last connection for which there was no room. */
  full?: Dated<{ limit: string | null }>;
  /** The last connection that took the tunnel for lack of room. */
  crowded?: { readonly at: number };
  /** The last dial that timed out. */
  timeout?: Dated<{ destination: string }>;
  loop?: Dated<{ kind: string; destination: string }>;
  /** The client of the last connection that this exit did not allow. */
  refused?: Dated<{ address: string }>;
  /** The first other host that connected through the service. */
  firstClient?: string;
}

export interface ServiceNotices {
  /** Takes an event of the relay, and ignores the kinds that are not about a service. */
  take(event: RelayEvent): void;
  addTo(
    stats: ServiceStats,
    service: Pick<TproxyService, 'serviceId' | 'fullyTransparent' | 'keptSources'>,
  ): ServiceStats;
}

function covers(networks: readonly string[], address: string): boolean {
  const familyOf = (ip: string) => (ip.includes(':') ? 'ipv6' : 'ipv4');
  const list = new BlockList();
  for (const [ip = '', length] of networks.map((cidr) => cidr.split('/')))
    list.addSubnet(ip, Number(length), familyOf(ip));
  return list.check(address, familyOf(address));
}

export function createServiceNotices(
  clock: Clock,
  lostDialsOf: ReturnType<typeof createFailures>['lostDials'],
  isExitFor: (peerId: string, serviceId: string) => boolean = () => false,
): ServiceNotices {
  const services = new Map<string, Notices>();
  const note = (serviceId: string, notice: Notices): void =>
    void services.set(serviceId, { ...services.get(serviceId), ...notice });
  const aged = <Fields>({ at, ...fields }: Dated<Fields>) => ({ ...fields, agoMs: clock.monotonic() - at });

  return {
    take(event) {
      const at = clock.monotonic();
      if (event.kind === 'client') note(event.service, { firstClient: event.address });
      else if (event.kind === 'full') note(event.service, { full: { limit: event.limit, at } });
      else if (event.kind === 'exit-full') note(event.service, { full: { limit: null, at } });
      else if (event.kind === 'crowded') note(event.service, { crowded: { at } });
      else if (event.kind === 'timeout')
        note(event.service, { timeout: { destination: event.destination, at } });
      // A peer may name any service.
      else if (event.kind === 'refused' && isExitFor(event.peer, event.service))
        note(event.service, { refused: { address: event.source, at } });
      else if (event.kind === 'looped')
        note(event.service, { loop: { kind: event.loop, destination: event.destination, at } });
    },
    addTo(stats, { serviceId, fullyTransparent, keptSources }) {
      const [notices, lost] = [services.get(serviceId), lostDialsOf(serviceId, keptSources !== undefined)];
      if (notices === undefined && lost === undefined) return stats;
      const { full, crowded, timeout, loop, refused, firstClient } = notices ?? {};
      const { unanswered = 0, openMs = 0 } = stats.entry.detail ?? stats.exit.detail ?? {};
      const isFirstTry = openMs === 0 && unanswered > 0 && (fullyTransparent || unanswered <= FIRST_TRIES);
      const timeouts = timeout &&
        (lost?.timedOut === true || isFirstTry) && {
          count: unanswered,
          ...aged(timeout),
          transparent: fullyTransparent,
          ...(keptSources && { keepsSource: true as const }),
        };
      const isForeign = refused && keptSources && !covers(keptSources, refused.address);
      return {
        ...stats,
        ...(timeouts && { timeouts }),
        ...(refused && isForeign && { foreignSource: aged(refused) }),
        ...(loop && { loop: aged(loop) }),
        ...(lost?.timedOut === false && { lostDials: lost }),
        ...(firstClient && { firstClient }),
        ...(full && { full: aged(full) }),
        ...(crowded && { crowded: aged(crowded) }),
      };
    },
  };
}
