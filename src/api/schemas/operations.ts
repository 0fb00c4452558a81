import { Type } from 'typebox';
import { BundleSeal } from '../../../events/audit/bundle.ts';
import { dryRunPath } from '../../../events/dry-run.ts';
import { ChangesAnswer } from './changes.ts';
import {
  ClusterIdentity,
  ClusterStatus,
  InitAnswer,
  LockAnswer,
  Resumed,
  RewindPlan,
  Rewound,
  Triggered,
} from './cluster.ts';
import { Credential, NewCredential, RotatedCredential, SharedCredential } from './credentials.ts';
import { Drift, DriftThen } from './drift.ts';
import { DryRunAnswer, RoutesUsage } from './effect.ts';
import { EventList, EventWithOutcome } from './events.ts';
import { listOf } from './fields.ts';
import { Health, LogLevelAnswer, MetricsTargets, Readiness } from './health.ts';
import { Hubs } from './hubs.ts';
import { Admission, Invitation, NewInvitation, SealedWelcome, WelcomeKey } from './invitations.ts';
import { BootstrapAnswer, License } from './license.ts';
import { LineTest } from './line-test.ts';
import { ClientsNow, Measurement, Usage } from './measurements.ts';
import { ConsoleLink, KeySet, ServerMetadata, TokenAnswer } from './oauth.ts';
import type { Operation } from './operation.ts';
import { MergePreview, Peer, PeerWithLine, RemovedPeer, ReplacedPeer } from './peers.ts';
import { Activity, Found, History, Problems, Which } from './questions.ts';
import { Reconcilers } from './reconcilers.ts';
import { Replayed, ReplayVerified, StateCompared } from './replay.ts';
import { LocalNetworks, Route, RoutesAdded } from './routes.ts';
import { ReversedService, Service, WayBack } from './services.ts';
import {
  TimelineDifference,
  TimelineEvents,
  TimelineHead,
  TimelineObservations,
  TimelineState,
  TimelineSummary,
  TrafficSamples,
} from './timeline.ts';
import { Flows, Traffic } from './traffic.ts';

const health = { scope: 'none', public: true, bare: true, suspended: true, internal: true } as const;
const peerOnly = { scope: 'peer', public: true, suspended: true, internal: true } as const;
const staticFile = { scope: 'none', suspended: true, answers: {} } as const;
const text = (description: string) => ({ schema: Type.String({ description }) });
const metricsText = { 200: { content: { 'text/plain': text('Prometheus text format.') } } };
const auditFile = {
  200: {
    content: {
      'application/x-ndjson': text('`arctic audit verify` reads it.'),
      'text/csv': text('RFC 4180, in UTF-8.'),
    },
  },
};

