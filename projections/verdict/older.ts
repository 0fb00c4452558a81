/** The verdict in the answer of an agent of any version. Agents up to 1.7 send none, so it follows from their other fields. */
import { readStopReason } from '../../events/reasons/older.ts';
import type { Measure } from '../../events/text/deviation-text.ts';
import { countedFault } from '../../events/time/period.ts';
import type { Verdict } from '../../events/verdict.ts';
import { planeFacts, reconcilerFacts } from './facts.ts';
import { verdictOn } from './verdict.ts';

type Outage = { readonly since: string; readonly reason: string };
type Plane = {
  readonly peer_id?: string;
  readonly skipped?: readonly Outage[];
  readonly unreachable?: Outage;
};

/** The fields of a service that bear on its traffic. */
export interface AnsweredService {
  readonly verdict?: Verdict;
  readonly target_peer_id: string;
  readonly on_failure: 'direct' | 'reject';
  readonly status: Parameters<typeof reconcilerFacts>[0];
  readonly carried_by: Plane | null;
  readonly tunnel: Plane | null;
  readonly unreachable: Outage | null;
  readonly deviations?: readonly (Measure & { readonly since: string })[];
}

/**
 * @param isEntry the service enters at the host that answered
 * @param entry the name of the entry, which tells its absence from that of the exits
 */
export function verdictIn(service: AnsweredService, isEntry: boolean, entry?: string): Verdict {
  if (service.verdict !== undefined) return service.verdict;
  const { on_failure, status, carried_by: tcp, tunnel, target_peer_id } = service;
  const { state, reason } = status['firewall'] ?? {};
  const stop = state === 'pending' && reason ? readStopReason(reason) : undefined;
  const hasDeparted = stop?.peer !== undefined && stop.peer === entry;
  return verdictOn({
    on_failure,
    isGuarded: on_failure === 'reject',
    hasDeparted,
    isClone: isEntry && stop?.cause === 'host_is_clone',
    isSuspended: stop?.cause === 'license_suspended',
    absence: stop?.peer === undefined ? undefined : { cause: 'exit_removed', detail: stop.peer },
    ...(stop ? {} : reconcilerFacts(status)),
    planes: isEntry
      ? {
          tcp: planeFacts(tcp?.peer_id ?? target_peer_id, tcp?.skipped, service.unreachable),
          tunnel: planeFacts(tunnel?.peer_id ?? target_peer_id, tunnel?.skipped, tunnel?.unreachable),
        }
      : undefined,
    counted: service.deviations?.map((one) => countedFault(one, on_failure, one.since)),
  });
}
