/** The tunnel engine's configuration. Its policies share their blocks of routes with the desired state. */

import type { RouteTable, TableRoute } from '../../../projections/desired/contract.ts';
import { memoLast } from '../../../projections/desired/memo.ts';
import type { EnginePath, EngineRoutes } from '../../engines/contract.ts';
import type { TunnelConfig } from '../../engines/iptun/contract.ts';
import { hostWord } from '../../kernel/nft/expressions.ts';
import { deviceName } from '../../rules/shared/devices.ts';
import { agree, type MapValues } from '../../rules/shared/route-maps.ts';
import type { DesiredTunnels } from '../../rules/tunnel/desired.ts';
import { forEachOf, type Work } from '../../scheduling/slices.ts';
import type { PeerId, ServiceId } from '../../vocabulary/brand.ts';
import { toTreatment } from '../treatment.ts';

export type EndpointOf = (peer: PeerId) => { readonly host: string; readonly port: number } | undefined;
export type PathsOf = (peer: PeerId) => readonly EnginePath[] | undefined;

type Block = readonly TableRoute[];

/** The fallback of a side is its oldest service with an interface. Megabits are 10^6 bits, as for every link speed. */
function peersOf(
  iptun: DesiredTunnels['iptun'],
  entries: DesiredTunnels['firewall']['services'],
  exits: DesiredTunnels['tproxy']['exits'],
) {
  return iptun.peers.map(({ peer_id, mark, services }) => {
    const ids = new Set(services.map(({ service_id }) => service_id));
    return {
      peerId: peer_id,
      mark,
      entry:
        entries.find((one) => one.interface_name !== null && ids.has(one.service_id))?.service_id ?? null,
      exit: exits.find((one) => one.has_interface && one.peer_id === peer_id)?.service_id ?? null,
      limits: services
        .filter((one) => one.bandwidth_limit_mbps > 0)
        .map((one) => ({
          serviceId: one.service_id,
          bitsPerSecond: Math.round(one.bandwidth_limit_mbps * 1e6),
        })),
      treatments: services
        .filter((one) => one.traffic_class || one.avoids_standby)
        .map((one) => ({ serviceId: one.service_id, ...toTreatment(one) })),
    };
  });
}

function append<Item>(lists: Map<string, Item[]>, key: string, item: Item): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [item]);
  else list.push(item);
}

/**
 * The tunnels of each service, joined by commas. The replies of a service between sites may arrive from any of its exits, and count
 * for that service there too.
 */
function tunnelsOf(
  values: MapValues,
  { peers }: DesiredTunnels['iptun'],
  entries: DesiredTunnels['tproxy']['entries'],
): MapValues {
  const relayed = new Set(
    entries.flatMap(({ service_id, relay_peer_ids }) => (relay_peer_ids ? service_id : [])),
  );
  const all = new Map<ServiceId, string[]>();
  for (const { mark, services } of peers)
    for (const { service_id } of services)
      if (relayed.has(service_id)) append(all, service_id, hostWord(mark));
  return new Map(Array.from(values, ([id, inUse]) => [id, all.get(id as ServiceId)?.join() ?? inUse]));
}

/** The result takes the tunnel of each service as `values`. */
export function createTunnelConfig(endpointOf: EndpointOf, pathsOf?: PathsOf) {
  const pathsField = (peer: PeerId) => {
    const paths = pathsOf?.(peer);
    return paths && { paths };
  };
  const peers = memoLast(peersOf);
  const allTunnels = memoLast(tunnelsOf);
  let tunnels: MapValues = new Map();
  /** The routes of a block by tunnel. */
  let shares = new WeakMap<Block, ReadonlyMap<string, Block>>();

  function* routesByTunnel(captured: RouteTable): Work<ReadonlyMap<string, EngineRoutes>> {
    const tables = new Map<string, EngineRoutes[number][]>();
    for (const { family, source_length, dest_length, narrowed, site_length, blocks } of captured) {
      const byTunnel = new Map<string, Block[]>();
      for (const block of blocks)
        for (const [tunnel, rows] of shares.get(block) ?? (yield* split(block)))
          append(byTunnel, tunnel, rows);
      for (const [tunnel, own] of byTunnel) {
        const size = own.reduce((sum, rows) => sum + rows.length, 0);
        append(tables, tunnel, {
          family,
          source_length,
          dest_length,
          ...(narrowed && { narrowed }),
          ...(site_length !== undefined && { site_length }),
          blocks: own,
          size,
        });
      }
    }
    return tables;
  }

  function* split(block: Block): Work<ReadonlyMap<string, Block>> {
    const share = new Map<string, TableRoute[]>();
    yield* forEachOf(block, (route) => {
      for (const tunnel of (tunnels.get(route.service_id) ?? '').split(',')) append(share, tunnel, route);
    });
    shares.set(block, share);
    return share;
  }

  return function* ({ iptun, firewall, tproxy }: DesiredTunnels, values: MapValues): Work<TunnelConfig> {
    const next = allTunnels(values, iptun, tproxy.entries);
    if (!agree(tunnels, next)) shares = new WeakMap();
    tunnels = next;
    const entering = yield* routesByTunnel(firewall.classes);
    return {
      peers: peers(iptun, firewall.services, tproxy.exits).map(
        ({ peerId, mark, entry, exit, limits, treatments }) => ({
          peerId,
          device: deviceName(mark),
          endpoint: endpointOf(peerId),
          ...pathsField(peerId),
          policy: {
            entries: { fallback: entry, classes: entering.get(hostWord(mark)) ?? [] },
            exits: { fallback: exit, classes: tproxy.routes.get(peerId) ?? [] },
          },
          limits,
          ...(treatments.length > 0 && { treatments }),
        }),
      ),
    };
  };
}
