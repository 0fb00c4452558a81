import { wayText } from '../../src/vocabulary/direct-paths.ts';
import { choiceSuffix, choiceText } from '../../src/vocabulary/net/route-choice.ts';
import { siteText } from '../../src/vocabulary/sites.ts';
import { ruleText, type WordedRule } from '../../src/vocabulary/text/access-text.ts';
import { HEADLINES, measureText } from '../../src/vocabulary/text/deviation-text.ts';
import { printable } from '../../src/vocabulary/text/printable.ts';
import { reachText } from '../../src/vocabulary/text/role-text.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { EventData, EventType } from '../catalogue.ts';
import { CATALOGUE, isKnownType } from '../catalogue.ts';
import type { Actor, AnyEvent } from '../envelope.ts';
import { figuresText } from '../line-test.ts';
import { FALLBACK_TEXTS } from './fallback-text.ts';
import { networksText } from './networks-text.ts';
import { carryingText, switchText, uplinksText } from './uplink-text.ts';

export { printable };

/** Gives an id (`svc_...`, `peer_...`, `cli_...`) the name people know it by; undefined when it has none. */
export type NameOf = (id: string) => string | undefined;

/** Whether a text is a full id of any kind, not a name. */
export const isId = (text: string): boolean => /^[a-z]{3,4}_[0-9A-HJKMNP-TV-Z]{26}$/.test(text);

/** The default name of the credential that the bootstrap of a peer created. */
export const bootstrapName = (peerName: string): string => `${peerName}-admin`;

/** The name of a credential or peer, or its id if it has none; `system` and `recovery` for actors without an id. */
export const actorName = ({ kind, id }: Pick<Actor, 'kind' | 'id'>, nameOf: NameOf): string =>
  id === null ? kind : printable(nameOf(id) ?? id);

type Sentence<T extends EventType> = (
  data: EventData[T],
  entity: string,
  name: (id: string) => string,
) => string;

const cidrs = (source: string | null | undefined, dest: string | null | undefined): string =>
  `${source ?? 'anywhere'} -> ${dest ?? 'anywhere'}`;

/** `name=lon, bandwidth_limit_mbps=50`: only what is there; peers by name. */
const settings = (data: Readonly<Record<string, unknown>>, name: (id: string) => string): string =>
  Object.entries(data)
    .filter(([key, value]) => value !== undefined && key !== 'service_id')
    .map(([key, value]) => `${key}=${settingText(key, value, name)}`)
    .join(', ');

function settingText(key: string, value: unknown, name: (id: string) => string): string {
  if (value === null) return key === 'source_cidr' || key === 'dest_cidr' ? 'anywhere' : 'none';
  if (Array.isArray(value)) return value.join(',');
  return key.endsWith('_peer_id') ? name(String(value)) : String(value);
}

/** Said of an event that the role of its origin does not allow. */
export const REFUSED = 'refused: its host is a limited member';

/** Ends a line about a change. The operator's words come last, so they cannot pass for a remark of the agent. */
export const reasonSuffix = (reason: string | undefined): string =>
  reason === undefined ? '' : ` -- reason: ${reason}`;

const inclusion = (
  {
    routes: [first = '', ...more],
    service_id,
  }: { readonly routes: readonly string[]; readonly service_id: string },
  isIncluded: boolean | null,
  name: (id: string) => string,
): string =>
  `${isIncluded === false ? 'excluded from' : 'included in'} ` +
  `${more.length === 0 ? `route ${name(first)}` : `${more.length + 1} routes`} of ${name(service_id)}`;

const time = (ms: number): string => new Date(ms).toISOString();
const count = (n: number, what: string): string => `${n} ${what}${n === 1 ? '' : 's'}`;
const short = (digest: string): string => digest.slice(0, 12);
const lastOf = (attempts: number): string => (attempts > 1 ? ` (the last of ${attempts} attempts)` : '');

const andMore = ({ length }: readonly string[]): string => (length > 1 ? ` (and ${length - 1} more)` : '');
const some = (ids: readonly string[], name: (id: string) => string): string =>
  `${name(ids[0] ?? '')}${andMore(ids)}`;

