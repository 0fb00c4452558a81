/** The facts about the services that enter at one host, as a fold of its own log. Pure. */

import type { AnyEvent } from '../../events/envelope.ts';
import { readFailedServices } from '../../events/old-formats/reasons.ts';
import type { Claim } from '../../events/roles/claims.ts';
import type { Gap } from '../../events/time/gaps.ts';
import type { PeerId, ServiceId } from '../../src/vocabulary/brand.ts';
import { exitsOf, namedExits } from '../desired/relevant.ts';
import { Fold } from '../fold.ts';
import { membershipFacts, type PlaneFacts, rejectingServices, type ServiceFacts } from '../verdict/facts.ts';
import type { PeerView, ServiceView } from '../views.ts';

/** The failover's findings about one service. */
interface Faults {
  /** Set while no exit works. */
  readonly tcpOutage?: PlaneFacts['outage'];
  readonly tunnelOutage?: PlaneFacts['outage'];
  /** The tunnel has answered during the outage of TCP. */
  readonly tunnelOutlastsTcp?: boolean;
  /** The fallback exit in use. */
  readonly tcp?: PlaneFacts | undefined;
  readonly tunnel?: PlaneFacts | undefined;
}

interface Failure {
  readonly reason: string;
  /** Set if the pass failed only for these. */
  readonly services: ReadonlyMap<string, string> | undefined;
}

/** Half of the time between two reviews of the failover. */
const SAME_REVIEW_MS = 500;

export class Carriage {
  readonly #local: PeerId;
  readonly #views: Fold;
  #gap: Gap['cause'] | undefined;
  /** The reason, while the agent is stopped. */
  #stopped: string | undefined;
  #guardLifted = false;
  /** From a start to the firewall's next pass, the guard keeps the settings that the services had before. */
  #guardedBefore: ReadonlySet<string> | undefined;
  #suspended = false;
  /** The configuration has changed since the last `concernedBy`. */
  #hasChanged = false;
  /** The reconcilers that have completed a pass in this run of the agent. */
  readonly #applied = new Set<string>();
  /** By reconciler, if its last pass failed. */
  readonly #failed = new Map<string, Failure>();
  readonly #faults = new Map<
    string,
    { readonly faults: Faults; readonly times: Partial<Record<keyof Faults, number>> }
  >();
  readonly #bypassedTunnels = new Set<string>();
  readonly #knownRows = new WeakSet<PeerView | ServiceView>();

  constructor(local: PeerId, claims: readonly Claim[]) {
    this.#local = local;
    this.#views = new Fold(claims);
  }

  /** The next boundary ends the gap. */
  enterGap({ cause }: Gap): void {
    this.#gap = cause;
  }

