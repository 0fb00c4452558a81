/** The input and the output of `storyOf` (merge.ts). Members and services go by name, as they do in recorded conditions. */
import type { Lapse } from '../../events/time/period.ts';
import type { ExitUse, HubPeriod } from './hubs.ts';
import type { Consequence, Evidence, Incident, Span } from './incidents.ts';

/** One member's knowledge of a time: the present, a past moment or a range. */
export interface Account {
  readonly host: string;
  readonly conditions: Evidence['conditions'];
  /** Those that the host recorded. They may include those of its hubs, in place of `hubs`. */
  readonly periods: Evidence['periods'];
  /** The times without a working agent. A host that is the entry of no service has no period for them. */
  readonly downtimes?: readonly (Span & { readonly cause: string })[] | undefined;
  /** The present only. `isAlive`: the peer refuses this host, or another member hears it. */
  readonly unreachable?: readonly {
    readonly name: string;
    readonly reason: string | null;
    readonly isAlive: boolean;
  }[];
  /** The reply of `GET /v1/hubs`. */
  readonly hubs?: { readonly uses: readonly ExitUse[]; readonly periods: readonly HubPeriod[] } | undefined;
}

export interface ServicePlan {
  readonly name: string;
  readonly entry: string;
  /** The target, then the fallback exits. */
  readonly exits: readonly string[];
  readonly on_failure?: Lapse['on_failure'] | undefined;
}

export interface ClusterEvidence {
  readonly members: readonly string[];
  readonly services: readonly ServicePlan[];
  readonly accounts: readonly Account[];
  /** The members that were asked and gave no account. */
  readonly missing: readonly { readonly host: string; readonly error: string }[];
}

export interface AffectedService {
  readonly name: string;
  /** The gravest fate. `fallback`: a fallback exit carries the traffic. */
  readonly traffic: Lapse['traffic'] | 'fallback';
  /** Only some connections or protocols have that fate. */
  readonly partial: boolean;
  /** The entry gave no account, so the fate follows from the service's settings. */
  readonly inferred: boolean;
}

/** `from` and `until` are those of the first cause. A consequence may last longer. */
export interface ClusterIncident extends Incident {
  /** The members at fault, or else those that report it. */
  readonly sites: readonly string[];
  /** `hq is down`, or `on hq`. `text` joins it with the detail. */
  readonly summary: string;
  readonly detail: string | null;
  readonly services: readonly AffectedService[];
  /** Every condition and period of the incident, each with the member that reports it. */
  readonly consequences: readonly (Consequence & { readonly host: string })[];
}

export interface Story {
  /** Oldest first. */
  readonly incidents: readonly ClusterIncident[];
  /** `explained`: an incident already says that the member is unreachable. */
  readonly missing: readonly (ClusterEvidence['missing'][number] & { readonly explained: boolean })[];
}
