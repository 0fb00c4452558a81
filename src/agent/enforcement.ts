/** Wires the desired state to the reconcilers, which make kernel and engines match it. */

import { isChecked } from '../../events/gate/gate.ts';
import { outlineOf } from '../../events/log/outline.ts';
import { isLocalClient } from '../../projections/sites/local-clients.ts';
import { createDesired } from '../desired-state/desired.ts';
import { createFailover, type FailoverDeps } from '../desired-state/failover.ts';
import { blockingNetwork } from '../desired-state/protected-networks.ts';
import { oncePerTick } from '../engines/once-per-tick.ts';
import { createOutages } from '../engines/tproxy/outages.ts';
import type { GuardFacts } from '../health/facts.ts';
import { createSuspects } from '../host/firewall/suspects.ts';
import { createGuardKeeper } from '../host/guard-keeper.ts';
import { readSavedGuard } from '../host/saved-guard.ts';
import { createTunneledCounts } from '../host/tunneled-counts.ts';
import { createCountedOutcomes } from '../outcomes/counted.ts';
import { createFailedOutcomes } from '../outcomes/failed.ts';
import { createRecovery } from '../outcomes/recovery.ts';
import { merged } from '../outcomes/runs.ts';
import { createFlowReset } from '../reconcilers/flow-reset.ts';
import { calling } from '../scheduling/slices.ts';
import type { Cidr, PeerId, ServiceId } from '../vocabulary/brand.ts';
import { createBacklog } from './backlog.ts';
import type { Core } from './core.ts';
import type { Direct } from './direct-paths.ts';
import type { Engines } from './engines.ts';
import { createForwardWatch } from './forward-watch.ts';
import type { Handover } from './handover.ts';
import { createHostPicture } from './host-picture.ts';
import { createInnerNetworks } from './inner-networks.ts';
import { createInternetExitWatch } from './internet-exit.ts';
import { createMasqueradeWatch } from './masquerades.ts';
import { createNetworkRecord } from './network-record.ts';
import { createQueueWatch } from './packet-queues.ts';
import type { Peering } from './peering.ts';
import { createProtectedNetworks } from './protected-networks.ts';
import { createReconciliation } from './reconciliation.ts';
import { createRuleRecord } from './rule-record.ts';

export type Enforcement = ReturnType<typeof wireEnforcement>;

const INNER_NETWORKS = 'inner_networks';

/** A failing reconciler delays the handshakes no longer. It is below the time that a stop may take. */
const FIRST_PASSES_MS = 15_000;