  /** `ms`: when the event took effect. */
  apply(event: AnyEvent, ms: number): void {
    const { type, entity, data } = event;
    switch (type) {
      case 'agent.started':
        // A new run reports its faults again.
        for (const state of [this.#applied, this.#failed, this.#faults, this.#bypassedTunnels]) state.clear();
        this.#stopped = this.#gap = undefined;
        this.#guardedBefore ??= rejectingServices(this.#views);
        break;
      case 'agent.stopped':
        this.#stopped = data.reason;
        break;
      case 'log.stalled':
      case 'agent.paused':
      case 'clock.stepped':
        this.#gap = undefined;
        break;
      case 'guard.lifted':
        this.#guardLifted = true;
        break;
      case 'license.state_changed':
        this.#suspended = data.to === 'suspended';
        if (this.#suspended) this.#faults.clear();
        break;
      case 'reconcile.applied':
      case 'drift.repaired':
        this.#applied.add(data.reconciler);
        this.#failed.delete(data.reconciler);
        if (data.reconciler === 'firewall') [this.#guardLifted, this.#guardedBefore] = [false, undefined];
        break;
      case 'reconcile.failed':
        this.#failed.set(data.reconciler, { reason: data.reason, services: readFailedServices(data.reason) });
        // A pass that fails still applies the guard.
        if (data.reconciler === 'firewall') this.#guardedBefore = undefined;
        break;
      // An outage ends at the first exit, unless a switch comes with it. An outage of TCP is one of the tunnel too, until that answers.
      case 'service.unreachable':
      case 'service.standby_only':
        this.#note(entity, ms, {
          tcpOutage: { reason: data.reason, since: null, isStandbyOnly: type === 'service.standby_only' },
          tcp: undefined,
          tunnelOutage: undefined,
          tunnelOutlastsTcp: false,
        });
        break;
      case 'service.reachable':
        this.#note(entity, ms, { tcpOutage: undefined }, ['tcp', 'tunnelOutage']);
        break;
      case 'service.tunnel_down':
      case 'service.tunnel_standby_only':
        this.#note(entity, ms, {
          tunnelOutage: { reason: data.reason, since: null, isStandbyOnly: type !== 'service.tunnel_down' },
          tunnel: undefined,
          tunnelOutlastsTcp: false,
        });
        break;
      case 'service.tunnel_up':
        this.#note(entity, ms, { tunnelOutage: undefined, tunnelOutlastsTcp: true }, ['tunnel']);
        break;
      case 'service.exit_changed':
        this.#note(entity, ms, {
          [data.plane]: data.reason === null ? undefined : { exit: data.peer_id, skipped: data.reason },
        });
        break;
      case 'tunnel.passed_by':
        this.#bypassedTunnels.add(entity);
        break;
      case 'tunnel.resumed':
        this.#bypassedTunnels.delete(entity);
        break;
      default:
        if (this.#views.apply(event)) this.#hasChanged = true;
    }
  }

  /** `outdated` are dropped, unless the same review found them: the log has a review's damped events before its written ones. */
  #note(service: string, ms: number, found: Faults, outdated: readonly (keyof Faults)[] = []): void {
    const { faults = {}, times = {} } = this.#faults.get(service) ?? {};
    const dropped = outdated.filter((name) => ms - (times[name] ?? 0) > SAME_REVIEW_MS);
    this.#faults.set(service, {
      faults: { ...faults, ...Object.fromEntries(dropped.map((name) => [name, undefined])), ...found },
      times: { ...times, ...Object.fromEntries(Object.keys(found).map((name) => [name, ms])) },
    });
  }

  /** The failover drops the faults of a service that stops, and records no recovery. */
  #forgetStoppedServices(): void {
    for (const id of this.#faults.keys()) {
      const service = this.#entering(id);
      if (service === undefined || membershipFacts(this.#views, service).absence) this.#faults.delete(id);
    }
  }

  #entering(id: string): ServiceView | undefined {
    const service = this.#views.services.get(id as ServiceId);
    return service?.source_peer_id === this.#local ? service : undefined;
  }

  /**
   * Those of the services whose facts these last events may have changed. A hub has such an event and a service for each branch.
   * Call it before `factsOf`.
   */
  concernedBy(
    events: readonly Readonly<Record<'type' | 'entity', string>>[],
    services: ReadonlySet<string>,
  ): Iterable<string> {
    if (this.#hasChanged) this.#forgetStoppedServices();
    this.#hasChanged = false;
    const changed = new Set<string>(events.map(({ entity }) => entity));
    const others = events.filter(({ entity }) => !entity.startsWith('svc_'));
    if (others.length === 0) return changed.intersection(services);
    if (others.some(({ type, entity }) => !/^(peer|site|tunnel)\./.test(type) || entity === 'sites'))
      return services;
    for (const row of this.#views.peers.list()) if (this.#isNew(row)) changed.add(row.id);
    if (changed.has(this.#local)) return services;
    return [...services].filter((id) => {
      const service = this.#entering(id);
      // A change of the sites may have made or changed a connection.
      return (
        service === undefined ||
        this.#isNew(service) ||
        [id, ...namedExits(service)].some((one) => changed.has(one))
      );
    });
  }

  #isNew(row: PeerView | ServiceView): boolean {
    if (this.#knownRows.has(row)) return false;
    this.#knownRows.add(row);
    return true;
  }

  /** Undefined for a service that does not enter here. */
  factsOf(id: string): ServiceFacts | undefined {
    const service = this.#entering(id);
    if (service === undefined) return undefined;
    const { on_failure, requires_interface } = service;
    const exits: readonly string[] = exitsOf(this.#views, service);
    const faults = this.#faults.get(id)?.faults ?? {};
    /** A fallback may have become the first exit since, or none at all. */
    const inUse = (switched: PlaneFacts | undefined): PlaneFacts =>
      switched && exits.indexOf(switched.exit) > 0 ? switched : { exit: exits[0] ?? '' };
    const tunnel = inUse(faults.tunnel);
    // Agents before 1.6 record only the bypass of a whole tunnel.
    const bypass = this.#bypassedTunnels.has(tunnel.exit) ? { reason: null, since: null } : undefined;
    const failures: Record<string, string | undefined> = {};
    for (const [name, { reason, services }] of this.#failed)
      if (services !== undefined) failures[name] = services.get(id);
      else if (name !== 'network' || requires_interface) failures[name] = reason;
    return {
      on_failure,
      isGuarded: this.#guardedBefore?.has(id) ?? on_failure === 'reject',
      gap: this.#gap,
      stopped: this.#stopped,
      isGuardLifted: this.#guardLifted,
      isStarting:
        !this.#applied.has('firewall') || !(this.#applied.has('iptun') || this.#failed.has('iptun')),
      isSuspended: this.#suspended,
      ...membershipFacts(this.#views, service),
      failures,
      tunnelOutlastsTcp: faults.tunnelOutlastsTcp,
      planes: {
        tcp: { ...inUse(faults.tcp), outage: faults.tcpOutage },
        tunnel: { ...tunnel, outage: faults.tunnelOutage ?? bypass },
      },
    };
  }
}
