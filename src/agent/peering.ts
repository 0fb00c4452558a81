/** Wires gossip, and the tunnel with it: gossip probes the tunnel's port, and the tunnel takes its keys from gossip. */

import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { createWitness } from '../../events/proof/witness.ts';
import { createCopies } from '../audit/copies.ts';
import { placeOf } from '../commands/announcement.ts';
import type { TproxyEngine } from '../engines/tproxy/contract.ts';
import { threadsFor } from '../engines/tproxy/relay-options.ts';
import { createGossip, type GossipDeps, type GossipService } from '../gossip/gossip.ts';
import { createHistoryMark } from '../gossip/history-mark.ts';
import type { Report } from '../gossip/machine/core.ts';
import { createMembershipWatch } from '../gossip/membership-watch.ts';
import { usableCpus } from '../host/cgroup-limits.ts';
import { readRoutedNetworks } from '../host/routed-networks.ts';
import {
  createMarkedConnector,
  dialMarked,
  type MarkedConnectorOptions,
} from '../kernel/marked-connector.ts';
import { createStandbyExchange } from '../paths/standby-exchange.ts';
import { MARK } from '../rules/state.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { splitAddress } from '../vocabulary/net/address.ts';
import { watchBusyPeers } from './busy-peers.ts';
import type { Core } from './core.ts';
import { wireEnginePaths } from './engine-paths.ts';
import { createLocation, type Location } from './location.ts';
import { type PeerAddresses, wirePeerAddresses } from './peer-addresses.ts';
import { wireUplinks } from './uplinks.ts';
import { watchWaitingFlows } from './waiting-flows.ts';

export type Peering = Awaited<ReturnType<typeof wirePeering>>;