/** Every operation of the API. Authorisation, the OpenAPI document, api.md and the CLI's types all come from here. */
export const OPERATIONS = {
  'GET /livez': {
    id: 'getLiveness',
    summary: 'Check that the agent runs',
    ...health,
    answers: { 200: Health },
  },
  'GET /readyz': {
    id: 'getReadiness',
    summary: 'Check that the agent is ready',
    ...health,
    answers: { 200: Readiness, 503: Readiness },
  },
  'GET /metrics': {
    id: 'getMetrics',
    lane: 'status',
    summary: 'Read the Prometheus metrics',
    scope: 'any',
    bare: true,
    suspended: true,
    internal: true,
    loopbackOpen: true,
    answers: metricsText,
  },
  'GET /v1/metrics/targets': {
    id: 'listMetricsTargets',
    summary: 'List the members for the HTTP service discovery of Prometheus',
    scope: 'peers.read',
    suspended: true,
    answers: { 200: MetricsTargets },
  },
  'GET /v1/peers/:id/metrics': {
    id: 'getPeerMetrics',
    lane: 'status',
    summary: 'Read the Prometheus metrics of a member through this agent',
    scope: 'peers.read',
    suspended: true,
    forwardedAs: '/metrics',
    answers: metricsText,
  },
  'GET /v1/openapi.json': {
    id: 'getOpenApi',
    summary: 'Read this document',
    scope: 'none',
    bare: true,
    suspended: true,
    answers: { 200: Type.Record(Type.String(), Type.Unknown()) },
  },
  'GET /.well-known/openid-configuration': {
    id: 'getOpenIdConfiguration',
    summary: 'Discover the token endpoint (OpenID Connect)',
    scope: 'none',
    public: true,
    suspended: true,
    answers: { 200: ServerMetadata },
  },
  'GET /.well-known/oauth-authorization-server': {
    id: 'getAuthorizationServer',
    summary: 'Discover the token endpoint (RFC 8414)',
    scope: 'none',
    public: true,
    suspended: true,
    answers: { 200: ServerMetadata },
  },
  'GET /.well-known/jwks.json': {
    id: 'getKeySet',
    summary: 'List the keys that sign access tokens',
    scope: 'none',
    public: true,
    suspended: true,
    answers: { 200: KeySet },
  },
  'GET /v1/cluster/identity': {
    id: 'getClusterIdentity',
    summary: 'Identify this peer and its cluster',
    scope: 'none',
    public: true,
    forSites: 'question',
    suspended: true,
    answers: { 200: ClusterIdentity },
  },
  'POST /v1/bootstrap': {
    id: 'bootstrap',
    summary: 'Create a cluster on this agent',
    scope: 'none',
    bare: true,
    suspended: true,
    answers: { 201: BootstrapAnswer },
  },
  'POST /v1/oauth/token': {
    id: 'createToken',
    summary: 'Exchange client credentials for an access token',
    scope: 'none',
    suspended: true,
    transient: true,
    answers: { 200: TokenAnswer },
  },
  'GET /v1/license': {
    id: 'getLicense',
    summary: 'Show the license',
    scope: 'any',
    suspended: true,
    answers: { 200: License },
  },
  'PUT /v1/license': {
    id: 'replaceLicense',
    summary: 'Install a license',
    scope: 'admin',
    suspended: true,
    answers: { 200: License },
  },
  'GET /v1/peers': {
    id: 'listPeers',
    summary: 'List peers',
    scope: 'peers.read',
    answers: { 200: listOf('peers', Peer) },
  },
  'POST /v1/peers': { id: 'addPeer', summary: 'Add a peer', scope: 'peers.write', answers: { 201: Peer } },
  'POST /v1/peers/preview': {
    id: 'previewPeer',
    summary: 'Preview what adding a peer would merge into the cluster',
    scope: 'peers.write',
    answers: { 200: MergePreview },
  },
  'GET /v1/peers/:id': {
    id: 'getPeer',
    summary: 'Show a peer',
    scope: 'peers.read',
    answers: { 200: PeerWithLine },
  },
  'PUT /v1/peers/:id': {
    id: 'updatePeer',
    dryRun: true,
    versioned: true,
    summary: 'Change a peer',
    scope: 'peers.write',
    answers: { 200: PeerWithLine },
  },
  'DELETE /v1/peers/:id': {
    id: 'removePeer',
    dryRun: true,
    versioned: true,
    summary: 'Remove a peer',
    scope: 'peers.write',
    answers: { 200: RemovedPeer },
  },
  'POST /v1/peers/:id/replace': {
    id: 'replacePeer',
    dryRun: true,
    lane: 'change',
    versioned: true,
    summary: "Move a peer's services to its replacement and remove the peer (also needs `services.write`)",
    scope: 'peers.write',
    answers: { 200: ReplacedPeer },
  },
  'DELETE /v1/peers/self': {
    id: 'leaveCluster',
    dryRun: true,
    versioned: true,
    summary: 'Take this peer out of the cluster',
    scope: 'peers.write',
    answers: { 204: Type.Null() },
  },
  'GET /v1/invitations': {
    id: 'listInvitations',
    summary: 'List invitations',
    scope: 'peers.read',
    answers: { 200: listOf('invitations', Invitation) },
  },
  'POST /v1/invitations': {
    id: 'createInvitation',
    summary: 'Invite one host',
    scope: 'peers.write',
    answers: { 201: NewInvitation },
  },
  'DELETE /v1/invitations/:id': {
    id: 'revokeInvitation',
    summary: 'Revoke an invitation',
    scope: 'peers.write',
    answers: { 200: Invitation },
  },
  'GET /v1/welcome': {
    id: 'getWelcomeKey',
    summary: 'Get the key that an invited host uses to encrypt its invitation secret',
    scope: 'none',
    public: true,
    internal: true,
    answers: { 200: WelcomeKey },
  },
  'POST /v1/welcome': {
    id: 'fetchWelcome',
    summary: 'Fetch the license with an invitation, without using up the invitation',
    scope: 'none',
    public: true,
    internal: true,
    transient: true,
    answers: { 200: SealedWelcome },
  },
  'GET /v1/cluster/admission': {
    id: 'getAdmission',
    summary: 'Show whether new hosts need an invitation',
    scope: 'peers.read',
    answers: { 200: Admission },
  },
  'PUT /v1/cluster/admission': {
    id: 'setAdmission',
    summary: 'Close or open the cluster',
    scope: 'admin',
    answers: { 200: Admission },
  },
  'GET /v1/services': {
    id: 'listServices',
    lane: 'list',
    summary: 'List services',
    scope: 'services.read',
    answers: { 200: listOf('services', Service) },
  },
  'POST /v1/services': {
    id: 'createService',
    dryRun: true,
    summary: 'Create a service',
    scope: 'services.write',
    forSites: 'change',
    answers: { 201: Service },
  },
  'GET /v1/services/:id': {
    id: 'getService',
    lane: 'list',
    summary: 'Show a service',
    scope: 'services.read',
    forSites: 'question',
    answers: { 200: Service },
  },
  'PUT /v1/services/:id': {
    id: 'updateService',
    dryRun: true,
    lane: 'change',
    versioned: true,
    summary: 'Change a service',
    scope: 'services.write',
    forSites: 'change',
    answers: { 200: Service },
  },
  'DELETE /v1/services/:id': {
    id: 'deleteService',
    dryRun: true,
    versioned: true,
    summary: 'Delete a service and its routes',
    scope: 'services.write',
    forSites: 'change',
    answers: { 204: Type.Null() },
  },
  'POST /v1/services/:id/reverse': {
    id: 'reverseService',
    dryRun: true,
    lane: 'change',
    summary: 'Create the reverse service, or add its missing routes',
    scope: 'services.write',
    forSites: 'change',
    answers: { 200: ReversedService },
  },
  'GET /v1/services/:id/way-back': {
    id: 'checkWayBack',
    summary: 'Check that servers route the client networks back to this exit (for keep_source)',
    scope: 'services.read',
    forSites: 'question',
    answers: { 200: WayBack },
  },
  'POST /v1/services/:id/test': {
    id: 'testLine',
    summary: "Test a service's link with ordinary TCP and through Arctic",
    scope: 'services.write',
    transient: true,
    answers: {
      200: {
        content: {
          'application/json': { schema: LineTest },
          'text/event-stream': text('Server-sent events: `progress`, and at the end `result` or `error`.'),
        },
      },
    },
  },
  'GET /v1/networks': {
    id: 'listNetworks',
    summary: 'List the networks that this host is directly connected to',
    scope: 'services.read',
    forSites: 'question',
    answers: { 200: LocalNetworks },
  },
  'GET /v1/services/:id/routes': {
    id: 'listRoutes',
    lane: 'list',
    summary: 'List the routes of a service',
    scope: 'services.read',
    answers: { 200: listOf('routes', Route) },
  },
  'POST /v1/services/:id/routes': {
    id: 'addRoutes',
    dryRun: true,
    lane: 'change',
    summary: 'Add routes to a service',
    scope: 'services.write',
    forSites: 'change',
    answers: { 201: RoutesAdded },
  },
  'GET /v1/services/:id/routes/:route_id': {
    id: 'getRoute',
    summary: 'Show a route',
    scope: 'services.read',
    answers: { 200: Route },
  },
  'PUT /v1/services/:id/routes/:route_id': {
    id: 'updateRoute',
    dryRun: true,
    versioned: true,
    summary: 'Change a route',
    scope: 'services.write',
    forSites: 'change',
    answers: { 200: Route },
  },
  'DELETE /v1/services/:id/routes/:route_id': {
    id: 'deleteRoute',
    dryRun: true,
    versioned: true,
    summary: 'Delete a route',
    scope: 'services.write',
    forSites: 'change',
    answers: { 204: Type.Null() },
  },
  'POST /v1/changes': {
    id: 'applyChanges',
    dryRun: true,
    lane: 'change',
    summary: 'Apply several changes in one transaction',
    scope: 'admin',
    answers: { 200: ChangesAnswer },
  },
  'GET /v1/credentials': {
    id: 'listCredentials',
    summary: 'List credentials',
    scope: 'credentials.read',
    answers: { 200: listOf('credentials', Credential) },
  },
  'POST /v1/credentials': {
    id: 'createCredential',
    summary: 'Create a credential',
    scope: 'credentials.write',
    answers: { 201: NewCredential },
  },
  'PUT /v1/credentials/:client_id': {
    id: 'renameCredential',
    versioned: true,
    summary: 'Rename a credential',
    scope: 'credentials.write',
    answers: { 200: Credential },
  },
  'DELETE /v1/credentials/:client_id': {
    id: 'revokeCredential',
    versioned: true,
    summary: 'Revoke a credential',
    scope: 'credentials.write',
    answers: { 204: Type.Null() },
  },
  'POST /v1/cluster/resume': {
    id: 'resumeChanges',
    summary: 'Let a restored host accept changes without waiting for unreachable members',
    scope: 'admin',
    suspended: true,
    answers: { 200: Resumed },
  },
  'GET /v1/cluster/rewind': {
    id: 'planRewind',
    summary: 'List the changes that a rewind would drop',
    scope: 'admin',
    suspended: true,
    answers: { 200: RewindPlan },
  },
  'POST /v1/cluster/rewind': {
    id: 'rewindHistory',
    summary: "Resolve a fork of this host's history by dropping one branch",
    scope: 'admin',
    suspended: true,
    answers: { 200: Rewound },
  },
  'POST /v1/cluster/sync': {
    id: 'syncCluster',
    summary: 'Run a gossip round and every reconciler now',
    scope: 'admin',
    transient: true,
    answers: { 200: Triggered },
  },
  'GET /v1/cluster/status': {
    id: 'getClusterStatus',
    lane: 'status',
    summary: 'Show the peers and health conditions',
    scope: 'peers.read',
    suspended: true,
    answers: { 200: ClusterStatus },
  },
  'GET /v1/cluster/lock': {
    id: 'getLock',
    summary: 'Show the cluster lock',
    scope: 'admin',
    answers: { 200: LockAnswer },
  },
  'POST /v1/cluster/lock': {
    id: 'acquireLock',
    summary: 'Acquire or renew the cluster lock',
    scope: 'admin',
    answers: { 201: LockAnswer },
  },
  'DELETE /v1/cluster/lock': {
    id: 'releaseLock',
    summary: 'Release or break the cluster lock',
    scope: 'admin',
    answers: { 204: Type.Null() },
  },
  'GET /v1/cluster/credentials': {
    id: 'getSharedCredential',
    summary: 'Show the shared credential',
    scope: 'admin',
    answers: { 200: SharedCredential },
  },
  'POST /v1/cluster/credentials/rotate': {
    id: 'rotateCredential',
    versioned: true,
    summary: 'Replace the secret of the shared credential',
    scope: 'credentials.write',
    answers: { 200: RotatedCredential },
  },
  'POST /v1/cluster/init': {
    id: 'initCluster',
    summary: 'Add a `cluster.initialised` event to the log, without changing the cluster',
    scope: 'admin',
    answers: { 200: InitAnswer },
  },
  'PUT /v1/log-level': {
    id: 'setLogLevel',
    summary: 'Change the log level temporarily',
    scope: 'admin',
    suspended: true,
    transient: true,
    answers: { 200: LogLevelAnswer },
  },
  'GET /v1/events': {
    id: 'listEvents',
    lane: 'search',
    summary: 'List or follow events',
    scope: 'admin',
    answers: {
      200: {
        content: {
          'application/json': { schema: EventList },
          'text/event-stream': text('An endless stream of server-sent events.'),
        },
      },
    },
  },
  'GET /v1/events/:id': {
    id: 'getEvent',
    summary: 'Show an event and its outcome',
    scope: 'admin',
    answers: { 200: EventWithOutcome },
  },
  'GET /v1/replay': {
    id: 'replay',
    lane: 'past',
    summary: 'Show a past state, or compare two',
    scope: 'history.read',
    answers: { 200: Type.Union([Replayed, StateCompared]) },
  },
  'GET /v1/replay/verify': {
    id: 'verifyReplay',
    lane: 'export',
    summary: 'Compare the live state with a full replay',
    scope: 'admin',
    answers: { 200: ReplayVerified },
  },
  'POST /v1/replay/rebuild': {
    id: 'rebuildState',
    lane: 'export',
    summary: 'Replace the live state with a full replay',
    scope: 'admin',
    transient: true,
    answers: { 200: ReplayVerified },
  },
  'GET /v1/drift': {
    id: 'getDrift',
    lane: 'search',
    summary: 'Compare the kernel with the desired state',
    scope: 'history.read',
    suspended: true,
    answers: { 200: Type.Union([Drift, DriftThen]) },
  },
  'GET /v1/activity': {
    id: 'getActivity',
    lane: 'search',
    summary: 'List recent changes and repairs',
    scope: 'history.read',
    answers: { 200: Activity },
  },
  'GET /v1/which': {
    id: 'lookUpAddress',
    lane: 'list',
    summary: 'Find the route for an address',
    scope: 'history.read',
    answers: { 200: Which },
  },
  'GET /v1/problems': {
    id: 'getProblems',
    lane: 'past',
    summary: 'List the problems at a past time',
    scope: 'history.read',
    answers: { 200: Problems },
  },
  'GET /v1/hubs': {
    id: 'followHubs',
    lane: 'list',
    summary: 'Follow the traffic of services through hubs',
    scope: 'services.read',
    orScope: 'history.read',
    forSites: 'question',
    answers: { 200: Hubs },
  },
  'GET /v1/history': {
    id: 'getHistory',
    lane: 'past',
    summary: 'Show the history of a resource or network',
    scope: 'history.read',
    answers: { 200: History },
  },
  'GET /v1/names': {
    id: 'lookUpName',
    lane: 'search',
    summary: 'Find the IDs for a name, including deleted resources',
    scope: 'audit.read',
    orScope: 'history.read',
    answers: { 200: Found },
  },
  'GET /v1/traffic': {
    id: 'getTraffic',
    lane: 'status',
    summary: 'Show traffic counters',
    scope: 'services.read',
    suspended: true,
    answers: { 200: Traffic },
  },
  'GET /v1/services/:id/flows': {
    id: 'listFlows',
    lane: 'list',
    summary: 'List the connections of a service',
    scope: 'services.read',
    answers: { 200: Flows },
  },
  'GET /v1/audit': {
    id: 'exportAudit',
    lane: 'export',
    summary: 'Export the history with its proof',
    scope: 'audit.read',
    answers: auditFile,
  },
  'POST /v1/audit': {
    id: 'continueAudit',
    lane: 'export',
    summary: 'Export the history from the end of an earlier export',
    scope: 'audit.read',
    transient: true,
    answers: auditFile,
  },
  'POST /v1/audit/seal': {
    id: 'sealAuditBundle',
    summary: 'Sign the list of files of an audit bundle, with the time and the caller',
    scope: 'audit.read',
    transient: true,
    answers: { 200: BundleSeal },
  },
  'GET /v1/reconcilers': {
    id: 'listReconcilers',
    summary: 'Show the state of each reconciler',
    scope: 'services.read',
    suspended: true,
    answers: { 200: Reconcilers },
  },
  'GET /v1/timeline': {
    id: 'summariseTimeline',
    lane: 'search',
    summary: 'Count the readable events over time',
    scope: 'any',
    answers: { 200: TimelineSummary },
  },
  'GET /v1/timeline/head': {
    id: 'getTimelineHead',
    summary: 'Show the newest position of the log',
    scope: 'any',
    suspended: true,
    answers: { 200: TimelineHead },
  },
  'GET /v1/timeline/events': {
    id: 'listTimelineEvents',
    lane: 'search',
    summary: 'List the readable events as sentences',
    scope: 'any',
    answers: { 200: TimelineEvents },
  },
  'GET /v1/timeline/export': {
    id: 'exportTimelineEvents',
    lane: 'export',
    summary: 'Export the readable events for a spreadsheet',
    scope: 'any',
    answers: { 200: { content: { 'text/csv': text('RFC 4180, in UTF-8 with a byte order mark.') } } },
  },
  'GET /v1/timeline/state': {
    id: 'getTimelineState',
    lane: 'list',
    summary: 'Show the readable sites, services and routes at a moment',
    scope: 'any',
    answers: { 200: TimelineState },
  },
  'GET /v1/timeline/difference': {
    id: 'getTimelineDifference',
    lane: 'past',
    summary: 'Compare the readable resources at two moments',
    scope: 'any',
    answers: { 200: TimelineDifference },
  },
  'GET /v1/timeline/observations': {
    id: 'getTimelineObservations',
    lane: 'status',
    summary: 'Show the reachability of readable peers and services at a moment',
    scope: 'any',
    answers: { 200: TimelineObservations },
  },
  'GET /v1/traffic/samples': {
    id: 'getTrafficSamples',
    lane: 'status',
    summary: 'Show the traffic of a service or peer over time',
    scope: 'services.read',
    answers: { 200: TrafficSamples },
  },
  'GET /v1/traffic/clients': {
    id: 'getTrafficByClient',
    lane: 'status',
    summary: 'Show the current rates of services and their busiest clients',
    scope: 'services.read',
    answers: { 200: ClientsNow },
  },
  'GET /v1/usage': {
    id: 'getUsage',
    lane: 'search',
    summary: 'Sum the traffic of a period by service, peer, client or day',
    scope: 'services.read',
    answers: { 200: Usage },
  },
  'GET /v1/usage/routes': {
    id: 'getRouteUsage',
    lane: 'list',
    summary: 'Show the bytes and the last use of the routes that enter at this host',
    scope: 'services.read',
    orScope: 'audit.read',
    answers: { 200: RoutesUsage },
  },
  'GET /v1/measurements': {
    id: 'getMeasurement',
    lane: 'search',
    summary: "Show a service's throughput and bottleneck in a past period",
    scope: 'services.read',
    answers: { 200: Measurement },
  },
  'POST /v1/console/links': {
    id: 'createConsoleLink',
    summary: "Create a single-use sign-in secret that grants the token's read scopes",
    scope: 'any',
    transient: true,
    answers: { 201: ConsoleLink },
  },
  'POST /v1/console/sign-ins': {
    id: 'useConsoleLink',
    summary: 'Exchange the secret of a sign-in link for an access token',
    scope: 'none',
    transient: true,
    answers: { 200: TokenAnswer },
  },
  'GET /console': { id: 'getConsole', summary: 'Open the console', ...staticFile },
  'GET /console/*': { id: 'getConsoleFile', summary: 'Load a file of the console', ...staticFile },
  'GET /v1/peer/*': { id: 'readAsPeer', summary: 'The protocol between agents', ...peerOnly, answers: {} },
  'POST /v1/peer/*': { id: 'writeAsPeer', summary: 'The protocol between agents', ...peerOnly, answers: {} },
} as const satisfies Readonly<Record<string, Operation>>;

/** Each takes the request of its change, and needs `services.read` too. */
export const DRY_RUNS: Readonly<Record<string, Operation>> = Object.fromEntries(
  Object.entries<Operation>(OPERATIONS).flatMap(([name, { dryRun, id, summary, ...access }]) => {
    const twin: Operation = {
      ...access,
      id: `${id}DryRun`,
      summary: `Dry run: ${summary}`,
      lane: 'preview',
      answers: { 200: DryRunAnswer },
    };
    return dryRun ? [[dryRunPath(name), twin]] : [];
  }),
);

const byName: ReadonlyMap<string, Operation> = new Map(Object.entries({ ...OPERATIONS, ...DRY_RUNS }));

/** HEAD is GET without a body, so it asks the same. */
export const operationOf = (method: string, url: string): Operation | undefined =>
  byName.get(`${method === 'HEAD' ? 'GET' : method} ${url}`);
