/** Three connected sites of 1.11, with the events that it writes. */
import { createOffices } from './offices.ts';

export const NETWORKS = { hq: '10.0.0.0/24', paris: '10.1.0.0/24', rome: '10.2.0.0/24' };

export function createStoredSites(t) {
  const offices = createOffices(t, false);
  const { hq, admit, invite, given, ids, clock } = offices;
  const runs = (entity, version) => given({ type: 'peer.updated', entity, data: { version } });
  given({ type: 'peer.updated', entity: hq, data: { name: 'hq', version: 'v1.11.0' } });
  const [paris, rome] = ['paris', 'rome'].map((name) => admit(name, invite({ role: 'full' }), 'v1.11.0'));
  const peers = { hq, paris, rome };
  const sites = {};
  for (const [name, peer] of Object.entries(peers)) {
    sites[name] = `site_${ids.ulid()}`;
    given(
      { type: 'site.created', entity: sites[name], data: { name } },
      { type: 'peer.site_set', entity: peer, data: { site_id: sites[name] } },
      { type: 'peer.client_networks_set', entity: peer, data: { client_networks: [NETWORKS[name]] } },
    );
  }
  given({ type: 'site.layout_set', entity: 'sites', data: { hub_id: sites.hq, branches_reach: 'all' } });

  function store(from, to, route = {}) {
    clock.advance(1);
    const [entity, key] = [`svc_${ids.ulid()}`, `rte_${ids.ulid()}`];
    const far = to === 'hq' ? 'all' : sites[to];
    const ends = { name: `${from}-${to}`, source_peer_id: peers[from], target_peer_id: peers[to] };
    const settings = { transport_type: 'auto', on_failure: 'reject', bandwidth_limit_mbps: 0 };
    const unused = {
      requires_interface: false,
      fully_transparent: false,
      desired_ipv4_cidr: null,
      desired_ipv6_cidr: null,
    };
    const sides = { source_cidr: null, dest_cidr: null, source_site_id: null, dest_site_id: far };
    const whole = {
      service_id: entity,
      number: 1,
      priority: 0,
      ...sides,
      protocol: null,
      ports: null,
      except_cidrs: [],
    };
    given(
      { type: 'service.created', entity, data: { ...ends, ...settings, ...unused } },
      { type: 'service.keep_source_set', entity, data: { keep_source: true } },
      {
        type: 'route.include_local_set',
        entity: `routes:${entity}`,
        data: { service_id: entity, routes: [key], include_local: false },
      },
      { type: 'route.site_added', entity: key, data: { ...whole, ...route } },
      { type: 'service.site_link_set', entity, data: { site_link: far } },
    );
  }
  const upgrade = (...names) => {
    for (const name of names) runs(peers[name], 'v2.0.0');
  };
  return { ...offices, peers, sites, store, runs, upgrade };
}