/** Each event of a summary behind its times of day, in UTC. */
export const dampedSentences = (
  { events, occurrences }: EventData['flapping.summarised'],
  nameOf: NameOf,
  describe = describeEvent,
): readonly string[] =>
  events.flatMap(({ type, entities, data }, index) => {
    const [entity] = entities;
    if (entity === undefined) return [];
    const times = occurrences
      .filter(({ event }) => event === index)
      .map(({ at_ms }) => time(at_ms).slice(11, 19));
    const text = describe({ type, entity, data, version: 1 } as AnyEvent, nameOf);
    return `at ${times.join(', ')} ${text}${andMore(entities)}`;
  });

const began: Sentence<'condition.began' | 'drift.traffic_began'> = (
  { traffic, severity, text, since },
  entity,
  name,
) =>
  traffic === undefined
    ? `${severity} since ${utcText(since)}: ${text}`
    : `service ${name(entity)}: ${HEADLINES[traffic.outcome]} since ${utcText(since)} (${measureText(traffic)})`;

const ended: Sentence<'condition.ended' | 'drift.traffic_ended'> = (
  { traffic, code, subject, until, times },
  entity,
  name,
) =>
  `${traffic ? `service ${name(entity)}: ${code}` : `${code}${subject === null ? '' : ` of ${subject}`}`} ended at ${utcText(until)}` +
  `${times === 1 ? '' : `, after ${times} times`}${traffic ? ` (${measureText(traffic)})` : ''}`;

/** `lost at least 7 local events between ... and ...: its disk went back to an earlier state`. */
export const lossText = (
  loss: Pick<EventData['log.lost'], 'restored' | 'count' | 'from' | 'until'>,
): string =>
  loss.from === null
    ? `lost or altered local events before ${utcText(loss.until)}`
    : `lost at least ${count(loss.count, 'local event')} between ${utcText(loss.from)} and ${utcText(loss.until)} ` +
      (loss.restored
        ? 'in a restore or a rewind'
        : 'without a recorded restore, as after a return to a snapshot');

/** `peer paris removed (2026-12-26 01:33:55 UTC, by hq-admin) -- reason: stolen`. */
export const droppedText = ({ text, time, actor, reason }: EventData['history.change_dropped']): string =>
  `${text} (${utcText(time)}, by ${actor})${reasonSuffix(reason)}`;

const explained = ({ reason, events }: EventData['change.explained']): string =>
  `reason for the next ${events === 1 ? 'event' : `${events} events`}: ${reason}`;

const configured: Sentence<'agent.configured'> = ({ settings: now, previous }, _, name) =>
  previous === null
    ? `agent settings recorded: ${settings(now, name)}`
    : `agent settings changed: ${Object.keys({ ...previous, ...now })
        .filter((key) => previous[key] !== now[key])
        .sort()
        .map((key) => `${key} from ${previous[key] ?? 'its default'} to ${now[key] ?? 'its default'}`)
        .join(', ')}`;

const ruleAdded = (
  d: WordedRule & { readonly number: number },
  entity: string,
  name: (id: string) => string,
) => `access rule ${name(entity) === entity ? d.number : name(entity)} added: ${ruleText(d, name)}`;
const ruleEnded = (verb: string) => (d: WordedRule, entity: string, name: (id: string) => string) =>
  `access rule ${name(entity)} ${verb}: ${ruleText(d, name)}`;

