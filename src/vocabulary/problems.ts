/**
 * The table of problems: the cause of each period, and each condition that is related to another problem. It says what explains what,
 * on one host and across the cluster. src/health/evaluate.ts and projections/verdict/merge.ts read it.
 */
import type { Cause } from './time/period.ts';

/** The kinds of incidents of the cluster, in the order in which they claim the hosts' reports. `other` is any further problem. */
export const FAULTS = [
  'removal',
  'outage',
  'uplink',
  'clock',
  'gateway',
  'lan',
  'lost_record',
  'other',
] as const;
export type Fault = (typeof FAULTS)[number];

/**
 * The test that ties a report to an incident at a site.
 * `reporter`: the site made the report. `either`: it made it, or is its subject. `lost`: it is the subject, or made the report about a
 * peer that it has lost. `uplink`: it owns the uplink, or reports one of a peer. `owner`: it owns the uplink.
 * `ends`: it is an entry or exit of the service. `tunnel`: it is the entry or the target. `service`: the incident affects the service.
 * `entry` and `exit`: the same, or the site alone is at fault and is that end of the service.
 * `path`: it is an end of the service, or one of the sites to which a connection to the hub leads on.
 */
export type Link =
  | 'reporter'
  | 'either'
  | 'lost'
  | 'uplink'
  | 'owner'
  | 'ends'
  | 'tunnel'
  | 'service'
  | 'entry'
  | 'exit'
  | 'path';

export interface Problem<Code extends string = string> {
  /** The condition says the same as a period of its service with one of these causes. */
  readonly repeats?: readonly Cause[];
  /** The host does not report the condition while one of these holds for the same subject, or for the whole host. */
  readonly hiddenBy?: readonly Code[];
  /** Its consequences on the same host. The lowest rank wins, and no problem explains one of a lower rank. */
  readonly explains?: {
    readonly rank: number;
    /** `peer`: its subject, and the services that have it as an end. */
    readonly reach: 'host' | 'peer' | 'service';
    readonly effects: readonly Code[];
  };
  /** Its effects begin only after its start, or only near its start and its end. By default they may begin at any time near it. */
  readonly acts?: 'after_start' | 'at_edges';
  /** A host may notice it this long after its first effects. */
  readonly lagMs?: number;
  /** The incident of the cluster that it shows. */
  readonly fault?: Fault;
  /** The incidents of the cluster that may explain it. */
  readonly follows?: Readonly<Partial<Record<Fault, Link>>>;
  /** The peers that the host has lost: the subject, or these exits of the service. */
  readonly loses?: 'peer' | 'exits' | 'target' | 'fallbacks';
  /** The host's agent did not run (`sure`), or may not have run. */
  readonly downtime?: 'sure' | 'possible';
  /** The fate of the service's traffic, for a condition without a period. */
  readonly fate?: 'fallback' | 'failed';
  /** The state of the gateway's site while the condition is critical, and the words for it. A warning degrades the site. */
  readonly site?: readonly [state: 'down' | 'degraded', text: string, ofWarning?: string];
  /** The host also tells the limited members whose exit it is: all of them, or those whose internet traffic it takes. */
  readonly concerns?: 'entries' | 'internet';
  /** An outage leaves this behind, and it says less than the outage itself. */
  readonly isAftermath?: true;
  /** Another program has changed the host's rules. */
  readonly isDrift?: true;
}

const AFTERMATH = [
  'failed',
  'lingering',
  'far_side',
  'traffic-failed',
  'traffic-lingering',
  'traffic-far-side',
] as const;
const STOPPED = ['service-direct', 'service-cut-off'] as const;
const NO_TUNNEL = ['tunnel_blocked', 'tunnel-one-way'] as const;
const OFF_STANDBY = ['standby_only', 'service-avoids-standby'] as const;
const NO_EXIT = [
  'exit_down',
  'service-on-fallback',
  'service-standby-down',
  ...STOPPED,
  ...NO_TUNNEL,
  ...AFTERMATH,
] as const;
const NO_WAY = ['peer-name-unresolved', 'peer-routing-loop'] as const;
const NO_API = ['peer-name-unresolved', 'peer-unreachable', 'peer-api-closed'] as const;
const NO_MEMBER = ['entry_removed', 'exit_removed', ...STOPPED, ...AFTERMATH] as const;

const explains = <const Code extends string>(
  rank: number,
  reach: 'host' | 'peer' | 'service',
  ...effects: readonly Code[]
) => ({ explains: { rank, reach, effects } });

const hiddenBy = <const Code extends string>(...hiddenBy: readonly Code[]) => ({ hiddenBy });
const alike = <Row, const Code extends string>(row: Row, codes: readonly Code[]) =>
  Object.fromEntries(codes.map((code) => [code, row])) as Record<Code, Row>;

