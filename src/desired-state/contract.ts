import type { DesiredName, DesiredState, TableRoute } from '../../projections/desired/contract.ts';
import type { Covered, LocalNetwork } from '../../projections/desired/local-networks.ts';
import type { ProjectionName } from '../../projections/history/replay.ts';
import type { TproxyHub } from '../engines/tproxy/contract.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';

/** The state that kernel and engines must hold now. Reconcilers ask nothing else. */
export interface Desired {
  /** Works off the changes of routes in slices. Without it the next `part` or `digest` does so at once. */
  catchUp(): Promise<unknown>;
  /** Immutable, and the same object until the part changes. */
  part<N extends DesiredName>(name: N): DesiredState[N];
  digest(name: DesiredName): string;
  /** The routes of this host that cover one of its own networks, whether they capture it or not. As of the last pass. */
  coveringRoutes(): readonly CoveringRoute[];
  /** Undefined unless this host is an exit whose own services lead to another peer. */
  hub(): TproxyHub | undefined;
  /** Reports changed parts and views. Returns the function that unsubscribes. */
  onChanged(listener: (name: ProjectionName) => void): () => void;
}

export interface CoveringRoute extends Covered {
  readonly route: TableRoute;
}

/** A local network that takes a part of a route which seems meant to carry it. */
export interface TakenNetwork {
  readonly route: TableRoute;
  readonly network: LocalNetwork;
  readonly on_failure: 'direct' | 'reject';
}

/** A value that this host observes and that the replicated log does not hold. */
export interface Observed<T> {
  /** The same object until it changes. */
  current(): T;
  /** Returns the function that unsubscribes. */
  onChanged(listener: () => void): () => void;
}

export interface Fault {
  readonly since: string;
  readonly reason: string;
}

/** The exit that one data plane uses for a service. */
export interface Path {
  /** The first exit that works; the first of all if none does. */
  readonly exit: PeerId;
  /** The exits before it, each with its fault. */
  readonly skipped: readonly (Fault & { readonly peer_id: PeerId })[];
  /** Set if no exit works: the traffic then follows `on_failure`. */
  readonly fault: Fault | null;
  /** The service has `--no-standby`, and skips an exit that only a standby reaches. */
  readonly isStandbyOnly?: true;
  /** Of the tunnel: it has answered since TCP lost its last exit. */
  readonly outlastsTcp?: true;
}

export interface ServicePaths {
  readonly tcp: Path;
  readonly tunnel: Path;
}

/** Holds only services with a fault. All others use their first exit. */
export type Detours = ReadonlyMap<ServiceId, ServicePaths>;

/** The faults of exits beyond the paths in use, as of the failover's last review. */
export interface ExitWatch {
  /** An outage of TCP to this exit has ended within the last ten seconds. */
  hasJustReturned(service: ServiceId, exit: PeerId): boolean;
  /** The exits after the one in use that could not take over. */
  standbyFaults(service: ServiceId): Path['skipped'];
}

/** The traffic of the tunnels that the host's forward chain hands to a program: established TCP, only other packets, or none. */
export type Queued = 'tcp' | 'other' | undefined;