const SENTENCES: { readonly [T in EventType]: Sentence<T> } = {
  'cluster.created': (d) => `cluster ${d.name ?? d.cluster_id} created for ${d.customer_id}`,
  'cluster.initialised': (d) => `cluster ${d.cluster_id} initialised${d.forced ? ' by force' : ''}`,
  'cluster.lock_acquired': (d) =>
    `cluster lock taken by ${d.holder} for ${d.purpose} until ${time(d.expires_at_ms)}`,
  'cluster.lock_released': (d) => `cluster lock ${d.broken ? 'broken' : 'given back'} (fence ${d.fence})`,
  'license.installed': ({ license }) =>
    `license ${license.license_id} installed: ${count(license.max_nodes, 'node')}, ${count(license.max_services, 'service')}, until ${license.expires_at}`,
  'admission.closed': () => 'cluster closed: new hosts need an invitation',
  'admission.opened': () => 'cluster opened: any host that has the license can join',
  'invitation.created': (d, entity) => `invitation ${entity} created, valid until ${time(d.expires_at_ms)}`,
  'invitation.limited': (d, entity) =>
    `invitation ${entity} admits a limited member that ${reachText(d.reach)}`,
  'invitation.replaces': (d, entity, name) =>
    `invitation ${entity} admits the successor of ${name(d.peer_id)}`,
  'invitation.client_networks_set': (d, entity) =>
    `invitation ${entity} grants the client networks ${d.client_networks.join(', ')}`,
  'invitation.overlaps_confirmed': (d, entity, name) =>
    `invitation ${entity} may overlap the networks of ${d.covers.map((id) => name(id)).join(', ')}`,
  'invitation.site_allowed': (d, entity, name) =>
    `invitation ${entity} admits a gateway of ${siteText(d.site_id, name) ?? 'a new site'}`,
  'invitation.shared': (d, entity) => `invitation ${entity} lets ${count(d.uses, 'host')} wait for admission`,
  'invitation.host_admitted': (d, _, name) =>
    `host ${d.name} (${[d.address, ...d.macs.slice(0, 1)].join(', ')}) admitted to site ${name(d.site_id)}`,
  'invitation.standby_hub_allowed': (_, entity) => `invitation ${entity} admits the standby hub`,
  'invitation.used': (d, entity, name) => `invitation ${entity} used by ${name(d.peer_id)}`,
  'invitation.revoked': (_, entity) => `invitation ${entity} revoked`,
  'peer.registered': (d) => `peer ${d.name} registered at ${d.address}`,
  'peer.admitted': (d, _, name) => `peer ${d.name ?? name(d.peer_id)} admitted at ${d.address}`,
  'peer.updated': (d, entity, name) => `peer ${name(entity)} updated: ${settings(d, name)}`,
  'peer.moved': (d, entity, name) => `peer ${name(entity)} moved from ${d.from} to ${d.to}`,
  'peer.address_adopted': (d, entity, name) =>
    `peer ${name(entity)} is reached at ${d.outside}, through a NAT to ${d.inside}`,
  'peer.ports_announced': (d, entity, name) => `peer ${name(entity)} announced ${settings(d, name)}`,
  'peer.ports_set': (d, entity, name) => `peer ${name(entity)} updated: ${settings(d, name)}`,
  'peer.forward_rules_set': (d, entity, name) => `peer ${name(entity)} updated: ${settings(d, name)}`,
  'peer.settings_set': (d, entity, name) => `peer ${name(entity)} updated: ${settings(d, name)}`,
  'peer.uplinks_set': (d, entity, name) => `uplinks of peer ${name(entity)} set to ${uplinksText(d)}`,
  'peer.uplinks_announced': (d, entity, name) =>
    `peer ${name(entity)} announced the addresses of its uplinks: ${
      Object.entries(d.uplink_addresses)
        .map(([uplink, ips]) => `${uplink} has ${ips.join(' and ') || 'none'}`)
        .join(', ') || 'none'
    }`,
  'peer.client_networks_set': (d, entity, name) =>
    `client networks of peer ${name(entity)} set to ${d.client_networks.join(', ') || 'none'}`,
  'peer.limited': (d, entity, name) =>
    `peer ${name(entity)} is limited${d.consent ? '' : ` after its event ${d.last_seq}`}, and ${reachText(d.reach)}`,
  'peer.limit_accepted': (_, entity, name) => `peer ${name(entity)} accepted its limit`,
  'peer.raised': (d, entity, name) => `peer ${name(entity)} is a full member after its event ${d.last_seq}`,
  'peer.left': (d, _, name) => `peer ${name(d.peer_id)} left the cluster`,
  'peer.removed': (d, _, name) =>
    d.extends === undefined
      ? `peer ${name(d.peer_id)} removed; its history stands up to event ${d.last_seq}`
      : `peer ${name(d.peer_id)} stays removed; its history stands up to event ${d.last_seq}, which had been received before`,
  'peer.history_pinned': (d, entity, name) =>
    `history of former member ${name(entity)} ends at its event ${d.last_seq} (${short(d.hash)})`,
  'peer.forked': (d, _, name) =>
    `peer ${name(d.peer_id)} signed two histories; its events are ignored from number ${d.seq} on (${d.first.id}, ${d.second.id})`,
  'peer.site_set': (d, entity, name) =>
    `peer ${name(entity)} is ${d.site_id === null ? 'no longer a gateway' : `a gateway of site ${name(d.site_id)}`}`,
  'peer.gateway_activated': (d, entity, name) =>
    `peer ${name(entity)} holds the shared address of site ${name(d.site_id)}`,
  'site.created': (d) => `site ${d.name} created`,
  'site.updated': (d, entity, name) => `site ${name(entity)} updated: ${settings(d, name)}`,
  'site.settings_set': (d, entity, name) => `site ${name(entity)} updated: ${settings(d, name)}`,
  'site.networks_declared': (d, entity, name) =>
    `site ${name(entity)} waits for a gateway, with ${d.declared_networks.join(', ')}`,
  'site.local_networks_set': (d, entity, name) =>
    `local networks of site ${name(entity)} set to ${d.local_networks.join(', ') || 'none'}`,
  'site.networks_blocked': (d, entity, name) =>
    `former networks of site ${name(entity)} blocked: ${d.networks.join(', ')}`,
  'site.networks_released': (d, entity, name) =>
    `former networks of site ${name(entity)} released: ${d.networks.join(', ')}`,
  'network.released': (d) => `protected networks released: ${d.networks.join(', ')}`,
  'site.deleted': (_, entity, name) => `site ${name(entity)} deleted`,
  'site.layout_set': (d, _, name) =>
    d.hub_id === null
      ? 'sites disconnected'
      : `sites connected through ${name(d.hub_id)}; branches reach ${d.branches_reach === 'all' ? 'each other' : 'only that site'}`,
  'site.standby_hub_set': (d, _, name) =>
    d.standby_hub_id === null ? 'standby hub removed' : `site ${name(d.standby_hub_id)} is the standby hub`,
  'site.direct_paths_set': (d) =>
    `direct paths between branches turned ${d.direct_paths === 'auto' ? 'on' : 'off'}`,
  'site.link_set': (d, _, name) =>
    `sites ${d.site_ids.map((id) => name(id)).join(' and ')} ${d.linked ? 'linked directly' : 'unlinked'}`,
  'site.services_retired': () => 'connections between the sites follow from the table of sites',
  'access.rule_added': ruleAdded,
  'access.extended_rule_added': ruleAdded,
  'access.rule_deleted': ruleEnded('deleted'),
  'access.extended_rule_deleted': ruleEnded('deleted'),
  'access.rule_expired': ruleEnded('expired'),
  'service.created': (d, _, name) =>
    `service ${d.name} created: ${name(d.source_peer_id)} -> ${name(d.target_peer_id)} over ${d.transport_type}`,
  'service.updated': (d, entity, name) => `service ${name(entity)} updated: ${settings(d, name)}`,
  'service.settings_set': (d, entity, name) => `service ${name(entity)} updated: ${settings(d, name)}`,
  'service.fallbacks_set': (d, entity, name) =>
    `fallback exits of service ${name(entity)} set to ${d.fallback_peer_ids.map((id) => name(id)).join(', ') || 'none'}`,
  'service.site_link_set': (d, entity, name) =>
    `service ${name(entity)} ${d.site_link === null ? 'no longer connects' : 'connects'} two sites`,
  'service.connection_set': (d, entity, name) =>
    `service ${name(entity)} is the connection from ${name(d.gateway_id)} to site ${name(d.to_site_id)}`,
  'service.lock_set': (d, entity, name) => `service ${name(entity)} ${d.locked ? 'locked' : 'unlocked'}`,
  'service.keep_source_set': (d, entity, name) =>
    `service ${name(entity)} shows ${d.keep_source ? "the clients' own addresses" : "the exit's address"}`,
  'service.class_set': (d, entity, name) => `class of service ${name(entity)} set to ${d.traffic_class}`,
  'service.standby_use_set': (d, entity, name) =>
    `service ${name(entity)} ${d.use_standby ? 'may use' : 'never uses'} standby uplinks`,
  'service.flows_reset': (_, entity, name) => `connections of service ${name(entity)} reset`,
  'service.chosen_flows_reset': (d, entity, name) =>
    `connections of service ${name(entity)} reset: ${cidrs(d.source_cidr, d.dest_cidr)}${choiceSuffix(d)}`,
  'service.deleted': (_, entity, name) => `service ${name(entity)} deleted with its routes`,
  'route.added': (d, _, name) =>
    `route ${d.number} added to ${name(d.service_id)}: ${cidrs(d.source_cidr, d.dest_cidr)}, priority ${d.priority}`,
  'route.narrow_added': (d, _, name) =>
    `route ${d.number} added to ${name(d.service_id)}: ${cidrs(d.source_cidr, d.dest_cidr)}${choiceSuffix(d)}, priority ${d.priority}`,
  'route.site_added': (d, _, name) =>
    `route ${d.number} added to ${name(d.service_id)}: ` +
    `${cidrs(siteText(d.source_site_id, name) ?? d.source_cidr, siteText(d.dest_site_id, name) ?? d.dest_cidr)}${choiceSuffix(d)}, priority ${d.priority}`,
  'route.choice_set': (d, entity, name) =>
    `route ${name(entity)} of ${name(d.service_id)} set to ${choiceText(d)}`,
  'route.updated': (d, entity, name) =>
    `route ${name(entity)} of ${name(d.service_id)} updated: ${settings(d, name)}`,
  'route.include_local_set': (d, _, name) => `local networks ${inclusion(d, d.include_local, name)}`,
  'route.include_site_set': (d, _, name) =>
    `the entry's client networks ${inclusion(d, d.include_site, name)}`,
  'route.settings_set': ({ routes, ...d }, _, name) =>
    `route ${some(routes, name)} of ${name(d.service_id)} updated: ${settings(d, name)}`,
  'route.deleted': (d, entity, name) => `route ${name(entity)} of ${name(d.service_id)} deleted`,
  'credential.created': (d, _, name) => `credential ${name(d.client_id)} created with ${d.scopes.join(', ')}`,
  'credential.issued': (d, _, name) => `credential ${name(d.client_id)} created with ${d.scopes.join(', ')}`,
  'credential.named': (d, entity) => `credential ${entity} named ${d.name}`,
  'credential.rotated': (d, entity, name) =>
    `secret of ${name(entity)} rotated; the previous one is accepted until ${time(d.previous_valid_until_ms)}`,
  'credential.revoked': (_, entity, name) => `credential ${name(entity)} revoked`,
  'token.revoked': (d, entity, name) => `a token of ${name(entity)} revoked: ${d.reason}`,
  'token.revoked_locally': (d, entity, name) =>
    `a token of ${name(entity)} revoked on this host: ${d.reason}`,
  'history.rewound': (d) =>
    `history rewound at ${utcText(d.at)}: dropped ${count(d.changes, 'change')} ${d.dropped_by === 'host' ? 'on the rewinding host' : 'on the other hosts'}, ` +
    `from event ${d.abandons[0]?.seq} on${reasonSuffix(d.reason)}`,
  'history.change_dropped': (d) =>
    `dropped by a rewind${d.repeated ? ' and made again' : ''}: ${droppedText(d)}`,
  'change.explained': explained,
  'change.explained_locally': explained,
  'credential.used': (d, _, name) => `credential ${name(d.client_id)} used`,
  'credential.refused': (d, entity, name) =>
    `${d.method} ${d.path.split('/').map(name).join('/')} by ${name(entity)} refused: ${d.code}${lastOf(d.attempts)}`,
  'credential.sign_in_failed': (d, entity, name) =>
    `sign-in as ${name(entity)} failed: ${d.reason}${lastOf(d.attempts)}`,
  'license.state_changed': (d) => `license ${d.license_id} went from ${d.from ?? 'none'} to ${d.to}`,
  'agent.started': (d) => `agent ${d.version} started on Linux ${d.kernel}, Node ${d.node}`,
  'agent.configured': configured,
  'agent.stopped': (d) => `agent stopped: ${d.reason}`,
  'agent.crashed': (d) =>
    `the previous run of the agent ended uncleanly; last known alive at ${d.last_alive_at}`,
  'host.reset': () => 'the host had lost power, or was reset',
  'guard.lifted': () => 'guard lifted: services with on_failure reject go directly until the agent starts',
  'networks.changed': (d, _, name) => networksText(d, name),
  'routing.rules_changed': ({ rules }) =>
    `routing rules of other programs that bear on the agent's: ${rules.join(', ') || 'none'}`,
  'agent.paused': (d) => `the agent did not run for ${Math.round(d.pause_ms / 1_000)} s`,
  'clock.stepped': ({ step_ms }) =>
    `the clock jumped ${step_ms > 0 ? 'ahead' : 'back'} by ${Math.round(Math.abs(step_ms) / 1_000)} s`,
  'log.stalled': (d) => `the log could not be written since ${d.since}; the events that waited follow`,
  'log.restored': (d) =>
    `log restored to position ${d.position}, from the backup of ${time(Date.parse(d.backup_created_at))}`,
  'log.rewound': (d, _, name) =>
    `log rewound to position ${d.position}: dropped the events of ${name(d.origin)} from number ${d.from_seq} on`,
  'log.lost': (d, _, name) => `this host ${lossText(d)}; ${name(d.witness)} holds its signature over them`,
  'log.resumed': ({ caught_up_with: member }, _, name) =>
    `changes resumed after a restore, ${member === null ? 'without asking a member' : `caught up with ${name(member)}`}`,
  'handshake.succeeded': (d, _, name) =>
    `handshake with ${name(d.peer_id)} at ${d.address} succeeded${d.initiator ? ', begun here' : ', begun there'}`,
  'handshake.failed': (d, _, name) =>
    `handshake with ${d.peer_id === null ? (d.address ?? 'an unknown peer') : name(d.peer_id)} failed: ${d.reason}`,
  'peer.unreachable': (d, _, name) => `peer ${name(d.peer_id)} unreachable: ${d.reason}`,
  'peer.reachable': (d, _, name) => `peer ${name(d.peer_id)} reachable again`,
  'peer.path_failed': (d, entity, name) => switchText(d, name(entity), 'failed'),
  'peer.path_restored': (d, entity, name) => switchText(d, name(entity), 'restored'),
  'peer.standby_began': (d, entity, name) =>
    `standby to peer ${name(entity)} in use: ${d.reason}; ${carryingText(d)}`,
  'peer.standby_ended': (d, entity, name) =>
    `standby to peer ${name(entity)} left: ${d.reason}; ${carryingText(d)}`,
  'peer.silence_began': (d, entity, name) =>
    `peer ${name(entity)} has not been heard for ${Math.round(d.heard_ago_ms / 1_000)} s`,
  'peer.silence_ended': (d, entity, name) =>
    `peer ${name(entity)} was not heard for ${Math.round((d.heard_ago_ms - d.ended_ago_ms) / 1_000)} s`,
  'peer.fallback_began': (d, entity, name) => FALLBACK_TEXTS[d.fallback].began(name(entity)),
  'peer.fallback_ended': (d, entity, name) => FALLBACK_TEXTS[d.fallback].ended(name(entity)),
  'service.unreachable': (d, entity, name) => `target of service ${name(entity)} unreachable: ${d.reason}`,
  'service.reachable': (_, entity, name) => `target of service ${name(entity)} reachable again`,
  'service.tunnel_down': (d, entity, name) => `tunnel of service ${name(entity)} down: ${d.reason}`,
  'service.standby_only': (d, entity, name) =>
    `service ${name(entity)} waits for an active uplink: ${d.reason}`,
  'service.tunnel_standby_only': (d, entity, name) =>
    `tunnel of service ${name(entity)} waits for an active uplink: ${d.reason}`,
  'service.tunnel_up': (_, entity, name) => `tunnel of service ${name(entity)} up again`,
  'service.exit_changed': (d, entity, name) =>
    `${d.plane === 'tcp' ? 'TCP' : 'non-TCP traffic'} of service ${name(entity)} switched to exit ${name(d.peer_id)}${d.reason === null ? '' : `: ${d.reason}`}`,
  'site.way_changed': (d, entity, name) => `traffic to site ${name(entity)} ${wayText(d.reason)}`,
  'service.line_tested': (d, entity, name) =>
    `line of service ${name(entity)} to ${name(d.exit_peer_id)} tested: ${figuresText(d)}`,
  'tunnel.passed_by': (_, entity, name) =>
    `tunnel to ${name(entity)} silent: non-TCP traffic goes directly, not encrypted`,
  'tunnel.resumed': (_, entity, name) => `tunnel to ${name(entity)} in use again`,
  'clock.skew_detected': (d, _, name) =>
    `clock of ${name(d.peer_id)} is ${Math.abs(d.skew_ms)} ms ${d.skew_ms < 0 ? 'behind' : 'ahead'}`,
  'origin.quarantined': (d, _, name) =>
    `peer ${name(d.origin)} quarantined: it signed two different events as its number ${d.seq} (${d.first}, ${d.second})`,
  'checkpoint.inconsistent': (d, _, name) =>
    `${name(d.origin)} signed a checkpoint over its first ${d.size} events that contradicts its earlier signatures: its history was altered`,
  'reconcile.applied': (d) =>
    `${d.reconciler} applied ${count(d.changes, 'change')} up to position ${d.position} (digest ${short(d.digest)})`,
  'reconcile.failed': (d) => `${d.reconciler} failed at position ${d.position}: ${d.reason}`,
  'drift.found': (d) => {
    const who = d.program === null ? '' : ` by ${d.program}${d.pid === null ? '' : ` (pid ${d.pid})`}`;
    const [first] = d.differences;
    return `${d.reconciler} drifted${who}: ${count(d.total, 'difference')}${first === undefined ? '' : `, first ${first.item}`}`;
  },
  'drift.repaired': (d) =>
    `${d.reconciler} repaired ${count(d.total, 'difference')} (digest ${short(d.digest)})`,
  'condition.began': began,
  'condition.identified': ({ code, subject, about }) =>
    `${code} of ${subject} concerns ${about ? `${about.kind} ${about.id}` : 'this host'}`,
  'condition.ended': ended,
  'drift.traffic_began': began,
  'drift.traffic_counted': ({ traffic, code }, entity, name) =>
    `service ${name(entity)}: ${code} lasts${traffic ? ` (at least ${measureText(traffic)})` : ''}`,
  'drift.traffic_ended': ended,
  'flapping.started': (d, _, name) => `flapping of ${some(d.entities, name)}: further events are summarised`,
  'flapping.summarised': (d, _, name) =>
    `while flapping: ${dampedSentences(d, name).join('; ') || 'events of another scope'}`,
  'flapping.ended': (d, _, name) =>
    `damping of ${some(d.entities, name)} ended: the last state is recorded again`,
  'recovery.used': (d) => `recovery token used for ${d.method} ${d.path}`,
  'audit.exported': (d, entity, name) =>
    d.format === 'copy'
      ? `copy of the record of ${name(entity)} exported`
      : `${d.is_filtered ? 'part of the ' : ''}history exported as ${d.format}${d.without_license ? ', without the license' : ''}`,
  'audit.sealed': (d) => `audit bundle sealed: its SHA256SUMS has the hash ${d.sha256}`,
};