const agentEnd = {
  ...explains(12, 'service', 'guard_lifted', 'agent_starting', ...AFTERMATH),
  acts: 'after_start',
  downtime: 'sure',
  fault: 'outage',
} as const;
const lostPeer = {
  ...explains(8, 'peer', 'peer-ports-closed', ...NO_EXIT),
  fault: 'outage',
  loses: 'peer',
} as const;
const ofLostPeer = { follows: { outage: 'lost' } } as const;
const halt = explains(13, 'service', ...AFTERMATH);
const noExit = explains(14, 'service', 'service-on-fallback', ...NO_TUNNEL, ...AFTERMATH);
const stopped = {
  ...noExit,
  repeats: ['exit_down', 'exit_removed', 'entry_removed', 'license_suspended', 'host_is_clone'],
} as const;
const offStandby = {
  ...explains(15, 'service', 'service-on-fallback', ...AFTERMATH),
  follows: { uplink: 'ends' },
} as const;
const detour = explains(16, 'service', ...AFTERMATH);
const noTunnel = { ...detour, follows: { removal: 'tunnel', outage: 'tunnel' } } as const;
const uplink = { fault: 'uplink', follows: { outage: 'uplink' } } as const;
const deadUplink = { ...uplink, ...explains(5, 'host', 'uplink-standby-in-use', ...OFF_STANDBY) } as const;
const clock = { fault: 'clock' } as const;
/** A hub's dial also fails when the next exit is down. */
const BEYOND_EXIT = { removal: 'service', outage: 'entry', uplink: 'service', gateway: 'path' } as const;
const failedDials = { fault: 'lan', fate: 'failed', follows: BEYOND_EXIT } as const;
const dropped = { isDrift: true, follows: { gateway: 'ends' } } as const;
const withoutLan = hiddenBy('site-lan-unreachable');
const aftermath = {
  isAftermath: true,
  follows: { ...BEYOND_EXIT, lan: 'service', lost_record: 'service', other: 'service' },
} as const;
const failed = { ...aftermath, fate: 'failed', follows: { ...aftermath.follows, lan: 'exit' } } as const;

const OF_PERIODS = {
  agent_crashed: agentEnd,
  agent_paused: { ...halt, downtime: 'sure', fault: 'outage' },
  agent_stopped: agentEnd,
  agent_starting: { ...detour, follows: { outage: 'reporter' } },
  clock_stepped: { downtime: 'possible', fault: 'outage' },
  log_stalled: { downtime: 'possible', fault: 'outage' },
  // Nobody knows what happened within it, so it explains only the restart at its end.
  log_restored: { fault: 'lost_record', acts: 'at_edges' },
  log_ended: { fault: 'lost_record' },
  exit_down: { ...noExit, fault: 'outage', loses: 'exits' },
  tunnel_blocked: noTunnel,
  standby_only: offStandby,
  exit_removed: { ...halt, fault: 'removal' },
  entry_removed: { ...halt, fault: 'removal' },
  license_suspended: halt,
  hub_silent: { follows: { outage: 'reporter' } },
  // The service carries its other routes meanwhile, so their faults have causes of their own.
  no_route: { ...halt, acts: 'at_edges' },
  local_network: { ...halt, acts: 'at_edges' },
  host_is_clone: {},
  guard_lifted: {},
  pass_failed: {},
  unencrypted: { isDrift: true },
  dropped,
  failed,
  lingering: aftermath,
  far_side: aftermath,
  exempt: {},
  bypassed: {},
} as const satisfies Record<Cause, Problem>;

