/** The present state of each site, as one host knows it. `status`, `doctor`, the metrics and the console print it. Pure. */
import { problemOf } from '../../src/vocabulary/problems.ts';
import { isPartial } from '../../src/vocabulary/time/period.ts';
import {
  type Gateway,
  indexSites,
  isOutage,
  type JudgedLink,
  type Site,
  type SiteIndex,
  type SiteInput,
  type SiteLink,
} from './site-index.ts';
import { listText } from './story-text.ts';
import { statusOf, statusText } from './words.ts';

export type { SiteInput, SiteLink };

/** The worst first. `no_hub`: the site works, but every hub is down. `unknown`: this host has no word of it. `waiting` is no fault. */
export const SITE_STATES = [
  'down',
  'no_gateway',
  'not_connected',
  'degraded',
  'no_hub',
  'unknown',
  'connected',
  'waiting',
] as const;

export interface SiteState {
  readonly id: string;
  readonly name: string;
  readonly role: 'hub' | 'standby_hub' | 'branch';
  readonly state: (typeof SITE_STATES)[number];
  /** The state in a few words, such as `on standby uplink`. */
  readonly text: string;
  /** Of the state `down`. */
  readonly since: string | null;
  /** `is_up` is null if this host cannot tell. */
  readonly gateways: readonly (Gateway & { readonly is_up: boolean | null })[];
  /** `direct` or `through hq`: how this host reaches the site. The site's own detours and links follow. */
  readonly path: string | null;
  readonly rtt_ms: number | null;
  /** Of the links that have an end at the site, as far as their entries have answered. */
  readonly bits_per_second: number | null;
  /** Those that begin at the site. */
  readonly links: readonly SiteLink[];
}

type Health = Pick<SiteState, 'state' | 'text' | 'since'>;

const health = (
  state: Health['state'],
  text = state.replace('_', ' '),
  since: string | null = null,
): Health => ({ state, text, since });
const isOnFallback = ({ exit_id, to_id }: SiteLink): boolean => exit_id !== null && exit_id !== to_id;
const ownFault = ({ faults }: JudgedLink) =>
  faults.find((one) => !one.hub && !isPartial(one) && one.cause !== 'agent_starting');

/** Undefined while the gateway in use is up. */
function ofLostGateways(site: Site, inUse: Gateway, index: SiteIndex): Health | undefined {
  const lost = site.gateways.filter((one) => index.isUp(one) === false);
  if (!lost.includes(inUse)) return undefined;
  const began = index.incidentsAt(site.id).find(({ cause }) => problemOf(cause).fault === 'outage')?.from;
  const since = began ?? index.atHub(site.id).find(isOutage)?.since ?? index.peerOf(inUse)?.last_seen_at;
  if (lost.length < site.gateways.length) return health('down', 'active gateway down', since);
  // This host may have lost its own uplink.
  return health('down', index.reachesNobody ? 'unreachable' : 'down', since);
}

/** A branch has no link with another branch, so it takes the word of its hub. */
function byHub({ id }: Site, gateway: Gateway, { ownLink, atHub, isUp }: SiteIndex): Health | undefined {
  const outage = atHub(id).find(isOutage);
  if (outage) return health('down', 'down', outage.since);
  const isSilent = !ownLink?.exit_id || atHub(id).some(({ cause }) => cause === 'hub_silent');
  return isSilent && isUp(gateway) === null ? health('unknown') : undefined;
}

/** Gossip still counts the gateway as up. */
function ofLostLinks({ id }: Site, { outageOf }: SiteIndex): Health | undefined {
  const outage = outageOf(id);
  return outage && health('down', 'no link', outage.since);
}

/** This host's hub cannot reach the site, and no other site confirms the outage. */
function ofHubLink({ id }: Site, { ownLink, atHub, nameOf }: SiteIndex): Health | undefined {
  const hub = ownLink?.exit_id;
  return hub && atHub(id).some(isOutage) ? health('degraded', `no link to ${nameOf(hub)}`) : undefined;
}

