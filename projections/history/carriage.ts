/** Whether one host carries the traffic of the services that enter there, as a fold of its own log. Pure. */
import type { PeerId, ServiceId } from '../../events/brand.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import type { Claim } from '../../events/roles/claims.ts';
import type { Gap } from '../../events/time/gaps.ts';
import type { Cause, Lapse } from '../../events/time/period.ts';
import { exitsOf, namedExits } from '../desired/relevant.ts';
import { Fold } from '../fold.ts';
import type { ServiceView } from '../views.ts';

/** The failover's findings about one service. */
interface Faults {
  exit?: string | undefined;
  tunnel?: string | undefined;
  /** The exit of non-TCP traffic, after a switch. */
  tunnelExit?: string;
}

/** A pass that failed for some services only begins its reason with their ids. */
const concerns = (reconciler: string, reason: string, service: ServiceView): boolean =>
  reason.startsWith('svc_')
    ? reason.includes(service.id)
    : reconciler !== 'network' || service.requires_interface;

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
  /** The reconcilers that have completed a pass in this run of the agent. */
  readonly #applied = new Set<string>();
  /** By reconciler: the reason, if its last pass failed. */
  readonly #failed = new Map<string, string>();
  readonly #faults = new Map<string, Faults>();
  readonly #bypassedTunnels = new Set<string>();

  constructor(local: PeerId, claims: readonly Claim[]) {
    this.#local = local;
    this.#views = new Fold(claims);
  }

  /** The next boundary ends the gap. */
  enterGap({ cause }: Gap): void {
    this.#gap = cause;
  }

  apply(event: AnyEvent): void {
    const { type, entity, data } = event;
    switch (type) {
      case 'agent.started':
        // A new run reports its faults again.
        for (const state of [this.#applied, this.#failed, this.#faults, this.#bypassedTunnels]) state.clear();
        this.#stopped = this.#gap = undefined;
        this.#guardedBefore ??= new Set(
          this.#views.services.list().flatMap(({ id, on_failure }) => (on_failure === 'reject' ? id : [])),
        );
        break;
      case 'agent.stopped':
        this.#stopped = data.reason;
        break;
      case 'log.stalled':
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
        this.#failed.set(data.reconciler, data.reason);
        // A pass that fails still applies the guard.
        if (data.reconciler === 'firewall') this.#guardedBefore = undefined;
        break;
      case 'service.unreachable':
        this.#faults.set(entity, { exit: data.reason });
        break;
      case 'service.reachable':
        this.#faults.delete(entity);
        break;
      case 'service.tunnel_down':
        this.#note(entity, { tunnel: data.reason });
        break;
      case 'service.tunnel_up':
        this.#note(entity, { tunnel: undefined });
        break;
      case 'service.exit_changed':
        if (data.plane === 'tunnel') this.#note(entity, { tunnelExit: data.peer_id });
        break;
      case 'tunnel.passed_by':
        this.#bypassedTunnels.add(entity);
        break;
      case 'tunnel.resumed':
        this.#bypassedTunnels.delete(entity);
        break;
      default:
        if (this.#views.apply(event)) this.#forgetStoppedServices();
    }
  }

  #note(service: string, faults: Faults): void {
    this.#faults.set(service, { ...this.#faults.get(service), ...faults });
  }

  /** The failover drops the faults of a service that stops, and records no recovery. */
  #forgetStoppedServices(): void {
    for (const id of this.#faults.keys()) {
      const service = this.#entering(id);
      if (service === undefined || this.#absence(service) !== undefined) this.#faults.delete(id);
    }
  }

  #entering(id: string): ServiceView | undefined {
    const service = this.#views.services.get(id as ServiceId);
    return service?.source_peer_id === this.#local ? service : undefined;
  }

  #absence(service: ServiceView): 'entry_removed' | 'exit_removed' | undefined {
    if (this.#views.peers.get(this.#local)?.membership !== 'member') return 'entry_removed';
    return exitsOf(this.#views, service).length === 0 ? 'exit_removed' : undefined;
  }

  /** Undefined while the service is carried, or does not enter here. */
  lapseOf(id: string): Lapse | undefined {
    const service = this.#entering(id);
    if (service === undefined) return undefined;
    const { peers } = this.#views;
    const { on_failure } = service;
    const hasDeparted = (peers.get(this.#local)?.departures.length ?? 0) > 0;
    const rejects = this.#guardedBefore?.has(id) ?? on_failure === 'reject';
    const isGuarded = rejects && !this.#guardLifted && !hasDeparted;
    const lapse = (cause: Cause, detail: string | null = null, more: Partial<Lapse> = {}): Lapse => ({
      traffic: isGuarded ? 'refused' : 'direct',
      protocols: 'all',
      cause,
      detail,
      on_failure,
      ...more,
    });
    const failureOf = (...reconcilers: readonly string[]): string | undefined =>
      reconcilers.flatMap((name) => {
        const reason = this.#failed.get(name);
        return reason !== undefined && concerns(name, reason, service) ? `${name}: ${reason}` : [];
      })[0];

    if (this.#gap !== undefined) return lapse(this.#gap, null, { traffic: 'unknown' });
    if (hasDeparted) return lapse('entry_removed');
    if (this.#stopped !== undefined)
      return this.#guardLifted && on_failure === 'reject'
        ? lapse('guard_lifted')
        : lapse('agent_stopped', this.#stopped);
    const failure = failureOf('firewall', 'tproxy', 'network');
    if (!this.#applied.has('firewall'))
      return failure === undefined ? lapse('agent_starting') : lapse('pass_failed', failure);
    // The rules of an earlier pass may still carry the traffic.
    if (failure !== undefined) return lapse('pass_failed', failure, { traffic: 'unknown' });
    if (this.#suspended) return lapse('license_suspended');
    const absence = this.#absence(service);
    if (absence === 'entry_removed') return lapse(absence);
    if (absence === 'exit_removed') {
      const names = namedExits(service).map((exit) => peers.get(exit)?.name ?? exit);
      return lapse(absence, names.join(', '));
    }
    const [first = ''] = exitsOf(this.#views, service);
    const { exit, tunnel, tunnelExit = first } = this.#faults.get(id) ?? {};
    if (exit !== undefined) return lapse('exit_down', exit);

    const protocols = 'non_tcp';
    const tunnelFailure = failureOf('iptun');
    if (tunnelFailure !== undefined)
      return lapse('pass_failed', tunnelFailure, { protocols, traffic: 'unknown' });
    // Agents before 1.6 record only the bypass of a whole tunnel.
    if (tunnel !== undefined || (tunnelExit === first && this.#bypassedTunnels.has(first)))
      return lapse('tunnel_blocked', tunnel ?? null, { protocols });
    return undefined;
  }
}
