/**
 * This folder decides what happens to the traffic of a service, for the present and the past. Every command and answer prints that
 * verdict. The facts have two sources: the running agent (src/api/verdicts.ts) and a host's log (../history/carriage.ts).
 */
import type { Gap } from '../../events/time/gaps.ts';
import type { Fault } from '../../src/vocabulary/verdict.ts';
import { exitsOf, namedExits } from '../desired/relevant.ts';
import type { ServiceView, Views } from '../views.ts';

/** The failover's choice for TCP or for the tunnel. */
export interface PlaneFacts {
  readonly exit: string;
  /** The faults of the preferred exits, if `exit` is a fallback. */
  readonly skipped?: string | undefined;
  /** Set if no exit works. */
  readonly outage?:
    | {
        readonly reason: string | null;
        readonly since: string | null;
        /** An exit replies, but only over a standby uplink that the service avoids. */
        readonly isStandbyOnly?: boolean;
      }
    | undefined;
}

/** One host's knowledge of one service at one moment. An absent fact does not hold. */
export interface ServiceFacts {
  readonly on_failure: 'direct' | 'reject';
  /** The guard refuses the traffic that the service does not carry. */
  readonly isGuarded: boolean;
  /** The log says nothing reliable about the moment. */
  readonly gap?: Gap['cause'] | undefined;
  /** The reason, while the agent is stopped. */
  readonly stopped?: string | undefined;
  readonly isGuardLifted?: boolean;
  /** The agent runs, and has not applied its rules yet. */
  readonly isStarting?: boolean;
  readonly isClone?: boolean;
  readonly isSuspended?: boolean;
  /** The entry has left or was removed. It then keeps no guard. */
  readonly hasDeparted?: boolean;
  /** The entry or all exits are no members. `detail` names the exits. */
  readonly absence?:
    | { readonly cause: 'entry_removed' | 'exit_removed'; readonly detail: string | null }
    | undefined;
  /** By reconciler: why its last pass failed for this service. */
  readonly failures?: Readonly<Record<string, string | undefined>>;
  readonly pending?: string | undefined;
  /** Only the entry has them. */
  readonly planes?: { readonly tcp: PlaneFacts; readonly tunnel: PlaneFacts } | undefined;
  /** The tunnel answers, although TCP has no exit. */
  readonly tunnelOutlastsTcp?: boolean | undefined;
  /** Traffic that the host counted on another way. */
  readonly counted?: readonly Fault[] | undefined;
  /** The parts of its routes that the entry's attached networks take. */
  readonly local?: readonly Fault[] | undefined;
}

/** The facts that the members of the cluster decide. */
export function membershipFacts(
  views: Pick<Views, 'peers'>,
  service: ServiceView,
): Pick<ServiceFacts, 'hasDeparted' | 'absence'> {
  const entry = views.peers.get(service.source_peer_id);
  if (entry?.membership !== 'member')
    return {
      hasDeparted: (entry?.departures.length ?? 0) > 0,
      absence: { cause: 'entry_removed', detail: null },
    };
  if (exitsOf(views, service).length > 0) return {};
  const names = namedExits(service).map((exit) => views.peers.get(exit)?.name ?? exit);
  return { absence: { cause: 'exit_removed', detail: names.join(', ') } };
}

export const rejectingServices = (views: Pick<Views, 'services'>): ReadonlySet<string> =>
  new Set(views.services.list().flatMap(({ id, on_failure }) => (on_failure === 'reject' ? id : [])));

type Status = Readonly<Record<string, { readonly state: string; readonly reason: string | null }>>;

/** The facts in the `status` of a service. */
export function reconcilerFacts(status: Status): Pick<ServiceFacts, 'failures' | 'pending'> {
  const all = Object.entries(status);
  const [name, { reason = null } = {}] = all.find(([, { state }]) => state === 'pending') ?? [];
  return {
    failures: Object.fromEntries(
      all.flatMap(([one, { state, reason: why }]) =>
        state === 'failed' ? [[one, why ?? 'no reason given']] : [],
      ),
    ),
    pending: name && `${name} pending${reason ? `: ${reason}` : ''}`,
  };
}

/** `skipped`: the preferred exits, each with its fault. */
export const planeFacts = (
  exit: string,
  skipped: readonly { readonly reason: string }[] | undefined,
  outage: PlaneFacts['outage'] | null,
): PlaneFacts => ({
  exit,
  skipped: [...new Set(skipped?.map(({ reason }) => reason))].join('; ') || undefined,
  outage: outage ?? undefined,
});
