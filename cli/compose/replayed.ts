/** A past state in the terms of a compose file. Pure. */
import type { SiteLayout } from '../../projections/views.ts';
import type { Answer } from '../answers.ts';
import type { RuleState } from './access/spec.ts';
import { type ClusterState, type PeerRow, readState } from './cluster-state.ts';
import type { PastState } from './past.ts';

/** @param past `state` of `GET /v1/replay` */
export function replayedCluster(past: PastState): ClusterState {
  const { sites = [], site_layout, access_rules = [] } = past.cluster ?? {};
  const siteNames = new Map<string, string>(sites.map(({ id, name }) => [id, name]));
  const siteName = (id: string | null | undefined) => (id == null ? null : (siteNames.get(id) ?? id));
  const peers = (past.peers as readonly (PeerRow & { readonly membership: string })[]).map((one) => ({
    ...one,
    is_local: false,
    state: one.membership === 'member' ? ('active' as const) : ('removed' as const),
  }));
  const routes = Map.groupBy(past.routes, ({ service_id }) => service_id);
  const services = past.services.map((service) => ({
    ...service,
    routes: (routes.get(service.id) ?? []).map((route) => ({
      ...{ ...route, source_site: siteName(route.source_site_id), dest_site: siteName(route.dest_site_id) },
    })),
  }));
  const listed = {
    layout: (site_layout ?? null) as SiteLayout | null,
    blocked_networks: [],
    sites: sites.map((site) => ({
      ...{ ...site, gateway_ids: site.gateways },
      gateways: peers.filter(({ id }) => site.gateways.some((one) => one === id)),
    })),
  };
  const access = access_rules as readonly object[] as RuleState[];
  return {
    ...readState(peers, services, listed as object as Answer<'GET /v1/sites'>),
    ...(access.length > 0 && { access }),
  };
}
