/** The metrics by site. Only a full member keeps contact with every site, so only it reports their states. */
import { Gauge } from 'prom-client';
import { isLimited } from '../../projections/roles.ts';
import { connectionsIn } from '../../projections/sites/stored-connections.ts';
import { traceFindings } from '../../projections/verdict/lost-sites.ts';
import { rosterOf, type SiteList } from '../../projections/verdict/roster.ts';
import { type SiteState, siteStates } from '../../projections/verdict/site-states.ts';
import { evaluate } from '../health/evaluate.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { factsOf } from './conditions.ts';
import type { ApiContext } from './context.ts';
import { sitePresenter } from './handlers/sites.ts';
import { carriedBy, peerStatus } from './resources.ts';
import { servicesNow } from './verdicts.ts';

export function siteListOf(context: ApiContext): SiteList {
  const { layout = null, all } = context.views.sites();
  return { layout, sites: layout ? all.map(sitePresenter(context)) : [] };
}

function statesOf(context: ApiContext): readonly SiteState[] {
  const { views, identity, paths } = context;
  if (!views.sites().layout || isLimited(views, identity.peerId)) return [];
  const nowOf = servicesNow(context);
  return siteStates({
    ...siteListOf(context),
    ways: context.siteWays?.(),
    peers: views.peers
      .list()
      .map((peer) => ({ ...peerStatus(context, peer), uplink_states: paths.uplinksOf(peer.id) })),
    services: views.services.list().map((service) => {
      const now = service.source_peer_id === identity.peerId ? nowOf(service) : undefined;
      const round_trip_ms = now && carriedBy(context, service, now.paths?.tcp)?.round_trip_ms;
      return { ...service, verdict: now?.verdict, round_trip_ms };
    }),
  });
}

/** The findings that the alerts of a site cover: a lost gateway, and what follows from it for the services between the sites. */
function findingsOfLostSites(context: ApiContext) {
  const list = siteListOf(context);
  function isLost(id: string): boolean {
    const { state, reached_by } = context.peerSide.observed(id as PeerId);
    return state === 'unreachable' && reached_by !== 'member';
  }
  const lost = new Set(list.sites.flatMap(({ gateways }) => gateways.map(({ id }) => id)).filter(isLost));
  if (lost.size === 0) return [];
  const { services, peers } = context.views;
  return traceFindings(
    evaluate(factsOf(context)).findings,
    rosterOf(services.list(), peers.list(), list),
  ).filter(
    ({ code, about, isOfLostSite }) =>
      isOfLostSite || (code === 'peer-unreachable' && lost.has(about?.id ?? '')),
  );
}

/** The gateways that this agent has never heard, and their connections that have had no client. A hub may have hundreds that are off. */
export function unheardGateways({ views, identity, peerSide, traffic }: ApiContext): ReadonlySet<string> {
  const gateways = new Set<string>(
    views
      .sites()
      .all.flatMap((site) =>
        site.gateways.filter((id) => id !== identity.peerId && peerSide.observed(id).last_seen_at === null),
      ),
  );
  const { services } = traffic.stats();
  const connections = connectionsIn(views).flatMap(({ service: { id, source_peer_id, target_peer_id } }) => {
    const isUsed = services[id]?.entry.connections || services[id]?.exit.connections;
    return !isUsed && (gateways.has(source_peer_id) || gateways.has(target_peer_id)) ? id : [];
  });
  return new Set([...gateways, ...connections]);
}

type Sample = readonly [labels: Record<string, string>, value: number];

export function registerSiteMetrics(context: ApiContext): void {
  const { views, identity, registry } = context;
  const gauge = (name: string, help: string, labelNames: string[], samples: () => readonly Sample[]) =>
    new Gauge({
      ...{ name, help, labelNames, registers: [registry] },
      collect() {
        this.reset();
        for (const [labels, value] of samples()) this.set(labels, value);
      },
    });
  // A scrape collects all gauges in one tick.
  let states: readonly SiteState[] | undefined;
  function statesNow(): readonly SiteState[] {
    queueMicrotask(() => {
      states = undefined;
    });
    states ??= statesOf(context);
    return states;
  }
  gauge(
    'arctic_site_state',
    'On a full member, the state of each site. The value is 1, and the label is connected, degraded, down, no_hub, not_connected, no_gateway, waiting, or unknown.',
    ['site', 'state'],
    () => statesNow().map(({ name: site, state }) => [{ site, state }, 1]),
  );
  gauge(
    'arctic_site_gateway_up',
    'On a full member, 1 for each gateway that it can reach, otherwise 0. `active` is true for the holder of a shared address.',
    ['site', 'peer', 'name', 'active'],
    () =>
      statesNow().flatMap(({ name: site, gateways }) =>
        gateways.flatMap(({ id: peer, name, is_active, is_up }): Sample[] =>
          is_up === null ? [] : [[{ site, peer, name, active: String(is_active) }, Number(is_up)]],
        ),
      ),
  );
  gauge(
    'arctic_site_round_trip_seconds',
    'On a full member, the RTT to each site to which it has a path.',
    ['site'],
    () =>
      statesNow().flatMap(({ name: site, rtt_ms }): Sample[] =>
        rtt_ms === null ? [] : [[{ site }, rtt_ms / 1_000]],
      ),
  );
  gauge(
    'arctic_direct_paths',
    'The other branches that this gateway now reaches on a direct path, without the hub.',
    [],
    () => [[{}, context.siteWays?.().filter(({ reason }) => reason === 'better').length ?? 0]],
  );
  gauge(
    'arctic_service_site',
    'Always 1. For each service between two sites that enters at this host, the labels give its own site and the far one.',
    ['service', 'name', 'site', 'to_site'],
    () => {
      const { nameOf } = views.sites();
      return connectionsIn(views)
        .filter(({ entry, service }) => entry === identity.peerId && !service.connects?.to_internet)
        .map(({ service, from, to }) => [
          { service: service.id, name: service.name, site: nameOf(from) ?? from, to_site: nameOf(to) ?? to },
          1,
        ]);
    },
  );
  gauge(
    'arctic_condition_of_lost_site',
    'The part of `arctic_condition` that only repeats that a gateway of a site is unreachable.',
    ['code', 'severity'],
    () =>
      [
        ...Map.groupBy(findingsOfLostSites(context), ({ code, severity }) => `${code} ${severity}`).values(),
      ].flatMap(([first, ...rest]): Sample[] =>
        first ? [[{ code: first.code, severity: first.severity }, rest.length + 1]] : [],
      ),
  );
}