/** The fault of a link with a hub belongs to the branch, unless most sites have it. A link with a lost site says nothing about this one. */
function ofLinks({ id }: Site, index: SiteIndex): Health | undefined {
  const { hubs, leftHub, from, to, isLost, nameOf, incidentsAt } = index;
  const [hub] = hubs;
  if (id === hub && leftHub.length > 0)
    return health('degraded', `no link to ${listText(leftHub.map(nameOf), 2)}`);
  // A branch without any exit is down, whoever is at fault.
  const isExcused =
    leftHub.length > 0 && (hubs.includes(id) || from(id).every(({ exit_id }) => exit_id !== null));
  const rank = (site: string): number => (hubs.includes(site) ? hubs.indexOf(site) : hubs.length);
  // Linked branches without a direct path lack nothing, because the hub carries their traffic.
  const isOfBranches = ({ from_id, to_id }: SiteLink): boolean => to_id !== hub && !hubs.includes(from_id);
  const dropsTraffic = (site: string): boolean =>
    incidentsAt(site).some(({ cause, severity }) => severity === 'critical' && problemOf(cause).site);
  const [worst] = [...from(id), ...to(id)]
    .map((link) => ({ link, far: link.from_id === id ? link.to_id : link.from_id, fault: ownFault(link) }))
    .filter(
      ({ link, far, fault }) =>
        (fault || (isOnFallback(link) && !isOfBranches(link))) && rank(far) <= rank(id) && !isLost(far),
    )
    .filter(({ far }) => far !== hub || !isExcused)
    .filter(({ far, fault }) => fault?.cause !== 'dropped' || !dropsTraffic(far))
    .sort((a, b) => rank(a.far) - rank(b.far) || Number(!a.fault) - Number(!b.fault));
  if (worst === undefined) return undefined;
  const { far, fault } = worst;
  if (fault && !isOutage(fault))
    return health('degraded', statusText(statusOf({ faults: [fault], exits: null, waits_for: null })));
  const text = `no link to ${nameOf(far)}`;
  return fault && far === hub && !hubs.includes(id)
    ? health('down', text, fault.since)
    : health('degraded', text);
}

/** The gateway in use reports that it passes no traffic. */
function ofGateway({ id }: Site, inUse: Gateway, { incidentsAt }: SiteIndex): Health | undefined {
  const found = incidentsAt(id).flatMap(({ cause, severity, site_ids, from }) => {
    const [worst, text, ofWarning = text] = (site_ids.includes(inUse.id) && problemOf(cause).site) || [];
    if (worst === undefined) return [];
    return severity === 'critical'
      ? health(worst, text, worst === 'down' ? from : null)
      : health('degraded', ofWarning);
  });
  return found.find(({ state }) => state === 'down') ?? found[0];
}

/** The site has lost a gateway or an uplink that it can do without. */
function ofSpares({ gateways }: Site, inUse: Gateway, { isUp, peerOf }: SiteIndex): Health | undefined {
  const lost = gateways.find((one) => isUp(one) === false);
  if (lost) return health('degraded', `gateway ${lost.name} down`);
  const uplinks = peerOf(inUse)?.uplink_states ?? [];
  if (uplinks.some(({ standby, state }) => standby && state === 'carrying'))
    return health('degraded', 'on standby uplink');
  const dead = uplinks.find(({ state }) => state === 'down');
  return dead && health('degraded', `uplink ${dead.name} down`);
}

function healthOf(site: Site, index: SiteIndex): Health {
  const { hubs, isUp, isLost, peerOf } = index;
  const gateway = index.inUse(site);
  if (site.state === 'waiting') return health('waiting', 'waits for a gateway');
  if (gateway === undefined) return health('no_gateway');
  if (site.state === 'not_connected') return health('not_connected');
  const isUnrelated = peerOf(gateway)?.unrelated;
  if (isUp(gateway) === null && !isUnrelated) {
    // After a restart, this host needs minutes to try every gateway, and its links know sooner.
    const outage = index
      .to(site.id)
      .map(ownFault)
      .find((one) => one && isOutage(one));
    return outage ? health('down', 'down', outage.since) : health('unknown', 'connecting');
  }
  return (
    (index.directTo(site.id) ? undefined : ofLostGateways(site, gateway, index)) ??
    (isUnrelated && !index.directTo(site.id) ? byHub(site, gateway, index) : undefined) ??
    ofLostLinks(site, index) ??
    ofGateway(site, gateway, index) ??
    (hubs.every(isLost) ? health('no_hub') : undefined) ??
    ofLinks(site, index) ??
    ofHubLink(site, index) ??
    ofSpares(site, gateway, index) ??
    health('connected')
  );
}

