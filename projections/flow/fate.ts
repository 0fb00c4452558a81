/** Decides from the configuration whether one flow reaches its server, for `which`. Pure. */

import type { Work } from '../../src/scheduling/slices.ts';
import type { Cidr, PeerId, ServiceId, SiteId } from '../../src/vocabulary/brand.ts';
import type { Direction } from '../../src/vocabulary/closed-gateway.ts';
import { imageOf } from '../../src/vocabulary/net/mapping.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { denialText } from '../../src/vocabulary/text/access-text.ts';
import { shellWord } from '../../src/vocabulary/text/shell-word.ts';
import type { FLOW_OUTCOMES } from '../../src/vocabulary/verdict.ts';
import { type AccessLookup, lookUpAccess } from '../access/lookup.ts';
import { keptSourcesAt } from '../desired/kept-sources.ts';
import { hostCidr, type LocalNetwork } from '../desired/local-networks.ts';
import { exitsOf } from '../desired/relevant.ts';
import { type Lookup, lookUpRoute, type Question } from '../lookup.ts';
import { gatewaysOf } from '../sites/direct.ts';
import { mappingsOf } from '../sites/mappings.ts';
import { connectionOf } from '../sites/stored-connections.ts';
import type { Views } from '../views.ts';
import { siteAt } from './entry.ts';
import { sameSubnetText } from './same-subnet.ts';

/** What only the entry knows about itself. */
export interface EntryFacts {
  readonly networks: readonly LocalNetwork[];
  /** The clients of these networks appear with the entry's address. */
  readonly masqueraded: readonly string[];
}

export const NO_FACTS: EntryFacts = { networks: [], masqueraded: [] };

export interface FlowFate {
  readonly outcome: (typeof FLOW_OUTCOMES)[number];
  readonly text: string;
  /** An allowed flow takes the first running gateway of each group. */
  readonly needs: readonly {
    readonly gateways: readonly PeerId[];
    /** The direction in which the flow passes each of them. */
    readonly directions: readonly Direction[];
    readonly lacking: string;
  }[];
  /** Set if a connection takes an allowed flow to a site. The second group of `needs` then has the gateways of this site. */
  readonly farSite?: SiteId;
  /** An allowed flow needs each of these services too. */
  readonly services?: readonly ServiceId[];
  /** Of an allowed flow: it leaves unencrypted while its exits are down. */
  readonly bypasses?: boolean;
  /** The keys of the route and of the access rules that decide. */
  readonly decidedBy?: readonly string[];
}

interface Asked extends EntryFacts {
  readonly entry: PeerId;
  readonly traffic: Question;
  readonly via: PeerId | undefined;
}

const denied = (why: string): FlowFate => ({ outcome: 'denied', text: `rejected: ${why}`, needs: [] });

export function blockedText({
  cidr,
  site,
  isAwaited,
}: {
  readonly cidr: string;
  readonly site?: string;
  readonly isAwaited?: true;
}): string {
  if (isAwaited) return `rejected, unless this host has a specific route: site ${site} waits for a gateway`;
  const why = site === undefined ? 'is protected' : `is no longer connected through site ${site}`;
  return `rejected, unless this host has a specific route: ${cidr} ${why}, and is blocked until 'arctic sites release'`;
}

/** @param isAttached the client is on a network of the entry. Any other unknown client may be at any site. */
function strangerText(views: Views, entry: PeerId, source: Cidr, isAttached: boolean): string {
  const { name = entry, site_id } = views.peers.get(entry) ?? {};
  const site = views.sites().get(site_id);
  const [address] = source.split('/');
  if (site === undefined) return `${address} is in no client network of ${name}, and the exit refuses it`;
  const [seen] = mappingsOf(site).flatMap((one) => imageOf(source, one.real, one.seen)?.split('/')[0] ?? []);
  if (seen) return `${address} is mapped, and no site sees that address. Ask with --from ${seen}`;
  if (site.local_networks?.some((cidr) => isWithin(source, cidr)))
    return `${address} is in a local network of site ${site.name}, and the other sites refuse it`;
  return `${address} is in no site, and the sites refuse it. To add its network, run 'arctic sites update ${isAttached ? shellWord(site.name) : 'SITE'} --add-networks CIDR'`;
}

/** Undefined unless the destination is in a network that another site keeps local. */
export function farLocalText(views: Views, entry: PeerId, { destination }: Question): string | undefined {
  const site = siteAt(views, destination, true);
  return site && !site.gateways.includes(entry) && siteAt(views, destination) === undefined
    ? `the address is in a local network of site ${site.name}, so it follows the default route, NOT encrypted`
    : undefined;
}

function unreachableText(views: Views, gateways: readonly PeerId[]): string {
  const names = gateways.map((id) => {
    const { name = id, site_id } = views.peers.get(id) ?? {};
    return views.sites().get(site_id)?.name ?? name;
  });
  return `${[...new Set(names)].join(' and ')} cannot be reached`;
}

