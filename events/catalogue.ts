import type { Static } from 'typebox';
import { AccessRuleAdded, AccessRuleDeleted } from './catalogue/access.ts';
import { ChangeExplained } from './catalogue/change.ts';
import {
  ClusterCreated,
  ClusterInitialised,
  ClusterLockAcquired,
  ClusterLockReleased,
} from './catalogue/cluster.ts';
import { ConditionBegan, ConditionEnded } from './catalogue/condition.ts';
import {
  Credential,
  CredentialIssued,
  CredentialNamed,
  CredentialRefused,
  CredentialRevoked,
  CredentialRotated,
  CredentialSignInFailed,
  CredentialUsed,
} from './catalogue/credential.ts';
import { Flapping, FlappingSummarised } from './catalogue/flapping.ts';
import {
  AdmissionClosed,
  AdmissionOpened,
  InvitationCreated,
  InvitationReplaces,
  InvitationRevoked,
  InvitationUsed,
} from './catalogue/invitation.ts';
import { LicenseInstalled, LicenseStateChanged } from './catalogue/license.ts';
import { ServiceLineTested } from './catalogue/line-test.ts';
import {
  AgentConfigured,
  AgentCrashed,
  AgentPaused,
  AgentStarted,
  AgentStopped,
  AuditExported,
  AuditSealed,
  CheckpointInconsistent,
  ClockSkewDetected,
  ClockStepped,
  DriftFound,
  DriftRepaired,
  FallbackSwitched,
  GuardLifted,
  HandshakeFailed,
  HandshakeSucceeded,
  LogLost,
  LogRestored,
  LogResumed,
  LogStalled,
  OriginQuarantined,
  PathsSwitched,
  PeerReachable,
  PeerUnreachable,
  ReconcileApplied,
  ReconcileFailed,
  RecoveryUsed,
  TunnelPassedBy,
  TunnelResumed,
} from './catalogue/local.ts';
import { NetworksChanged, RoutingRulesChanged } from './catalogue/networks.ts';
import {
  PeerAddressAdopted,
  PeerAdmitted,
  PeerForked,
  PeerHistoryPinned,
  PeerLeft,
  PeerMoved,
  PeerPortsAnnounced,
  PeerPortsSet,
  PeerRegistered,
  PeerRemoved,
  PeerUpdated,
  PeerUplinksAnnounced,
  PeerUplinksSet,
} from './catalogue/peer.ts';
import { DroppedChange, HistoryRewound, LogRewound } from './catalogue/rewind.ts';
import {
  ClientNetworksSet,
  InvitationLimited,
  PeerLimitAccepted,
  PeerLimited,
  PeerRaised,
} from './catalogue/role.ts';
import {
  RouteAdded,
  RouteChoiceSet,
  RouteDeleted,
  RouteIncludeLocalSet,
  RouteIncludeSiteSet,
  RouteNarrowAdded,
  RouteSiteAdded,
  RouteUpdated,
  ServiceChosenFlowsReset,
} from './catalogue/route.ts';
import {
  ServiceClassSet,
  ServiceCreated,
  ServiceDeleted,
  ServiceExitChanged,
  ServiceFallbacksSet,
  ServiceFlowsReset,
  ServiceKeepSourceSet,
  ServiceLockSet,
  ServiceReachable,
  ServiceStandbyUseSet,
  ServiceUnreachable,
  ServiceUpdated,
} from './catalogue/service.ts';
import {
  InvitationOverlapsConfirmed,
  InvitationSiteAllowed,
  PeerGatewayActivated,
  PeerSiteSet,
  ServiceSiteLinkSet,
  SiteCreated,
  SiteDeleted,
  SiteLayoutSet,
  SiteUpdated,
} from './catalogue/site.ts';
import type { Stream } from './stream.ts';

/**
 * What a type means when a limited member signs it. Members refuse a type whose row says nothing.
 * - `fact`: it counts if it is about that member.
 * - `credential`: it counts for the credentials of that member's site.
 * - `joining`: every host writes it on its way into a cluster. There it has no effect and raises no condition.
 * - `record`: it is that member's own account of its history, and changes no view.
 */
type WhenLimited = 'fact' | 'credential' | 'joining' | 'record';

/**
 * Everything that can happen. One row a type: its stream, its current version, the schema of its data and a one-line
 * meaning from which the documentation is generated. Older versions are lifted by `upcast.ts` on read.
 */
