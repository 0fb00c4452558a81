/** The input and the output of `storyOf` (merge.ts). The input goes by ID, and the output adds the names. */
import type { About } from '../../src/vocabulary/about.ts';
import type { Lapse } from '../../src/vocabulary/time/period.ts';
import type { ExitUse, HubPeriod } from './hubs.ts';
import type { Roster } from './roster.ts';
import type { Span } from './spans.ts';

export type Severity = 'critical' | 'warning' | 'info';

export interface Consequence extends Span {
  /** The code of a condition, or the cause of a period. */
  readonly cause: string;
  readonly text: string;
}

export interface Incident extends Consequence {
  /** The worst of all its parts. */
  readonly severity: Severity;
  readonly consequences: readonly Consequence[];
}

/** Something that happened on one host and is no problem of its traffic. */
export interface Note {
  readonly kind: 'change' | 'drift' | 'repair';
  readonly time: string;
  readonly until: string | null;
  readonly type: string;
  readonly text: string;
  readonly details: readonly string[];
}

/** One member's knowledge of a time: the present, a past moment or a range. */
export interface Account {
  readonly peer_id: string;
  readonly conditions: readonly {
    readonly code: string;
    readonly severity: Severity;
    /** A name as it was at that time. */
    readonly subject: string | null;
    readonly text: string;
    readonly since?: string;
    readonly until?: string | null;
    readonly times?: number;
    /** Absent in the reply of an agent before 1.11. */
    readonly about?: About | null | undefined;
    /** Set if `since` and `until` are the times at which the subject was last heard, and heard again. The outage had begun by then. */
    readonly began_by?: string;
  }[];
  /** Those that the host recorded. They may include those of its hubs, in place of `hubs`. */
  readonly periods: readonly (Lapse &
    Span & { readonly service_id: string; readonly service: string; readonly label?: string })[];
  /** The times without a working agent, or without a record. A host that is the entry of no service has no period for them. */
  readonly downtimes?:
    | readonly (Span & { readonly cause: string; readonly is_host_reset?: true })[]
    | undefined;
  /** The account says nothing about any later time. */
  readonly ends_at?: string | undefined;
  /** The present only. `isAlive`: the peer refuses this host, or another member hears it. */
  readonly unreachable?: readonly {
    readonly id: string;
    readonly reason: string | null;
    readonly isAlive: boolean;
  }[];
  /** The reply of `GET /v1/hubs`. */
  readonly hubs?: { readonly uses: readonly ExitUse[]; readonly periods: readonly HubPeriod[] } | undefined;
  readonly notes?: readonly Note[] | undefined;
}

/** Only `evidenceOf` makes one. */
export interface Evidence {
  readonly roster: Roster;
  readonly accounts: readonly Account[];
  /** The members that were asked and gave no account, or one that ends early. */
  readonly missing: readonly { readonly peer_id: string; readonly error: string }[];
  /** The start of the range in question. The accounts may begin earlier, and incidents that were over by then are left out. */
  readonly since?: string;
}

export interface AffectedService {
  readonly id: string;
  readonly name: string;
  /** The gravest fate. `fallback`: a fallback exit carries the traffic. */
  readonly traffic: Lapse['traffic'] | 'fallback';
  /** Only some connections or protocols have that fate. */
  readonly partial: boolean;
  /** The entry gave no account, so the fate follows from the service's settings. */
  readonly inferred: boolean;
  readonly is_site_service?: true;
}

/** `from` and `until` are those of the first cause. A consequence may last longer. */
export interface ClusterIncident extends Incident {
  /** The members at fault, or else those that report it. */
  readonly sites: readonly string[];
  readonly site_ids: readonly string[];
  /** `hq is down`, or `on hq`. `text` joins it with the detail. */
  readonly summary: string;
  readonly detail: string | null;
  /** Of an outage of an idle site, which began between `from` and this time. */
  readonly began_by?: string;
  readonly services: readonly AffectedService[];
  /** Every condition and period of the incident, each with the member that reports it. */
  readonly consequences: readonly (Consequence & { readonly host: string })[];
}

export interface Story {
  /** Oldest first. */
  readonly incidents: readonly ClusterIncident[];
  /** The traffic that a change in the range has taken out of a service, and that no route has taken since. That was the operator's choice. */
  readonly unrouted: readonly ClusterIncident[];
  /** `explained`: an incident already says that the member is unreachable. */
  readonly missing: readonly (Evidence['missing'][number] & {
    readonly host: string;
    readonly explained: boolean;
  })[];
}