/** The links of a branch that this host's own path does not show: its use of the standby, and its links with other branches. */
function otherLinks(id: string, shown: string | undefined, index: SiteIndex): readonly string[] {
  const { hubs, own, from, isLost, nameOf } = index;
  const links = from(id).filter(({ exit_id }) => exit_id && !hubs.includes(id));
  const standby = links.find((one) => one.to_id === hubs[0] && isOnFallback(one))?.exit_id;
  const direct = links.filter(({ to_id }) => to_id !== hubs[0] && to_id !== own?.id && !isLost(to_id));
  const named = (words: string, all: readonly SiteLink[]) =>
    all.length === 0
      ? []
      : `${words} ${listText(
          all.map(({ to_id }) => nameOf(to_id)),
          2,
        )}`;
  return [
    standby && standby !== shown && standby !== own?.id ? `uses ${nameOf(standby)}` : [],
    named('takes the hub for', direct.filter(isOnFallback)),
    named(
      'linked to',
      direct.filter((one) => !isOnFallback(one)),
    ),
  ].flat();
}

/** A hub turns to the standby before that one has tried its own link. A site that sends no report may be cut off from both. */
function isUnconfirmed(site: Site, { own, hubs, from, inUse, peerOf }: SiteIndex): boolean {
  const gateway = inUse(site);
  const isHeard = from(site.id).length > 0 || (gateway && peerOf(gateway)?.reached_by === 'member');
  return hubs.includes(own?.id ?? '') && !hubs.includes(site.id) && !isHeard;
}

/** The path follows from the exits in use. */
function pathOf(site: Site, index: SiteIndex): Pick<SiteState, 'path' | 'rtt_ms'> {
  const { id } = site;
  const { own, ownLink, to, nameOf } = index;
  const direct = index.directTo(id);
  if (direct) return { path: ['direct', ...otherLinks(id, id, index)].join(', '), rtt_ms: direct.rtt_ms };
  if (id === own?.id) return { path: null, rtt_ms: null };
  const link = to(id).find(({ from_id }) => from_id === own?.id) ?? ownLink;
  const exit = link?.exit_id ?? undefined;
  const detour = link?.to_id === id && isUnconfirmed(site, index) ? 'trying' : 'through';
  const first = exit === undefined ? [] : [exit === id ? 'direct' : `${detour} ${nameOf(exit)}`];
  return {
    path: [...first, ...otherLinks(id, exit, index)].join(', ') || null,
    rtt_ms: exit === id ? (link?.rtt_ms ?? null) : null,
  };
}

function stateOf(site: Site, index: SiteIndex): SiteState {
  const { id, name, gateways } = site;
  const { hubs, from, to, isUp } = index;
  const found = healthOf(site, index);
  const isDown = found.state === 'down';
  const measured = isDown ? [] : [...from(id), ...to(id)];
  return {
    id,
    name,
    role: site.is_hub ? 'hub' : hubs.includes(id) ? 'standby_hub' : 'branch',
    ...found,
    gateways: gateways.map((one) => ({
      id: one.id,
      name: one.name,
      is_active: one.is_active,
      is_up: isUp(one),
    })),
    ...(isDown ? { path: null, rtt_ms: null } : pathOf(site, index)),
    bits_per_second:
      measured.length === 0 ? null : measured.reduce((sum, one) => sum + one.bits_per_second, 0),
    links: from(id).map(({ faults: _, ...link }) => link),
  };
}

/** The hubs first, then in the order of the input. */
export function siteStates(input: SiteInput): readonly SiteState[] {
  const index = indexSites(input);
  const hubs = index.hubs.flatMap((id) => input.sites.filter((one) => one.id === id));
  return [...new Set([...hubs, ...input.sites])].map((site) => stateOf(site, index));
}
