/** Reads the answers of older agents. Those up to 1.7 send no verdict, and those up to 1.10 only the name of a condition's subject. */
import type { About } from '../../src/vocabulary/about.ts';
import { readStopReason } from '../../src/vocabulary/reasons/older.ts';
import type { Measure } from '../../src/vocabulary/text/deviation-text.ts';
import { countedFault } from '../../src/vocabulary/time/period.ts';
import type { Verdict } from '../../src/vocabulary/verdict.ts';
import { planeFacts, reconcilerFacts } from './facts.ts';
import type { RosterIndex } from './roster.ts';
import type { Account } from './story.ts';
import { verdictOn } from './verdict.ts';

type Outage = { readonly since: string; readonly reason: string };
type Plane = {
  readonly peer_id?: string;
  readonly skipped?: readonly Outage[];
  readonly unreachable?: Outage;
};

/** The fields of a service that bear on its traffic. */
export type AnsweredService = { readonly verdict: Verdict } | OlderService;

interface OlderService {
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
  const { on_failure, status, carried_by: tcp, tunnel, target_peer_id, ...older } = service as OlderService;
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
          tcp: planeFacts(tcp?.peer_id ?? target_peer_id, tcp?.skipped, older.unreachable),
          tunnel: planeFacts(tunnel?.peer_id ?? target_peer_id, tunnel?.skipped, tunnel?.unreachable),
        }
      : undefined,
    counted: older.deviations?.map((one) => countedFault(one, on_failure, one.since)),
  });
}

/** The code tells the kind. An uplink is `DEVICE` on its own host, and `DEVICE of peer NAME` on others. */
export function olderAbout(
  { code, subject, since }: Account['conditions'][number],
  host: string,
  roster: RosterIndex,
): About | null {
  const [, uplink, owner] =
    (code.startsWith('uplink-') && /^(\S+)(?: of peer (.+))?$/s.exec(subject ?? '')) || [];
  const kind = /^(service|traffic|tunnel|site)-/.test(code) ? 'service' : 'peer';
  const name = (uplink ? owner : subject) ?? '';
  const id = roster.idOf(kind, name, { from: since ?? null }) ?? (uplink && (owner ?? host));
  return id ? { kind, id, name, ...(uplink && { uplink }) } : null;
}