export function wireEnforcement(
  core: Core,
  { gossip, addresses, uplinks, enginePaths, location: { isClone } }: Peering,
  { engine, tunnel }: Engines,
  handover: Handover,
  direct: Direct,
  pathsTo: FailoverDeps['pathsTo'],
) {
  const { settings, logger, undo, clock, random, identity, log, projections, views, kernel } = core;
  const backlog = createBacklog({
    clock: core.writerClock,
    entity: identity.peerId,
    append: core.record,
    logger,
  });
  undo.add('backlog', backlog.stop);
  const record: Core['record'] = (events) =>
    log.writes.whenFree(() => backlog.record(core.damper.damp(events)));
  const failover = createFailover({
    clock,
    projections,
    outages: createOutages({
      clock,
      engine,
      sessionFault: (peer) =>
        gossip.keys.current(peer) === undefined
          ? (gossip.observed(peer as PeerId).reason ??
            'the exit has not completed a handshake with this host')
          : undefined,
    }),
    tunnel,
    pathsTo,
    whyWorse: direct.whyWorse,
    isPending: (plane): boolean => reconcilers.isBusy(plane === 'tcp' ? 'firewall' : 'iptun'),
    record,
  });
  const { detours } = failover;
  const picture = createHostPicture(core, { gossip, addresses }, (drawn) => {
    inner.follow(drawn);
    masqueradeWatch.follow(drawn);
  });
  const { networks } = picture;
  const inner = createInnerNetworks({
    memory: {
      get: () => log.meta.get(INNER_NETWORKS),
      set: (text) => log.writes.run(calling(() => log.meta.set(INNER_NETWORKS, text))),
    },
    views,
    localPeer: identity.peerId,
    logger,
  });
  const queueWatch = createQueueWatch({
    kernel,
    clock,
    ownQueues: () => [engine.listenPort, engine.trialQueue],
    logger,
  });
  const internetExit = createInternetExitWatch(identity.peerId, { kernel, clock, views, logger });
  const ports = { api: settings.apiPort, carrier: settings.tproxyPort, tunnel: settings.tunnelPort };
  const { parentInterface } = core.kernelFacts;
  const forwardWatch = createForwardWatch(
    identity.peerId,
    { ports, parentInterface },
    { kernel, clock, views, logger },
  );
  const protection = createProtectedNetworks({ log, projections });
  const desired = createDesired({
    queued: queueWatch.queued,
    networks,
    inner: inner.networks,
    guarded: { networks: protection.state, defaults: inner.defaults },
    isClone,
    projections,
    detours,
  });
  const networkRecord = createNetworkRecord({ clock, log, views, desired, record, logger });
  const guard = createGuardKeeper(settings.configDir, {
    clock,
    kernel,
    log,
    desired,
    logger,
    protection: { saved: protection.saved, former: protection.former },
    bootstrapped: () => views.cluster().cluster_id !== undefined,
    onReleased: (): void => void reconcilers.applied('firewall'),
  });
  const masqueradeWatch = createMasqueradeWatch({
    kernel,
    clock,
    desired: () => ({ tproxy: desired.part('tproxy'), firewall: desired.part('firewall') }),
    localNetworks: () => views.sites().get(views.peers.get(identity.peerId)?.site_id)?.local_networks,
    logger,
  });
  const reconcilers = createReconciliation(settings, {
    masquerades: masqueradeWatch.masquerades,
    findMasquerades: masqueradeWatch.catchUp,
    keepsGuard: guard.isKept,
    isIdle: core.activity.isIdle,
    clock,
    random,
    logger,
    log,
    projections,
    desired,
    kernel,
    gossip,
    addresses,
    uplinks,
    enginePaths,
    direct,
    engine,
    tunnel,
    record,
  });

  let onAdopted = (): void => undefined;
  const adopted = new Promise<void>((resolve) => {
    onAdopted = resolve;
  });
  const flowReset = createFlowReset({
    engine,
    clock,
    isEntry: (service) => views.services.get(service)?.source_peer_id === identity.peerId,
    captured: () => desired.part('firewall').classes,
    skewMs: (peer) => gossip.observed(peer).clock_skew_ms,
    applied: (name) => adopted.then(() => reconcilers.applied(name)),
    logger,
  });
  const unfollow = log.subscribe((events) => {
    flowReset.follow(outlineOf(events).map(log.check).filter(isChecked));
  });
  undo.add('flow reset', () => {
    unfollow();
    flowReset.stop();
  });

  const desiredNow = () => ({
    firewall: desired.part('firewall'),
    tproxy: desired.part('tproxy'),
    iptun: desired.part('iptun'),
  });
  const watchRecovery = createRecovery({
    desired: desiredNow,
    relay: () => engine.counters().services,
    tunnels: oncePerTick(() => tunnel.stats().peers),
  });
  const isLocal = (service: string, client: string) => isLocalClient(views, service, client);
  const failed = createFailedOutcomes({ clock, engine, watchRecovery, isLocal });
  const counted = createCountedOutcomes({
    clock,
    nft: kernel.nft,
    watchRecovery,
    desired: () => desired.catchUp().then(desiredNow),
    applied: () =>
      reconcilers
        .status()
        .map(({ applied_digest }) => applied_digest)
        .join(),
    isPending(id) {
      const { firewall, iptun } = reconcilers.serviceStatus(id as ServiceId);
      return firewall.state === 'pending' || iptun.state === 'pending';
    },
    isLocal,
    isIdle: core.activity.isIdle,
    explain: createSuspects({ kernel, clock }),
    logger,
  });

  const applied = (): Promise<unknown> =>
    Promise.all(reconcilers.status().map(({ name }) => reconcilers.applied(name)));

  return {
    applied,
    outcomes: merged([failed, counted]),
    reconcilers,
    failover,
    record,
    isRecorded: (): boolean => backlog.isEmpty() && core.damper.isSaved(),
    guardFacts(): GuardFacts {
      const { guarded_exit, guarded_peers } = projections.desired('firewall');
      return {
        ...guard.facts(),
        lost: (guarded_exit ?? guarded_peers) && inner.networks.current().filter(({ isLost }) => isLost),
        lostLans: inner.lostLans.current().lost,
        hasOtherLans: !inner.lostLans.current().isWhole,
        unknown: inner.unknown(),
        unrouted: guarded_exit ? inner.unrouted() : [],
      };
    },
    formerNetworks: () => protection.state.current().former,
    blockingNetwork: (destination: Cidr, source: Cidr | undefined) =>
      blockingNetwork(protection.state.current(), destination, source)?.cidr,
    tunneledConnections: createTunneledCounts(kernel.nft, () => desired.part('iptun')),
    networks: networks.current,
    interfaces: picture.interfaces,
    masquerades: masqueradeWatch.masquerades.current,
    internetExit,
    closedFirewall: forwardWatch.found.current,
    onLanChanged(listener: () => void): void {
      inner.lostLans.onChanged(listener);
      forwardWatch.found.onChanged(listener);
    },
    coveringRoutes: desired.coveringRoutes,
    takenNetworks: networkRecord.taken,
    hub: desired.hub,
    classes: () => desired.catchUp().then(() => desired.part('firewall').classes),
    firewall: () => desired.catchUp().then(() => desired.part('firewall')),
    /** A hub's handshakes would otherwise take the thread from the rules, without which they carry nothing. */
    awaitFirstPasses: (): Promise<unknown> =>
      new Promise((resolve) => {
        const cancel = clock.after(settings.observeOnly ? 0 : FIRST_PASSES_MS, () => resolve(undefined));
        void applied().then(cancel).then(resolve);
      }),
    async start(): Promise<void> {
      undo.add('inner networks', inner.saved);
      await undo.start('picture of the host', picture);
      await undo.start('network record', networkRecord);
      await undo.start('rule record', createRuleRecord({ host: core.host, log, record }));
      projections.bus.on('changed', (name) => {
        if (name === 'peers' || name === 'firewall') inner.follow();
        if (name === 'interfaces') void reconcilers.applied('network').then(core.host.refresh);
      });
      // A file that cannot be read has been reported with the attempt to load it.
      const saved = await readSavedGuard(settings.configDir).catch(() => undefined);
      protection.start(saved?.protection);
      undo.add('protected networks', protection.stop);
      if (!settings.observeOnly) await undo.start('guard', { ...guard, start: () => guard.start(saved) });
      await undo.start('masquerades', masqueradeWatch);
      await undo.start('packet queues', queueWatch);
      await undo.start('internet exit', internetExit);
      await undo.start('watch of the forward rules', forwardWatch);
      await reconcilers.start();
      undo.add('reconcilers', async () => {
        await reconcilers.stop();
        await handover.openGap(engine);
        await reconcilers.cleanup('shutdown');
      });
      await handover.takeOver(engine, reconcilers);
      onAdopted();
      await undo.start('failed connections', failed);
      if (!settings.observeOnly) await undo.start('counts of the kernel', counted);
    },
  };
}