const OF_CONDITIONS = {
  'left-cluster': { ...explains(1, 'host', ...NO_MEMBER), fault: 'removal' },
  'host-is-clone': explains(2, 'host', 'host_is_clone', ...STOPPED, ...AFTERMATH),
  'license-suspended': explains(3, 'host', 'license_suspended', ...STOPPED, ...AFTERMATH),
  'reconciler-failed': {
    ...explains(4, 'host', 'pass_failed', 'service-failed'),
    ...hiddenBy('agent-silent', 'not-bootstrapped'),
  },
  'local-events-lost': { follows: { lost_record: 'reporter' } },
  'changes-refused': {
    follows: { lost_record: 'reporter', clock: 'reporter' },
    ...hiddenBy('left-cluster', 'own-history-forked', 'host-is-clone'),
  },
  drift: { isDrift: true, ...hiddenBy('reconciler-failed', 'agent-silent') },

  'uplink-down': deadUplink,
  'uplink-partial': deadUplink,
  'uplink-missing': uplink,
  'uplink-ignored': uplink,
  'uplink-standby-down': uplink,
  'uplink-standby-in-use': {
    ...explains(6, 'host', ...OFF_STANDBY),
    follows: { outage: 'uplink', uplink: 'owner' },
  },

  'peer-set-aside': explains(7, 'peer', 'entry_removed', 'exit_removed'),
  // Gossip gives a silent peer up after 26 s.
  'peer-unreachable': { ...lostPeer, lagMs: 26_000, ...hiddenBy(...NO_WAY, 'left-cluster') },
  'peer-pending': { ...lostPeer, ...hiddenBy(...NO_WAY, 'host-is-clone', 'left-cluster') },
  'peer-ports-closed': {
    ...ofLostPeer,
    ...explains(9, 'peer', ...NO_EXIT),
    ...hiddenBy(...NO_WAY, 'peer-tunnel-over-tcp'),
  },
  'peer-kcp-silent': {
    ...ofLostPeer,
    ...hiddenBy(...NO_API, 'peer-links-on-api-port', 'peer-tunnel-over-tcp'),
  },
  'peer-one-sided': { ...ofLostPeer, ...hiddenBy(...NO_WAY) },
  'peer-lagging': { ...ofLostPeer, ...hiddenBy('peer-unreachable', 'peer-pending') },
  'replication-stalled': {
    follows: { outage: 'lost', clock: 'either' },
    ...hiddenBy(
      'peer-unreachable',
      'peer-unwritable',
      'peer-clock-skew',
      'peer-changes-held',
      'own-history-forked',
      'peer-forked',
      'removal-disputed',
    ),
  },
  'peer-clock-skew': clock,
  'peer-clock-off': { ...clock, ...hiddenBy('peer-clock-skew') },
  'peer-changes-held': { ...clock, ...hiddenBy('peer-clock-skew') },
  'clock-behind-log': { ...clock, ...hiddenBy('database-damaged') },

  'site-lan-unreachable': {
    fault: 'gateway',
    concerns: 'entries',
    site: ['down', 'LAN unreachable', 'a LAN is unreachable'],
  },
  'host-firewall-obstructs': {
    ...hiddenBy('host-no-privilege'),
    ...({ fault: 'gateway', concerns: 'entries', site: ['down', 'blocked by its firewall'] } as const),
  },
  'site-network-missing': explains(
    10,
    'service',
    ...(['service-source-not-kept', 'dropped', 'traffic-dropped', 'failed', 'traffic-failed'] as const),
  ),
  'service-source-not-kept': {},
  'service-without-peer': {
    ...explains(11, 'service', ...NO_MEMBER),
    fault: 'removal',
    ...hiddenBy('left-cluster'),
  },
  'service-direct': { ...stopped, ...hiddenBy('left-cluster') },
  'service-cut-off': stopped,
  'service-avoids-standby': { ...offStandby, repeats: ['standby_only'] },
  'service-on-fallback': { ...detour, fault: 'outage', loses: 'target', fate: 'fallback' },
  'service-standby-down': {
    fault: 'outage',
    loses: 'fallbacks',
    ...hiddenBy('service-direct', 'service-cut-off'),
  },
  'service-network-local': { repeats: ['local_network'] },
  'service-failed': { repeats: ['pass_failed'], ...hiddenBy('reconciler-failed') },
  'service-dials-fail': { ...failedDials, ...hiddenBy('service-dials-time-out', 'site-lan-unreachable') },
  'service-dials-time-out': { ...failedDials, ...withoutLan },
  'tunnel-one-way': {
    ...noTunnel,
    repeats: ['tunnel_blocked'],
    ...hiddenBy('reconciler-failed', 'peer-unreachable', 'peer-pending'),
  },

  'traffic-unencrypted': { isDrift: true, repeats: ['unencrypted'] },
  'traffic-dropped': { ...dropped, ...withoutLan, repeats: ['dropped'] },
  'traffic-failed': { ...failed, ...withoutLan, repeats: ['failed'] },
  'traffic-lingering': { ...aftermath, repeats: ['lingering'] },
  'traffic-far-side': { ...aftermath, repeats: ['far_side'] },
  'traffic-exempt': { repeats: ['exempt'] },

  ...alike(hiddenBy('host-not-linux'), ['host-no-privilege', 'kernel-old']),
  ...alike(hiddenBy('kernel-no-nftables', 'host-no-privilege'), ['kernel-no-tproxy', 'kernel-no-expression']),
  'kernel-no-arp-tables': hiddenBy('host-no-privilege', 'kernel-no-nftables', 'kernel-no-macvlan'),
  'kernel-no-owner-flag': hiddenBy('host-no-privilege', 'kernel-no-nftables'),
  'agent-silent': hiddenBy(
    'settings-invalid',
    'port-taken',
    'kernel-no-tproxy',
    'kernel-no-expression',
    'database-damaged',
    'peer-key-missing',
  ),
  ...alike(hiddenBy('agent-silent'), ['agent-version-differs', 'projections-behind']),
  'not-bootstrapped': hiddenBy('agent-silent', 'projections-behind'),
  'api-certificate-expiring': hiddenBy('api-certificate-expired'),
  'unit-of-other-program': hiddenBy('unit-missing'),
  'unit-runs-as-root': hiddenBy('unit-missing', 'unit-of-other-program'),
  'measurements-not-stored': hiddenBy('host-disk-low'),
  'service-unused': hiddenBy(
    'service-bridged',
    'service-without-route',
    'service-without-peer',
    'service-failed',
  ),
  'own-address-lost': hiddenBy('host-is-clone', 'left-cluster'),
  'own-address-unused': hiddenBy('own-address-lost'),
  'lost-history-found': hiddenBy('left-cluster', 'own-history-forked'),
  'peer-api-closed': hiddenBy(...NO_WAY, 'peer-unreachable'),
  'peer-carrier-closed': hiddenBy(...NO_API, 'peer-links-on-api-port'),
  'peer-calls-back': hiddenBy('peer-name-unresolved', 'peer-links-on-api-port'),
  'peer-tunnel-closed': hiddenBy(...NO_API, 'peer-tunnel-over-tcp'),
  'peer-udp-throttled': hiddenBy('peer-unreachable', 'peer-kcp-silent'),
  'peer-unwritable': hiddenBy('peer-unreachable'),
  'trust-roots-missing': hiddenBy('trust-root-refused'),
  'license-missing': hiddenBy('not-bootstrapped', 'agent-silent'),
  'license-untrusted': hiddenBy('trust-roots-missing', 'trust-root-refused'),
  'license-nodes-used': hiddenBy('peer-set-aside'),
  'reconciler-restrained': hiddenBy('reconciler-failed', 'agent-silent'),
  // biome-ignore format: a list of codes
  ...alike(hiddenBy('host-no-privilege'), [
    'kernel-no-nftables', 'kernel-no-macvlan', 'kernel-no-tun', 'kernel-no-bbr', 'kernel-no-ipv6',
    'host-xtables', 'parent-interface-missing', 'host-firewall-closed',
    'host-flowtable', 'host-forward-rules-bypassed', 'host-translation-missed', 'host-firewall-undecided',
    'host-firewall-skips-tunnel', 'host-firewall-opened', 'host-firewall-closes-lan',
  ]),
  'host-firewall-blocks-internet': { ...hiddenBy('host-no-privilege'), concerns: 'internet' },
  // biome-ignore format: a list of codes
  ...alike(hiddenBy('left-cluster'), [
    'site-incomplete', 'site-networks-overlap', 'site-same-subnet', 'access-rule-cancelled', 'access-flows-not-ended', 'own-history-forked',
    'removal-disputed', 'removal-not-received', 'former-member-changes-ignored', 'removal-not-final',
    'events-refused', 'log-share-low', 'service-any-source', 'one-full-member', 'no-backup',
    'peer-ignores-invitations', 'peer-ignores-locks', 'peer-ignores-roles', 'peer-ignores-access-rules',
    'peer-ignores-routes',
  ]),
  // biome-ignore format: these only hide others
  ...alike({}, [
    'host-not-linux', 'settings-invalid', 'port-taken', 'database-damaged', 'peer-key-missing',
    'api-certificate-expired', 'unit-missing', 'host-disk-low', 'service-bridged', 'service-without-route',
    'peer-name-unresolved', 'peer-routing-loop', 'peer-tunnel-over-tcp', 'peer-links-on-api-port',
    'peer-forked', 'trust-root-refused',
  ]),
} as const;

export type ProblemCode = Cause | keyof typeof OF_CONDITIONS;

export const PROBLEMS: Readonly<Record<ProblemCode, Problem<ProblemCode>>> = {
  ...OF_PERIODS,
  ...OF_CONDITIONS,
};

const ROWS: ReadonlyMap<string, Problem> = new Map(Object.entries(PROBLEMS));
const UNRELATED: Problem = {};

/** A condition without a row, such as one of a newer agent, is an incident of its own. */
export const problemOf = (code: string): Problem => ROWS.get(code) ?? UNRELATED;

export const isAgentEnd = (code: string): boolean => problemOf(code).downtime === 'sure';

/** The events that begin and end the outages of a service. Each list is one state, of TCP or of the tunnel, which its last event sets. */
export const OUTAGE_EVENTS = [
  ['service.unreachable', 'service.standby_only', 'service.reachable'],
  ['service.tunnel_down', 'service.tunnel_standby_only', 'service.tunnel_up'],
];

/** The subject of the one record that stands for all findings of a condition beyond the first few. */
export const FURTHER_SUBJECTS = 'further subjects';
