/** A period in which the traffic of a service was not carried, and the words for it. */

import { OUTCOMES } from '../deviation.ts';
import { isDrift, type Measure, measureText } from '../text/deviation-text.ts';
import { printable } from '../text/printable.ts';
import { utcText } from './moment.ts';

export const CAUSES = {
  exit_down: 'exit down',
  tunnel_blocked: 'tunnel blocked',
  standby_only: 'only a standby uplink works',
  exit_removed: 'no exit is a member',
  entry_removed: 'the entry is not a member',
  license_suspended: 'license suspended',
  host_is_clone: 'this host is a clone',
  agent_stopped: 'agent stopped',
  agent_starting: 'agent started, rules not applied yet',
  agent_crashed: 'agent crashed',
  agent_paused: 'agent frozen, or machine paused',
  clock_stepped: 'the clock jumped, or the machine slept',
  guard_lifted: 'guard lifted',
  pass_failed: 'a reconciler failed',
  log_restored: 'log rewound, or restored from a backup or snapshot',
  log_stalled: 'the log could not be written',
  log_ended: 'the log ends',
  hub_silent: 'the hub did not respond',
  no_route: 'no route covered the network',
  local_network: 'a local network took part of a route',
  unencrypted: 'packets left unencrypted',
  dropped: 'the host dropped packets',
  failed: 'connections did not open, or were reset',
  lingering: 'older direct connections continued',
  exempt: 'some connections are exempt from capture',
  far_side: 'the remote site opened connections',
  bypassed: 'the service was bypassed',
} as const;
export type Cause = keyof typeof CAUSES;

export const FATES = {
  direct: 'bypassed and NOT encrypted',
  refused: 'rejected',
  failed: 'failed',
  unknown: 'unknown',
} as const;

/** The fate of the traffic that a service does not carry. */
export interface Lapse {
  /** `direct` traffic is not encrypted. */
  readonly traffic: keyof typeof FATES;
  /** `non_tcp`: TCP was still carried. */
  readonly protocols: 'all' | 'non_tcp';
  /** The tunnel still carried the other protocols. `protocols` then says `all`, because older members refuse a new value. */
  readonly tcp_only?: true;
  readonly cause: Cause;
  /** The recorded reason, or the names of the peers concerned. */
  readonly detail: string | null;
  /** The service's setting at that time. */
  readonly on_failure: 'direct' | 'reject';
  /** Set if the host counted this traffic. The rest of the service's traffic may have been carried. */
  readonly counted?: Measure;
  /** Set if a hub carries the traffic on with a service of its own, and that service has the fault. */
  readonly hub?: {
    readonly name: string;
    readonly service: string;
    /** From 1.11 on. A deleted service keeps its name, which another one may have taken. */
    readonly service_id?: string;
    /** False: the fault concerns only a part of the traffic. */
    readonly is_whole: boolean;
  };
}

export interface Period extends Lapse {
  readonly service_id: string;
  /** By the clock of the host that recorded it. */
  readonly from: string;
  /** Null while the period lasts. */
  readonly until: string | null;
}

export const countedLapse = (counted: Measure, on_failure: Lapse['on_failure'], more = ''): Lapse => ({
  traffic: counted.outcome === 'dropped' || counted.outcome === 'failed' ? 'failed' : 'direct',
  protocols: 'all',
  cause: counted.outcome,
  detail: `${more}${measureText(counted)}`,
  on_failure,
  counted,
});

export const countedFault = (
  { side, outcome, count, sample, suspect }: Measure,
  on_failure: Lapse['on_failure'],
  since: string,
) => ({ ...countedLapse({ side, outcome, count, sample, suspect }, on_failure), since });

/** An attached network of the entry has taken a part of a route. */
export const localLapse = (taken: {
  readonly cidr: string;
  readonly interface: string;
  readonly on_failure: Lapse['on_failure'];
}): Lapse => ({
  traffic: 'direct',
  protocols: 'all',
  cause: 'local_network',
  detail: `${taken.cidr} on ${taken.interface}`,
  on_failure: taken.on_failure,
});

/** Some or all new connections of the service's clients are still carried. */
export const isPartial = ({ counted, hub, cause }: Lapse): boolean =>
  hub?.is_whole === false || cause === 'local_network' || (counted !== undefined && !isDrift(counted));

/** A fault of the tunnel ranks behind drift. A fault at a hub ranks before `failed`, which it may cause. */
function rank({ counted, protocols, hub, cause }: Lapse): number {
  const failed = OUTCOMES.indexOf('failed');
  if (counted) return Math.max(OUTCOMES.indexOf(counted.outcome), hub ? failed + 0.75 : 0);
  if (cause === 'local_network') return failed + 0.25;
  if (protocols === 'non_tcp' || cause === 'hub_silent') return failed + 0.5;
  return hub ? failed - 0.5 : -1;
}

/** Sorts the lapses of one moment: the one that says most comes first. */
export const bySeverity = (a: Lapse, b: Lapse): number => rank(a) - rank(b);

export const gravest = <One extends Lapse>(lapses: readonly One[]): One | undefined =>
  lapses.toSorted(bySeverity)[0];

/** A crash removes the agent's rules and leaves the guard, but no agent saw the host afterwards. */
const AFTER_A_CRASH = { direct: ', probably NOT encrypted', reject: ', probably rejected' } as const;

/** `non-TCP traffic rejected`. */
export function fateText(lapse: Lapse): string {
  const { traffic, protocols, tcp_only, cause, on_failure, hub } = lapse;
  return printable(
    `${protocols === 'non_tcp' ? 'non-TCP traffic ' : tcp_only ? 'TCP ' : ''}${isPartial(lapse) ? 'partly ' : ''}${FATES[traffic] ?? traffic}` +
      (hub
        ? ` at the hub ${hub.name} (service ${hub.service})`
        : cause === 'agent_crashed'
          ? AFTER_A_CRASH[on_failure]
          : ''),
  );
}

/** `exit down (TCP port 61000 of 192.0.2.2 cannot be reached)`. */
export const causeText = ({ cause, detail }: Pick<Lapse, 'cause' | 'detail'>): string =>
  printable(`${CAUSES[cause] ?? cause}${detail === null ? '' : ` (${detail})`}`);

/** `bypassed and NOT encrypted: exit down (TCP port 61000 of 192.0.2.2 cannot be reached)`. */
export const lapseText = (lapse: Lapse, since: string | null = null): string =>
  `${fateText(lapse)}${since === null ? '' : ` since ${utcText(since)}`}: ${causeText(lapse)}`;

/** `0.4 s`, `36 s`, `2 min 5 s`, `3 h 10 min`, `2 d 4 h`. */
export function lengthText(ms: number): string {
  if (ms < 9_950) return `${Math.max(0.1, ms / 1_000).toFixed(1)} s`;
  const s = Math.round(ms / 1_000);
  if (s < 60) return `${s} s`;
  if (s < 3_600) return `${Math.floor(s / 60)} min ${s % 60} s`;
  if (s < 86_400) return `${Math.floor(s / 3_600)} h ${Math.floor(s / 60) % 60} min`;
  return `${Math.floor(s / 86_400)} d ${Math.floor(s / 3_600) % 24} h`;
}
