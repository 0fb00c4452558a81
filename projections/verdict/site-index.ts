/** Indexes the answers of a host and of the entries by site, for site-states.ts. Pure. */
import type { SiteWay } from '../../src/vocabulary/direct-paths.ts';
import type { Fault, Verdict } from '../../src/vocabulary/verdict.ts';
import { type SiteList, siteServiceIds } from './roster.ts';
import type { ClusterIncident } from './story.ts';

export type Site = SiteList['sites'][number];
export type Gateway = Site['gateways'][number];

/** One direction between two sites, as its entry reports it. */
export interface SiteLink {
  readonly service_id: string;
  readonly from_id: string;
  readonly to_id: string;
  /** The site of the exit in use. It differs from `to_id` on a fallback, and is null while no exit works. */
  readonly exit_id: string | null;
  readonly rtt_ms: number | null;
  /** Payload in both directions, of the connections that begin at `from_id`. */
  readonly bits_per_second: number;
}
export type JudgedLink = SiteLink & { readonly faults: readonly Fault[] };

interface Peer {
  readonly id: string;
  readonly is_local: boolean;
  readonly state: string;
  readonly unrelated?: boolean | undefined;
  readonly reached_by?: string | null | undefined;
  readonly heard_by?: readonly string[] | null | undefined;
  readonly last_seen_at: string | null;
  readonly uplink_states?: readonly Readonly<{ name: string; standby: boolean; state: string }>[];
}

/** The verdict and the figures are those of the entry, and absent without its report. */
interface Service {
  readonly id: string;
  readonly name: string;
  readonly source_peer_id: string;
  readonly target_peer_id: string;
  /** That of a branch's service to the hub may include the hub's faults. */
  readonly verdict?: Verdict | undefined;
  readonly round_trip_ms?: number | null | undefined;
  readonly bits_per_second?: number | null | undefined;
}

export interface SiteInput extends SiteList {
  /** Of the asked host's `GET /v1/cluster/status`. */
  readonly peers: readonly Peer[];
  readonly services: readonly Service[];
  /** They date an outage better than the last contact does. */
  readonly incidents?: readonly ClusterIncident[];
  /** Of the asked host. */
  readonly ways?: readonly SiteWay[] | undefined;
}

/** A gateway that is reached through another member is up. Null if this host cannot tell. */
function isUp(peer: Peer | undefined): boolean | null {
  if (peer === undefined || peer.state === 'pending') return null;
  if (peer.state === 'active' || peer.reached_by === 'member') return true;
  // Two branches behind NAT never reach each other, so one of them is down only if no member hears it.
  return peer.unrelated && peer.heard_by?.length !== 0 ? null : false;
}

export const isOutage = ({ cause, protocols }: Fault): boolean =>
  cause === 'exit_down' && protocols === 'all';