/** One line for a person. Control characters that a peer's data may hold never reach the terminal. */
export function describeEvent(event: AnyEvent, nameOf: NameOf = () => undefined): string {
  const name = (id: string): string => nameOf(id) ?? id;
  if (!isKnownType(event.type)) return describeUnknown(event, nameOf);
  if (event.version > CATALOGUE[event.type].version)
    return printable(newer(event, name, `version ${event.version}, `));
  return printable(sentence(event.type, event, name));
}

export const describeUnknown = (event: AnyEvent, nameOf: NameOf): string =>
  printable(newer(event, (id) => nameOf(id) ?? id, ''));

/** What a newer peer wrote: we do not know what it means, but not hide what it says. */
function newer(event: AnyEvent, name: (id: string) => string, version: string): string {
  const { type, entity, data } = event as {
    readonly type: string;
    readonly entity: string;
    readonly data: object;
  };
  const said = Object.entries(data).map(
    ([key, value]) => `${key}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  );
  const text = said.join(', ');
  return `${type} of ${name(entity)} (${version}of a newer Arctic)${text === '' ? '' : `: ${text.length > 200 ? `${text.slice(0, 200)}...` : text}`}`;
}

function sentence<T extends EventType>(type: T, event: AnyEvent, name: (id: string) => string): string {
  try {
    return SENTENCES[type](event.data as EventData[T], event.entity, name);
  } catch {
    // A newer version of a known type may lack what the sentence speaks of.
    return `${type} of ${name(event.entity)} (version ${event.version})`;
  }
}