const row = <S extends Stream, D>(
  stream: S,
  version: number,
  schema: D,
  meaning: string,
  limited?: WhenLimited,
) => ({
  stream,
  version,
  schema,
  meaning,
  limited,
});

export const CATALOGUE = {
  'cluster.created': row(
    'config',
    1,
    ClusterCreated,
    'The first peer was bootstrapped, which created the cluster.',
    'joining',
  ),
  'cluster.initialised': row(
    'config',
    1,
    ClusterInitialised,
    'An operator ran `cluster init --force`. The event changes nothing.',
  ),
  'cluster.lock_acquired': row(
    'config',
    1,
    ClusterLockAcquired,
    'An operator took the cluster lock (a lease).',
  ),
  'cluster.lock_released': row('config', 1, ClusterLockReleased, 'The cluster lock was released or broken.'),
  'license.installed': row('config', 1, LicenseInstalled, 'A verified license was installed.', 'joining'),
  'admission.closed': row('config', 1, AdmissionClosed, 'The cluster began to require invitations.'),
  'admission.opened': row('config', 1, AdmissionOpened, 'The cluster stopped requiring invitations.'),
  'invitation.created': row('config', 1, InvitationCreated, 'A member issued a single-use invitation.'),
  'invitation.limited': row('config', 1, InvitationLimited, 'An invitation admits a limited member.'),
  'invitation.replaces': row(
    'config',
    1,
    InvitationReplaces,
    'An invitation admits a replacement for a peer.',
  ),
  'invitation.client_networks_set': row(
    'config',
    1,
    ClientNetworksSet,
    'An invitation grants client networks to the new host.',
  ),
  'invitation.overlaps_confirmed': row(
    'config',
    1,
    InvitationOverlapsConfirmed,
    "An operator confirmed that an invitation's networks may overlap those of other sites.",
  ),
  'invitation.site_allowed': row(
    'config',
    1,
    InvitationSiteAllowed,
    'An invitation lets the new host become the gateway of a site.',
  ),
  'invitation.used': row('config', 1, InvitationUsed, 'A host joined with an invitation.'),
  'invitation.revoked': row('config', 1, InvitationRevoked, 'An unused invitation was revoked.'),
  'peer.registered': row(
    'config',
    1,
    PeerRegistered,
    'A peer registered itself when it was bootstrapped.',
    'fact',
  ),
  'peer.admitted': row('config', 1, PeerAdmitted, 'A member admitted a peer after a handshake.', 'joining'),
  'peer.updated': row('config', 1, PeerUpdated, 'Settings of a peer changed.', 'fact'),
  'peer.moved': row('config', 1, PeerMoved, "An agent announced its host's new address.", 'fact'),
  'peer.address_adopted': row(
    'config',
    1,
    PeerAddressAdopted,
    'An agent behind NAT adopted its public address.',
    'fact',
  ),
  'peer.ports_announced': row(
    'config',
    1,
    PeerPortsAnnounced,
    'An agent announced the ports on which peers can reach it.',
    'fact',
  ),
  'peer.ports_set': row(
    'config',
    1,
    PeerPortsSet,
    'An operator set the ports on which a peer can be reached.',
    'fact',
  ),
  'peer.uplinks_set': row('config', 1, PeerUplinksSet, 'An operator declared the uplinks of a peer.', 'fact'),
  'peer.uplinks_announced': row(
    'config',
    1,
    PeerUplinksAnnounced,
    'An agent announced the addresses of its uplinks.',
    'fact',
  ),
  'peer.client_networks_set': row(
    'config',
    1,
    ClientNetworksSet,
    'A full member set the client networks of a peer.',
  ),
  'peer.limited': row(
    'config',
    1,
    PeerLimited,
    "A full member made a peer a limited member, or set that peer's reach.",
  ),
  'peer.limit_accepted': row(
    'config',
    1,
    PeerLimitAccepted,
    'A peer acknowledged that it is a limited member.',
    'fact',
  ),
  'peer.raised': row('config', 1, PeerRaised, 'A full member promoted a limited member to a full member.'),
  'peer.left': row('config', 1, PeerLeft, 'A peer removed itself from the cluster.', 'fact'),
  'peer.removed': row('config', 1, PeerRemoved, 'A member removed a peer.'),
  'peer.history_pinned': row(
    'config',
    1,
    PeerHistoryPinned,
    'A full member recorded the last valid event of a former member.',
  ),
  'peer.forked': row(
    'config',
    1,
    PeerForked,
    "A member found two conflicting histories signed by one peer. That peer's events are ignored from the fork onward.",
  ),
  'peer.site_set': row('config', 1, PeerSiteSet, 'A peer became a gateway of a site, or stopped being one.'),
  'peer.gateway_activated': row(
    'config',
    1,
    PeerGatewayActivated,
    "A full member recorded that a gateway holds its site's shared address.",
  ),
  'site.created': row('config', 1, SiteCreated, 'A site was created.'),
  'site.updated': row('config', 1, SiteUpdated, 'The name or the shared address of a site changed.'),
  'site.deleted': row('config', 1, SiteDeleted, 'A site was deleted.'),
  'site.layout_set': row(
    'config',
    1,
    SiteLayoutSet,
    'The hub of the sites was set, and whether branches reach each other.',
  ),
  'access.rule_added': row('config', 1, AccessRuleAdded, 'An access rule was added. Older agents ignore it.'),
  'access.rule_deleted': row('config', 1, AccessRuleDeleted, 'An access rule was deleted.'),
  'service.created': row('config', 1, ServiceCreated, 'A service was created.'),
  'service.updated': row('config', 1, ServiceUpdated, 'Settings of a service changed.'),
  'service.fallbacks_set': row('config', 1, ServiceFallbacksSet, 'The fallback exits of a service were set.'),
  'service.lock_set': row('config', 1, ServiceLockSet, 'A full member locked or unlocked a service.'),
  'service.site_link_set': row(
    'config',
    1,
    ServiceSiteLinkSet,
    'A service was marked as the one that connects a branch and the hub, or lost that mark.',
  ),
  'service.keep_source_set': row(
    'config',
    1,
    ServiceKeepSourceSet,
    "A service's `keep_source` setting was turned on or off.",
  ),
  'service.class_set': row('config', 1, ServiceClassSet, 'The traffic class of a service was set.'),
  'service.standby_use_set': row(
    'config',
    1,
    ServiceStandbyUseSet,
    'A service was allowed or forbidden to use standby uplinks.',
  ),
  'service.flows_reset': row(
    'config',
    1,
    ServiceFlowsReset,
    "A reset of a service's established connections was requested.",
  ),
  'service.chosen_flows_reset': row(
    'config',
    1,
    ServiceChosenFlowsReset,
    "A reset of a narrowed route's established connections was requested.",
  ),
  'service.deleted': row('config', 1, ServiceDeleted, 'A service and its routes were deleted.'),
  'route.added': row('config', 1, RouteAdded, 'A route was added to a service.'),
  'route.narrow_added': row(
    'config',
    1,
    RouteNarrowAdded,
    'A narrowed route (with a protocol, ports, or exceptions) was added to a service. Older agents ignore it.',
  ),
  'route.site_added': row(
    'config',
    1,
    RouteSiteAdded,
    'A route that names a site was added to a service. Older agents ignore it.',
  ),
  'route.choice_set': row(
    'config',
    1,
    RouteChoiceSet,
    'The protocol, ports, and exceptions of a narrowed route were set.',
  ),
  'route.updated': row('config', 1, RouteUpdated, 'A route changed.'),
  'route.include_local_set': row(
    'config',
    1,
    RouteIncludeLocalSet,
    "Routes were set to include or exclude the entry's own networks.",
  ),
  'route.include_site_set': row(
    'config',
    1,
    RouteIncludeSiteSet,
    "Routes were set to include or exclude the entry's client networks.",
  ),
  'route.deleted': row('config', 1, RouteDeleted, 'A route was deleted.'),
  'credential.created': row('config', 1, Credential, 'An OAuth2 client was created.', 'credential'),
  'credential.issued': row(
    'config',
    1,
    CredentialIssued,
    'An OAuth2 client with the scope `audit.read` or `history.read` was created. Older agents ignore it.',
    'credential',
  ),
  'credential.named': row(
    'config',
    1,
    CredentialNamed,
    'An OAuth2 client was named or renamed.',
    'credential',
  ),
  'credential.rotated': row(
    'config',
    1,
    CredentialRotated,
    'A client secret was replaced; the old one has a grace period.',
  ),
  'credential.revoked': row('config', 1, CredentialRevoked, 'An OAuth2 client was revoked.', 'credential'),
  'history.rewound': row(
    'config',
    1,
    HistoryRewound,
    'An operator ended a fork by dropping one of two histories.',
    'record',
  ),
  'history.change_dropped': row('config', 1, DroppedChange, 'A rewind dropped this change.', 'record'),
  'change.explained': row(
    'config',
    1,
    ChangeExplained,
    'An operator gave a reason for the other events in this transaction.',
  ),
  'change.explained_locally': row(
    'local',
    1,
    ChangeExplained,
    'An operator gave a reason for a local change on a limited member, or on a host that has not joined yet.',
  ),
  'credential.used': row(
    'local',
    1,
    CredentialUsed,
    'A client used this host (recorded at most once an hour).',
  ),
  'credential.refused': row(
    'local',
    1,
    CredentialRefused,
    "This host refused a client's request to make a change.",
  ),
  'credential.sign_in_failed': row(
    'local',
    1,
    CredentialSignInFailed,
    "A sign-in failed because the client's secret was wrong or the client was revoked.",
  ),
  'license.state_changed': row(
    'local',
    1,
    LicenseStateChanged,
    'The license moved to another state on this host.',
  ),
  'agent.started': row('local', 1, AgentStarted, 'The agent started.'),
  'agent.configured': row('local', 1, AgentConfigured, 'The agent started with changed settings.'),
  'agent.stopped': row('local', 1, AgentStopped, 'The agent shut down cleanly.'),
  'agent.crashed': row(
    'local',
    1,
    AgentCrashed,
    'The previous run of the agent ended without a recorded stop.',
  ),
  'guard.lifted': row('local', 1, GuardLifted, 'The guard was removed while the agent was stopped.'),
  'agent.paused': row(
    'local',
    1,
    AgentPaused,
    'The agent resumed after its process was frozen or its machine was paused.',
  ),
  'clock.stepped': row(
    'local',
    1,
    ClockStepped,
    "The host's clock was set, or the machine resumed from sleep.",
  ),
  'log.stalled': row('local', 1, LogStalled, 'The log is writable again after a period of write failures.'),
  'log.restored': row('local', 1, LogRestored, 'The event log was replaced with a backup.'),
  'log.rewound': row(
    'local',
    1,
    LogRewound,
    'A rewind replaced the event log with a copy that omits the dropped history.',
  ),
  'log.lost': row('local', 1, LogLost, 'The log is missing local events that a peer has countersigned.'),
  'log.resumed': row('local', 1, LogResumed, 'A restored host accepts changes again.'),
  'handshake.succeeded': row('local', 1, HandshakeSucceeded, 'A handshake established a new session.'),
  'handshake.failed': row('local', 1, HandshakeFailed, 'A handshake failed.'),
  'peer.unreachable': row('local', 1, PeerUnreachable, 'This host lost contact with a peer.'),
  'peer.reachable': row('local', 1, PeerReachable, 'This host regained contact with a peer.'),
  'peer.path_failed': row('local', 1, PathsSwitched, 'Paths over an uplink to a peer stopped working.'),
  'peer.path_restored': row('local', 1, PathsSwitched, 'Paths over an uplink to a peer work again.'),
  'peer.standby_began': row(
    'local',
    1,
    PathsSwitched,
    'A standby uplink began to carry the traffic to a peer.',
  ),
  'peer.standby_ended': row(
    'local',
    1,
    PathsSwitched,
    'The traffic to a peer stopped using a standby uplink.',
  ),
  'peer.fallback_began': row(
    'local',
    1,
    FallbackSwitched,
    'The traffic to a peer switched to a different port because the usual port is closed.',
  ),
  'peer.fallback_ended': row(
    'local',
    1,
    FallbackSwitched,
    'The traffic with a peer returned to its usual port.',
  ),
  'service.unreachable': row(
    'local',
    1,
    ServiceUnreachable,
    'This host cannot carry new connections of a service to its target.',
  ),
  'service.reachable': row('local', 1, ServiceReachable, 'Connections of a service are carried again.'),
  'service.tunnel_down': row(
    'local',
    1,
    ServiceUnreachable,
    "The tunnel of a service is down. The service's TCP traffic is still carried.",
  ),
  'service.standby_only': row(
    'local',
    1,
    ServiceUnreachable,
    'This host rejects the traffic of a service with `--no-standby`, because only a standby uplink works.',
  ),
  'service.tunnel_standby_only': row(
    'local',
    1,
    ServiceUnreachable,
    "The tunnel of a service with `--no-standby` works only over a standby uplink. The service's TCP traffic is still carried.",
  ),
  'service.tunnel_up': row('local', 1, ServiceReachable, 'Non-TCP traffic of a service is carried again.'),
  'service.exit_changed': row(
    'local',
    1,
    ServiceExitChanged,
    'This host switched a service to a different exit.',
  ),
  'service.line_tested': row('local', 1, ServiceLineTested, "This host tested the link to a service's exit."),
  'tunnel.passed_by': row(
    'local',
    1,
    TunnelPassedBy,
    'The tunnel to a peer is not responding, so non-TCP traffic is bypassed (NOT encrypted).',
  ),
  'tunnel.resumed': row('local', 1, TunnelResumed, 'The tunnel to a peer is used again.'),
  'clock.skew_detected': row(
    'local',
    1,
    ClockSkewDetected,
    "A peer's clock differs too much from this host's clock.",
  ),
  'origin.quarantined': row(
    'local',
    1,
    OriginQuarantined,
    'A peer signed two different events with the same sequence number.',
  ),
  'checkpoint.inconsistent': row(
    'local',
    1,
    CheckpointInconsistent,
    'A peer signed a checkpoint that contradicts events that it signed earlier.',
  ),
  'networks.changed': row(
    'local',
    1,
    NetworksChanged,
    "The local networks that lie in this host's routes changed.",
  ),
  'routing.rules_changed': row(
    'local',
    1,
    RoutingRulesChanged,
    "The routing rules of other programs that bear on Arctic's own changed.",
  ),
  'reconcile.applied': row(
    'local',
    1,
    ReconcileApplied,
    'A reconciler applied the desired state to the kernel or an engine.',
  ),
  'reconcile.failed': row('local', 1, ReconcileFailed, 'A reconciler could not apply the desired state.'),
  'drift.found': row('local', 1, DriftFound, 'The kernel or an engine differed from the desired state.'),
  'drift.repaired': row('local', 1, DriftRepaired, 'Drift was repaired.'),
  'condition.began': row(
    'local',
    1,
    ConditionBegan,
    'A health condition began. Stopping the agent ends all conditions.',
  ),
  'condition.ended': row('local', 1, ConditionEnded, 'A health condition ended.'),
  'drift.traffic_began': row(
    'local',
    1,
    ConditionBegan,
    "A service's traffic started to leave unencrypted, be dropped, or fail.",
  ),
  'drift.traffic_counted': row(
    'local',
    1,
    ConditionBegan,
    'A running count of the traffic affected by an ongoing problem. It is recorded after 30 s, and each time the duration doubles.',
  ),
  'drift.traffic_ended': row('local', 1, ConditionEnded, "A service's traffic is carried normally again."),
  'flapping.started': row(
    'local',
    1,
    Flapping,
    'Events for these entities keep recurring, so further events are summarized.',
  ),
  'flapping.summarised': row(
    'local',
    1,
    FlappingSummarised,
    'A summary of the recurring events from the last few minutes, with the time of each.',
  ),
  'flapping.ended': row(
    'local',
    1,
    Flapping,
    'Flapping ended. The other events in this transaction record the latest state of each entity.',
  ),
  'recovery.used': row('local', 1, RecoveryUsed, 'The recovery token was used for one request.'),
  'audit.exported': row(
    'local',
    1,
    AuditExported,
    "This host exported its history, or its copy of a member's record. The entity is the host whose record it is.",
  ),
  'audit.sealed': row('local', 1, AuditSealed, 'This host signed the list of files of an audit bundle.'),
} as const;

export type EventType = keyof typeof CATALOGUE;
export type EventData = { [T in EventType]: Static<(typeof CATALOGUE)[T]['schema']> };

export const isKnownType = (type: string): type is EventType => Object.hasOwn(CATALOGUE, type);

const VERSIONS: ReadonlyMap<string, number> = new Map(
  Object.entries(CATALOGUE).map(([type, { version }]) => [type, version]),
);

/** Current version of a type; undefined for one we do not know. */
export const versionOf = (type: string): number | undefined => VERSIONS.get(type);