export function indexSites({ layout, sites, peers, services, incidents = [], ways = [] }: SiteInput) {
  const peerOf = new Map(peers.map((one) => [one.id, one]));
  const byId = new Map(sites.map((one) => [one.id, one]));
  const siteOf = new Map(sites.flatMap((site) => site.gateways.map(({ id }) => [id, site])));
  const isGatewayUp = ({ id }: Gateway) => isUp(peerOf.get(id));
  /** The gateway that the site's clients use. */
  const inUse = (site: Site | undefined) =>
    site?.gateways.find(({ is_active }) => is_active) ??
    site?.gateways.find(isGatewayUp) ??
    site?.gateways[0];

  const ids = siteServiceIds({ sites });
  const between = services.filter(({ id }) => ids.has(id));
  const links = between.flatMap(({ id, source_peer_id, target_peer_id, verdict, ...rate }) => {
    const [from, to] = [siteOf.get(source_peer_id), siteOf.get(target_peer_id)];
    if (!from || !to || !verdict || source_peer_id !== inUse(from)?.id) return [];
    const exit_id = siteOf.get(verdict.exits?.tcp ?? '')?.id ?? null;
    return {
      ...{ service_id: id, from_id: from.id, to_id: to.id, exit_id },
      rtt_ms: exit_id === null ? null : (rate.round_trip_ms ?? null),
      bits_per_second: rate.bits_per_second ?? 0,
      faults: verdict.faults,
    };
  });
  const [from, to] = [Map.groupBy(links, ({ from_id }) => from_id), Map.groupBy(links, ({ to_id }) => to_id)];
  const own = siteOf.get(peers.find(({ is_local }) => is_local)?.id ?? '');
  const ownLink = from.get(own?.id ?? '')?.find(({ to_id }) => to_id === layout?.hub_id);
  const leadsTo = new Map(between.map(({ name, target_peer_id }) => [name, siteOf.get(target_peer_id)?.id]));
  const atHub = Map.groupBy(ownLink?.faults ?? [], ({ hub }) => leadsTo.get(hub?.service ?? ''));
  const direct = new Map(ways.flatMap((one) => (one.reason === 'better' ? [[one.site_id, one]] : [])));
  const incidentsAt = Map.groupBy(incidents, ({ site_ids: [member = ''] }) => siteOf.get(member)?.id);

  /**
   * The outage of a site that no known link reaches. Links fail within seconds, and gossip gives a peer up only after half a minute.
   * It takes two sites to say so, because one may have lost its own uplink.
   */
  function outageOf(id: string): Fault | undefined {
    const inward = to.get(id) ?? [];
    if (direct.has(id) || inward.some(({ exit_id }) => exit_id === id) || ownLink?.exit_id === id)
      return undefined;
    const beyond = atHub.get(id)?.find(isOutage);
    const witnesses = new Set([
      ...inward.map(({ from_id }) => from_id),
      ...(beyond ? [ownLink?.exit_id] : []),
    ]);
    const seen = inward.flatMap(({ faults }) => faults).find((one) => !one.hub && isOutage(one));
    return witnesses.size > 1 ? (seen ?? beyond) : undefined;
  }
  const outages = new Map(sites.map(({ id }) => [id, outageOf(id)]));

  /**
   * The sites whose links to the hub fail, if the hub is the likely cause: they are several, and the majority. An idle link notices an
   * outage late, and its tunnel first. Tunnels alone prove nothing, because each site may block UDP itself.
   */
  function leftHub(hub = layout?.hub_id ?? ''): readonly string[] {
    const inward = to.get(hub) ?? [];
    const failing = inward.filter(
      ({ exit_id, faults }) =>
        exit_id !== hub ||
        faults.some((one) => !one.hub && ['exit_down', 'tunnel_blocked'].includes(one.cause)),
    );
    const isCause =
      failing.length > Math.max(1, inward.length / 2) && failing.some(({ exit_id }) => exit_id !== hub);
    return isCause ? failing.map(({ from_id }) => from_id) : [];
  }

  return {
    own,
    /** This host's link to the hub. */
    ownLink,
    /** The hub, and then its standby. */
    hubs: [layout?.hub_id, layout?.standby_hub_id].flatMap((id) => id ?? []),
    leftHub: leftHub(),
    reachesNobody: !sites.some((site) => site !== own && site.gateways.some(isGatewayUp)),
    inUse,
    isUp: isGatewayUp,
    peerOf: ({ id }: Gateway) => peerOf.get(id),
    nameOf: (id: string): string => byId.get(id)?.name ?? id,
    isLost(id: string): boolean {
      const gateway = inUse(byId.get(id));
      return gateway === undefined || isGatewayUp(gateway) === false || outages.get(id) !== undefined;
    },
    /** This host's direct path to the site, while its traffic takes it. */
    directTo: (id: string) => direct.get(id),
    outageOf: (id: string) => outages.get(id),
    from: (id: string): readonly JudgedLink[] => from.get(id) ?? [],
    to: (id: string): readonly JudgedLink[] => to.get(id) ?? [],
    /** The faults that this host's hub has on the way to the site. */
    atHub: (id: string): readonly Fault[] => atHub.get(id) ?? [],
    incidentsAt: (id: string): readonly ClusterIncident[] => incidentsAt.get(id) ?? [],
  };
}
export type SiteIndex = ReturnType<typeof indexSites>;