/**
 * @param known the entry's route, if the caller has looked it up
 * @param via the peer that has sent the flow to this hub
 */
export function* fateOf(
  views: Views,
  entry: PeerId,
  traffic: Question,
  facts: EntryFacts,
  known?: Lookup,
  via?: PeerId,
): Work<FlowFate> {
  const found = known ?? (yield* lookUpRoute(views, entry, traffic, facts.networks));
  const { winner } = found;
  const access =
    via && !winner ? undefined : lookUpAccess(views, via ?? entry, traffic, winner !== undefined);
  return {
    ...fateBy(views, { entry, traffic, via, ...facts }, found, access),
    decidedBy: [winner?.route, access?.rule, access?.overrides].flatMap((one) => one?.key ?? []),
  };
}

function fateBy(
  views: Views,
  { entry, traffic, via, networks, masqueraded }: Asked,
  { winner, blocked }: Lookup,
  access: AccessLookup | undefined,
): FlowFate {
  if (access?.denied) return denied(access.rule ? denialText(access.rule) : 'denied by an access rule');
  if (winner === undefined)
    return blocked
      ? { outcome: 'denied', text: blockedText(blocked), needs: [] }
      : {
          outcome: 'unrouted',
          text: ['not through Arctic', farLocalText(views, entry, traffic) ?? []].flat().join('; '),
          needs: [],
        };
  const { service, route } = winner;
  const exits = exitsOf(views, service);
  const [exit] = exits;
  if (exit === undefined)
    return { outcome: 'down', text: `rejected: ${service.name} has no exit`, needs: [] };

  const { source } = traffic;
  const isHidden = (client: Cidr): boolean =>
    route.source_cidr === null &&
    (networks.some(({ address }) => hostCidr(address) === client) ||
      masqueraded.some((cidr) => isWithin(client, cidr)));
  if (service.keep_source && via === undefined && source !== undefined && !isHidden(source)) {
    const accepted = keptSourcesAt(views, exit).sources.get(entry) ?? [];
    if (!accepted.some((cidr) => isWithin(source, cidr)))
      return denied(
        strangerText(
          views,
          entry,
          source,
          networks.some(({ cidr }) => isWithin(source, cidr)),
        ),
      );
  }

  // Every exit of a connection carries the traffic on to the far site. Only the last one may be that site itself.
  const far =
    route.dest_site_id != null && connectionOf(views, service)
      ? siteAt(views, traffic.destination)
      : undefined;
  if (far?.gateways.length === 0)
    return { outcome: 'down', text: `rejected: site ${far.name} has no gateway`, needs: [] };
  const own = views.sites().get(views.peers.get(entry)?.site_id);
  const dropped = own && far && via === undefined && sameSubnetText(own, far, traffic);
  if (dropped) return denied(dropped);
  const rule = access?.rule?.id;
  const hasOneHub = new Set(exits.map((id) => views.peers.get(id)?.site_id)).size === 1;
  const onward =
    far &&
    hasOneHub &&
    [...views.connections().byId.values()].find((one) => one.entry === exit && one.to === far.id);
  const need = (gateways: readonly PeerId[], directionAt: (gateway: PeerId) => Direction) => ({
    ...{ gateways, directions: gateways.map(directionAt), lacking: unreachableText(views, gateways) },
  });
  return {
    outcome: 'allowed',
    text: `allowed${rule == null ? '' : ` by access rule ${rule}`}`,
    needs: [
      need(service.connects && own ? gatewaysOf(views, own.id) : [entry], () =>
        via ? 'transit' : 'outward',
      ),
      ...(far ? [need(gatewaysOf(views, far.id), () => 'inward')] : []),
      need(exits, (id) => (far && !far.gateways.includes(id) ? 'transit' : 'inward')),
    ],
    ...(far && { farSite: far.id }),
    services: [service.id, ...(onward ? [onward.service.id] : [])],
    bypasses: service.on_failure === 'direct',
  };
}

/** The fate during an outage. */
export const cutOff = (fate: FlowFate, why: string): FlowFate => ({
  ...fate,
  outcome: 'down',
  text: fate.bypasses ? `${why}; bypassed, NOT encrypted` : why,
});

/** The fate while these gateways are down. `whyClosed` gives the cause of a gateway that runs, and so bypasses nothing. */
export function withOutages(
  fate: FlowFate,
  isDown: (gateway: PeerId) => boolean,
  whyClosed: (gateway: PeerId, direction: Direction) => string | undefined,
): FlowFate {
  for (const { gateways, directions, lacking } of fate.needs) {
    const at = gateways.findIndex((id) => !isDown(id));
    const [gateway, direction] = [gateways[at], directions[at]];
    if (gateway === undefined || direction === undefined) return cutOff(fate, lacking);
    const cause = whyClosed(gateway, direction);
    if (cause) return cutOff({ ...fate, bypasses: false }, `${lacking}: ${cause}`);
  }
  return fate;
}
