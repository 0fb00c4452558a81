/** Wires the counts of traffic: payload from the engines, and bytes on the line from the kernel. */

import { memoEach } from '../../projections/desired/memo.ts';
import type { PeerView } from '../../projections/views.ts';
import { isMember } from '../commands/peers.ts';
import type { PathReport, UsageRow } from '../engines/contract.ts';
import type { TproxyEngine } from '../engines/tproxy/contract.ts';
import { indexOf } from '../engines/tproxy/service-index.ts';
import type { Bytes, Counted, Counts } from '../measurements/contract.ts';
import { createLineCounts } from '../measurements/counts/lines.ts';
import { addBytes, sumPayload } from '../measurements/counts/payload.ts';
import type { PeerPlace } from '../measurements/counts/peer-places.ts';
import { createUplinkShares } from '../measurements/counts/uplinks.ts';
import { MARK } from '../rules/state.ts';
import type { ServiceId } from '../vocabulary/brand.ts';
import { splitAddress } from '../vocabulary/net/address.ts';
import type { DataPort, DataPorts } from '../vocabulary/net/data-ports.ts';
import { uplinksOf } from '../vocabulary/net/uplinks.ts';
import type { Core } from './core.ts';
import type { Peering } from './peering.ts';

/** An idle host reads the bytes on its lines so often, and books them on that reading. */
const IDLE_READING_MS = 10_000;

const dataPorts = ({ tproxy_port, tunnel_port }: DataPorts): DataPort[] => [
  { protocol: 'tcp', port: tproxy_port },
  { protocol: 'udp', port: tproxy_port },
  { protocol: 'udp', port: tunnel_port },
];

function endOfUrl(endpoint: string): { host: string; port: number }[] {
  if (!URL.canParse(endpoint)) return [];
  const { hostname, port, protocol } = new URL(endpoint);
  return [
    { host: hostname.replace(/^\[|\]$/g, ''), port: Number(port || (protocol === 'https:' ? 443 : 80)) },
  ];
}

const apisOf = memoEach((peer: PeerView) =>
  [peer.address, peer.inside_address ?? []]
    .flat()
    .map((address) => splitAddress(address))
    .concat(peer.endpoints.flatMap(endOfUrl)),
);

/** Call it before the engines start, so that it stops after them. A last `take` after that has all bytes. */
export async function startCounts(
  core: Core,
  { gossip, tunnel, addresses }: Peering,
  engine: TproxyEngine,
  pathReports: () => readonly PathReport[],
): Promise<Counts & { ofUplinks(): ReadonlyMap<string, Bytes> }> {
  const { settings, logger, undo, clock, addon, kernel, identity, projections, views, activity } = core;

  const ownUplinks = () => uplinksOf(views.peers.get(identity.peerId) ?? {});
  /** By peer, as of the last reading. */
  let paths: ReadonlyMap<string, readonly PathReport[]> = new Map();

  const lastPlaces = new WeakMap<
    PeerView,
    { readonly inputs: readonly unknown[]; readonly place: PeerPlace }
  >();

  /** The same object while the addresses stay. */
  function placeOf(peer: PeerView): PeerPlace {
    const data = gossip.dataEndpoints(peer.id);
    const apis = apisOf(peer);
    const resolved = [...data, ...apis].flatMap(({ host }) => addresses.resolver.known(host));
    const dialed = indexOf(engine.configured()).addresses.get(peer.id);
    const used = [
      addresses.inUse(peer.id)?.ip,
      gossip.sourceOf(peer.id),
      dialed?.isPunched && dialed.host,
      ...(paths.get(peer.id) ?? []).map(({ remoteIp }) => remoteIp),
    ];
    const [inputs, last] = [[data, used.length, ...used, ...resolved], lastPlaces.get(peer)];
    if (last?.inputs.length === inputs.length && last.inputs.every((one, at) => one === inputs[at]))
      return last.place;
    const place: PeerPlace = {
      peerId: peer.id,
      listed: [...resolved, ...Object.values(peer.uplink_addresses ?? {}).flat()],
      used: used.filter((ip) => ip !== undefined),
      ports: [...data.flatMap(dataPorts), ...apis.map(({ port }) => ({ protocol: 'tcp', port }) as const)],
    };
    lastPlaces.set(peer, { inputs, place });
    return place;
  }

  const lines = settings.observeOnly
    ? undefined
    : createLineCounts(
        {
          ownPorts: [
            { protocol: 'tcp', port: settings.apiPort },
            ...dataPorts({ tproxy_port: settings.tproxyPort, tunnel_port: settings.tunnelPort }),
          ],
          firewallOwner: settings.firewallOwner,
        },
        {
          clock,
          kernel,
          places: () =>
            views.peers
              .list()
              .filter((peer) => peer.id !== identity.peerId && isMember(peer))
              .map(placeOf),
          devices: () => ownUplinks().map(({ device }) => device),
          mtuTo: (address) => core.platform.pathMtu(addon, { address, port: settings.tunnelPort }, MARK.own),
          logger,
        },
      );
  if (lines !== undefined) {
    undo.add('link byte counters', lines.stop);
    await lines.follow();
    addresses.onChanged(() => void lines.follow());
    projections.bus.on('changed', (name) => void (name === 'peers' && lines.follow()));
  }

  /** The traffic on a direct path counts for the connection to the hub. The relay sees to that itself. */
  const forConnection = ([id, ...rest]: UsageRow): UsageRow => [
    projections.hostViews.services.get(id as ServiceId)?.counts_for ?? id,
    ...rest,
  ];

  const changedTunnels = tunnel.followChanges();
  const share = createUplinkShares();
  const totals = new Map<string, Bytes>();
  let readAt = Number.NEGATIVE_INFINITY;
  let ofPeers: Counted['lines'] = null;
  let isStopped = false;
  undo.add('last reading of the lines', () => {
    isStopped = true;
  });
  return {
    ofUplinks: () => totals,
    async take() {
      const reports = pathReports();
      paths = Map.groupBy(reports, ({ peerId }) => peerId);
      const payload = sumPayload({ tcp: engine.takeUsage(), other: tunnel.takeUsage().map(forConnection) });
      if (payload.services.length > 0) activity.noteTraffic();
      const waits =
        !isStopped && ofPeers !== null && activity.isIdle() && clock.monotonic() - readAt < IDLE_READING_MS;
      if (!waits) readAt = clock.monotonic();
      ofPeers = waits ? [] : ((await lines?.take(payload.services)) ?? null);
      const uplinks = waits ? [] : share(lines?.takeDevices() ?? new Map(), ownUplinks(), reports);
      for (const row of uplinks) addBytes(totals, row.uplink, row);
      const tunnels = [...changedTunnels()].flatMap((peer) => tunnel.statsOf(peer) ?? []);
      return { ...payload, lines: ofPeers, uplinks, tunnels };
    },
  };
}
