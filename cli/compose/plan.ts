import type { Effect } from '../../src/vocabulary/effect.ts';
import type { PeerField } from '../../src/vocabulary/peer-settings.ts';
import type { Failure } from '../failure.ts';
import type { AccessChange, AccessRequest } from './access/plan.ts';
import type { ClusterState, MemberState, RouteState, ServiceState, SiteState } from './cluster-state.ts';
import type { SiteChange, SitePlan, WantedSite } from './sites/plan.ts';
import type { PeerSpec, RouteSpec, ServiceField, ServiceSpec } from './spec.ts';

/** What the agent at a peer's address said when it was asked who it is. */
export type Contact =
  | { readonly kind: 'bare' }
  | { readonly kind: 'bootstrapped'; readonly peerId: string; readonly clusterId: string }
  | { readonly kind: 'unreachable'; readonly reason: string };

export type Value = string | number | boolean | null | readonly string[];

export interface FieldChange<Field extends string = string> {
  readonly field: Field;
  /** As the file spells it. */
  readonly label: string;
  readonly before: Value;
  readonly after: Value;
}

export interface AddPeer {
  readonly kind: 'peer';
  readonly action: 'add';
  readonly name: string;
  readonly peer: PeerSpec;
  readonly contact: Contact;
}

export interface ChangePeer {
  readonly kind: 'peer';
  readonly action: 'change';
  readonly name: string;
  readonly member: MemberState;
  readonly fields: readonly FieldChange<PeerField>[];
}

export interface RouteChanges {
  readonly added: readonly RouteSpec[];
  /** Same prefixes, other settings: the route keeps its id and age. */
  readonly changed: readonly { readonly before: RouteState; readonly after: RouteSpec }[];
  readonly removed: readonly RouteState[];
}

export interface AddService {
  readonly kind: 'service';
  readonly action: 'add';
  readonly name: string;
  readonly service: ServiceSpec;
}

export interface ChangeService {
  readonly kind: 'service';
  readonly action: 'change';
  readonly name: string;
  readonly before: ServiceState;
  readonly after: ServiceSpec;
  readonly fields: readonly FieldChange<ServiceField>[];
  readonly routes: RouteChanges;
}

export interface RemoveService {
  readonly kind: 'service';
  readonly action: 'remove';
  readonly name: string;
  readonly service: ServiceState;
}

export type Change =
  AddPeer | ChangePeer | SiteChange | AccessChange | AddService | ChangeService | RemoveService;

/** An earlier command or run whose effect a change would undo; `text` describes the first of its `events`. */
export interface Undone {
  readonly actor: string;
  readonly time: string;
  readonly position: number;
  readonly text: string;
  readonly events: number;
}

export interface Plan {
  readonly undoes?: ReadonlyMap<Change, readonly Undone[]>;
  readonly effect?: Effect;
  /** Why the agent would refuse the plan. */
  readonly refusal?: Failure;
  /** Absent if the cluster neither has nor gets a site. */
  readonly sites?: SitePlan;
  /** The peers and sites whose networks may be overlapped. */
  readonly covers?: readonly string[];
  readonly changes: readonly Change[];
  /** What a person should know before saying yes; errors with --strict. */
  readonly warnings: readonly string[];
}

/** A peer of the wanted state; a past state names its peers by id. */
export interface WantedPeer extends PeerSpec {
  readonly id?: string;
}

/** A service of the wanted state; one from the past is the one with its id where that still lives. */
export interface WantedService extends ServiceSpec {
  readonly id?: string;
}

export interface PlanRequest {
  readonly peers: readonly WantedPeer[];
  readonly services: readonly WantedService[];
  /** Undefined: no site changes. */
  readonly sites?: readonly WantedSite[] | undefined;
  readonly removableSite?: (site: SiteState) => boolean;
  /** Undefined: no access rule is wanted or unwanted. */
  readonly access?: AccessRequest | undefined;
  /** A rollback: nothing is completed or warned about, as it would be for a file. */
  readonly isPast?: true;
  readonly state: ClusterState;
  /** By name of the peer in the file. */
  readonly contacts: ReadonlyMap<string, Contact>;
  /** Whether a service that is not wanted is to go. */
  readonly removable: (service: ServiceState) => boolean;
}