export async function wirePeering(core: Core, { rewind }: Pick<GossipDeps, 'rewind'>) {
  const { platform, settings, logger, undo, clock, random, version, addon, kernel } = core;
  const { identity, log, projections, views, licenseTrust } = core;
  const advertise = () => {
    const address = location.address();
    return { address, endpoints: [`https://${address}`], ports: settings.advertisePorts };
  };

  const report: Report = (level, message, fields) => logger[level](fields ?? {}, message);
  const fingerprintOf = (pem: Buffer) => new X509Certificate(pem).fingerprint256;
  let certificate = fingerprintOf(core.tls.cert);
  const addresses: PeerAddresses = wirePeerAddresses(core, {
    listed: (peer) => gossip.dataEndpoints(peer),
    uplinks: () => uplinks.state(),
    probe: (peer, at, proved): void =>
      tries.probe(peer, { address: at.ip, port: at.tproxy_port, host: at.host }, proved),
  });
  const { resolver } = addresses;
  const uplinks = await wireUplinks(core, resolver.known);
  const socketsFor = (
    isPooled: boolean,
  ): MarkedConnectorOptions & { readonly resolver: typeof resolver } => ({
    addon,
    open: platform.openMarked,
    mark: MARK.own,
    timeoutMs: 5_000,
    resolver,
    byUplink: (host, address, open) => uplinks.race.open(host, address, open, isPooled),
  });
  const sockets = socketsFor(false);
  const uplinkHosts = (peer: PeerId) => {
    const { host } = splitAddress(views.peers.get(peer)?.address ?? '');
    return uplinks.hostsOf(peer, resolver.known(host)[0]);
  };
  const standbys = createStandbyExchange(clock, (peer) => gossip.wake(peer as PeerId));
  const tunnelPort = platform.createTunnelPort(
    { port: settings.tunnelPort, mark: MARK.own },
    {
      addon,
      engine: platform.createTunnelEngine(
        {
          port: settings.tunnelPort,
          ownMark: MARK.own,
          aegis: settings.tunnelAegis,
          threads: settings.tunnelThreads ?? threadsFor(usableCpus()),
        },
        {
          addon,
          atlas: core.atlas,
          rt: kernel.rt,
          keys: {
            current: (peer) => gossip.keys.current(peer),
            tunnelKeys: (peer, epoch) => gossip.tunnelKeys(peer as PeerId, epoch),
            onCurrent: (listener) => gossip.keys.onCurrent(listener),
            onRetired: (listener) => gossip.keys.onRetired(listener),
          },
          answersOnly: standbys.answersOnly,
          doubt: (peer) => addresses.doubt(peer as PeerId),
          clock,
          logger: logger.child({ engine: 'iptun' }),
        },
      ),
    },
  );
  const tunnel = tunnelPort.engine;
  const tries = platform.createDataPlaneTries(
    { tproxy_port: settings.tproxyPort, tunnel_port: settings.tunnelPort },
    {
      addon,
      clock,
      random,
      resolver,
      marksTo(address) {
        const marks = uplinks.race.marksTo(address);
        return marks.length > 0 ? marks : [MARK.own];
      },
      otherHosts: (peer) => uplinkHosts(peer).flatMap(({ ip, standby }) => (standby ? [] : [ip])),
      apiPort: (peer, host) => gossip.apiPort(peer, host),
      keys: { current: (peer) => gossip.keys.current(peer) },
      port: tunnelPort,
    },
  );
  undo.add('probes', tries.stop);
  const copies = createCopies({ log, signer: identity, clock });
  const gossip: GossipService = createGossip(
    {
      heartbeatSeconds: settings.heartbeatSeconds,
      rests: settings.heartbeatRests,
      dataPorts: [
        { protocol: 'tcp', port: settings.tproxyPort },
        { protocol: 'udp', port: settings.tproxyPort },
        { protocol: 'udp', port: settings.tunnelPort },
      ],
    },
    {
      clock,
      random,
      identity,
      log,
      views,
      profile: () => {
        const { address, endpoints } = placeOf(identity.peerId, advertise(), { log, views });
        const name = views.peers.get(identity.peerId)?.name ?? platform.hostname();
        return { name, address, endpoints, version, certificate };
      },
      keepsAddress: () => location.keepsAddress(),
      verifyLicense: licenseTrust.trusts,
      projectionDigest: () => (projections.caughtUp ? projections.digest() : null),
      report,
      damp: core.damper.damp,
      witness: createWitness({ log, signer: identity, clock }),
      copies: { ...copies, flush: core.damper.flush },
      routedNetworks: () => readRoutedNetworks(kernel.rt),
      mark: createHistoryMark(join(settings.dataDir, 'history.mark'), {
        peerId: identity.peerId,
        report,
      }),
      sockets: {
        connect: createMarkedConnector(socketsFor(true)),
        dial: (target) => dialMarked(sockets, target),
        judge: uplinks.race.judge,
      },
      uplinkHosts,
      standbys,
      rewind,
      dataPlane: { ...tries.plane, inUse: addresses.inUse, isWithoutUdp: tunnel.isOverLink },
    },
  );

  const location: Location = createLocation(core, gossip);
  await location.checkAtStart();

  const membership = createMembershipWatch({
    views,
    localPeer: identity.peerId,
    report,
  });
  membership.review();
  projections.bus.on('changed', (name) => {
    if (name === 'peers') membership.review();
  });

  return {
    gossip,
    copies,
    addresses,
    uplinks,
    enginePaths: wireEnginePaths(core, { uplinks, addresses, gossip, probe: tries.probe }),
    location,
    standbys,
    tunnel,
    advertise,
    sockets,
    /** Members trust the certificate that this host named in its last handshake. */
    announceCertificate(pem: Buffer): void {
      certificate = fingerprintOf(pem);
      gossip.renewSessions();
    },
    async start(engine: TproxyEngine): Promise<void> {
      await gossip.start();
      undo.add('gossip', async () => {
        await gossip.leave();
        await gossip.stop();
      });
      await undo.start('location', location);
      await undo.start('watch for stranding', uplinks.watch(gossip));
      const polled = { clock, whenFree: log.writes.whenFree, engine, gossip };
      await undo.start('waiting flows', watchWaitingFlows({ ...polled, location }));
      await undo.start('busy peers', watchBusyPeers({ ...polled, tunnel }));
    },
  };
}
