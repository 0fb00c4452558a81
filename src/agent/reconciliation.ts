import type { AnyNewEvent } from '../../events/envelope.ts';
import type { Log } from '../../events/log/contract.ts';
import type { DesiredServices } from '../../projections/desired/contract.ts';
import { memoLast } from '../../projections/desired/memo.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import { sha256 } from '../../projections/digest.ts';
import { nameOfService } from '../../projections/names.ts';
import type { Projections } from '../../projections/runner.ts';
import { mappingsOf } from '../../projections/sites/mappings.ts';
import { exitsOfEntry } from '../desired-state/adjust.ts';
import type { Desired, Observed } from '../desired-state/contract.ts';
import type { TunnelEngine } from '../engines/iptun/contract.ts';
import type { Masquerade, TproxyEngine } from '../engines/tproxy/contract.ts';
import type { GossipService } from '../gossip/gossip.ts';
import type { Kernel } from '../kernel/contract.ts';
import type { Reconcilers } from '../reconcilers/contract.ts';
import { createFirewallReconciler } from '../reconcilers/firewall.ts';
import { createIptunReconciler } from '../reconcilers/iptun.ts';
import { createMappedRoutingReconciler } from '../reconcilers/mapped-routing.ts';
import { createNetworkReconciler } from '../reconcilers/network.ts';
import { passable, together } from '../reconcilers/pass.ts';
import { createReconcilers, type ReconcilersDeps } from '../reconcilers/runner.ts';
import { createTproxyReconciler } from '../reconcilers/tproxy.ts';
import { exitsIpv6, tunnelDigest } from '../rules/tunnel/desired.ts';
import { calling, pauseIfDue } from '../scheduling/slices.ts';
import type { Settings } from '../settings.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock, Random } from '../vocabulary/clock.ts';
import type { DataPorts } from '../vocabulary/net/data-ports.ts';
import type { Direct } from './direct-paths.ts';
import type { EnginePaths } from './engine-paths.ts';
import type { PeerAddresses } from './peer-addresses.ts';
import type { Uplinks } from './uplinks.ts';

export interface ReconciliationDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: ReconcilersDeps['logger'];
  readonly log: Pick<Log, 'meta' | 'origin' | 'writes'>;
  readonly projections: Projections;
  readonly desired: Desired;
  readonly keepsGuard: () => boolean;
  readonly isIdle: () => boolean;
  readonly kernel: Kernel;
  readonly gossip: Pick<GossipService, 'observed' | 'onPathsChanged' | 'apiPort'>;
  readonly addresses: Pick<PeerAddresses, 'of' | 'onChanged'>;
  readonly uplinks: Uplinks;
  readonly enginePaths: EnginePaths;
  readonly direct: Pick<Direct, 'relayAt' | 'onChanged'>;
  readonly masquerades: Observed<readonly Masquerade[]>;
  /** Brings them up to the desired state. */
  readonly findMasquerades: () => Promise<void> | undefined;
  readonly engine: TproxyEngine;
  readonly tunnel: TunnelEngine;
  readonly record: (events: readonly AnyNewEvent[]) => void;
}

/** The longest time for which a failing firewall holds up an engine. It stays below CONFIGURE_LIMIT_MS of handover.ts. */
const FIREWALL_WAIT_MS = 5_000;
/** The same for the tunnel. A peer's connection waits 5 s for its verdict. */
const TUNNEL_WAIT_MS = 3_000;

/** Wires the four reconcilers: each one's part of the desired state, and the changes that wake it. */
export function createReconciliation(settings: Settings, deps: ReconciliationDeps): Reconcilers {
  const { clock, random, logger, log, projections, desired, kernel, engine, tunnel, record } = deps;
  const { views } = projections;
  const pause = (ms: number): Promise<void> => new Promise((resolve) => clock.after(ms, resolve));
  const memory = {
    get: (key: string) => log.meta.get(key),
    set: (key: string, value: string) => log.writes.run(calling(() => log.meta.set(key, value))),
  };
  // Without the pause, all reconcilers would plan in the turn of the append.
  const catchUp = async () => {
    await pauseIfDue();
    await desired.catchUp();
  };
  const withMasquerades = async () => {
    await catchUp();
    await deps.findMasquerades();
    await desired.catchUp();
  };
  const configuredPeers = memoLast(
    ({ entries, exits }: DesiredServices['tproxy']) =>
      new Set([...entries, ...exits].flatMap((one) => (one.counts_for ? [] : exitsOfEntry(one)))),
  );
  /** A peer that only has a direct path is dialed nowhere until a knock has found it. */
  const isConfigured = (peer: PeerId) => configuredPeers(projections.desired('tproxy')).has(peer);
  const dataEndpointOf = (peer: PeerId) =>
    isConfigured(peer) ? (deps.addresses.of(peer) ?? deps.gossip.observed(peer).dialed_at) : undefined;
  const endpointFor = (port: keyof DataPorts) => (peer: PeerId) => {
    const at = dataEndpointOf(peer);
    return at && { host: at.ip ?? at.host, port: at[port] };
  };
  const pathsOf = (peer: PeerId) => (isConfigured(peer) ? deps.enginePaths.to(peer) : undefined);
  function punchedTo(peer: PeerId) {
    const at = deps.direct.relayAt(peer);
    return at && pathsOf(peer) === undefined ? ({ ...at, isPunched: true } as const) : undefined;
  }
  const ownServices = () =>
    views.services.list().filter((one) => [one.source_peer_id, ...namedExits(one)].includes(log.origin));
  const mappings = () => mappingsOf(views.sites().get(views.peers.get(log.origin)?.site_id));
  const awaitFirewall = () => Promise.race([reconcilers.applied('firewall'), pause(FIREWALL_WAIT_MS)]);
  const tproxy = createTproxyReconciler({
    hub: desired.hub,
    access: () => desired.part('firewall').access,
    masquerades: deps.masquerades.current,
    engine,
    desired: () => desired.part('tproxy'),
    awaitFirewall,
    awaitTunnel: () => Promise.race([reconcilers.applied('iptun'), pause(TUNNEL_WAIT_MS)]),
    endpointOf: (peer) => punchedTo(peer) ?? endpointFor('tproxy_port')(peer),
    apiPortOf: (peer) =>
      punchedTo(peer) ? undefined : deps.gossip.apiPort(peer, dataEndpointOf(peer)?.host ?? ''),
    pathsOf,
  });
  const reconcilers: Reconcilers = createReconcilers(
    {
      resyncMs: settings.resyncSeconds * 1_000,
      isIdle: settings.resyncRests ? deps.isIdle : undefined,
      observeOnly: settings.observeOnly,
    },
    {
      clock,
      random,
      logger,
      caughtUp: () => projections.caughtUp,
      bootstrapped: () => views.cluster().cluster_id !== undefined,
      position: () => projections.position,
      record,
      onProjectionChanged(listener) {
        const ends = [
          desired.onChanged(listener),
          deps.gossip.onPathsChanged(() => listener('peers')),
          deps.addresses.onChanged(() => listener('peers')),
          deps.masquerades.onChanged(() => listener('peers')),
          deps.uplinks.onChanged(() => listener('peers')),
          deps.enginePaths.onChanged(() => listener('peers')),
          deps.direct.onChanged(() => listener('peers')),
        ];
        return () => {
          for (const end of ends) end();
        };
      },
      watchKernel: (listener) => kernel.watch(listener),
      reconcilers: [
        {
          passable: together(
            together(
              passable(createMappedRoutingReconciler({ kernel, desired: mappings })),
              passable(deps.uplinks.reconciler),
            ),
            passable(
              createNetworkReconciler(
                { parentInterface: settings.parentInterface },
                { kernel, desired: () => desired.part('interfaces') },
              ),
            ),
          ),
          digest: () => deps.uplinks.reconciler.digest(desired.digest('interfaces')),
          wakesOn: ['interfaces'],
          watches: ['link', 'address', 'rule', 'route', 'nftables', 'sysctl'],
        },
        {
          passable: passable(tproxy, withMasquerades),
          digest: () => tproxy.digest(desired.digest('tproxy')),
          wakesOn: ['tproxy', 'firewall', 'peers'],
          watches: [],
        },
        {
          passable: passable(
            createFirewallReconciler(
              {
                listenPort: () => engine.listenPort,
                holdsSyns: engine.holdsSyns,
                firewallOwner: settings.firewallOwner,
              },
              {
                kernel,
                desired: () => desired.part('firewall'),
                exitsIpv6: () => exitsIpv6(desired.part('tproxy')),
                keepsGuard: deps.keepsGuard,
                forwardsOnlyTunnels: () =>
                  ownServices().length > 0 &&
                  ownServices().every(({ on_failure }) => on_failure === 'reject'),
                serviceName: (id) => nameOfService(views, id),
                memory,
                pause,
              },
            ),
            catchUp,
          ),
          // The changes that follow the release of a kept guard are no drift.
          digest: () => (deps.keepsGuard() ? sha256(desired.digest('firewall')) : desired.digest('firewall')),
          wakesOn: ['firewall', 'tproxy', 'iptun', 'peers'],
          watches: ['nftables', 'rule', 'route', 'bridge', 'sysctl'],
        },
        {
          passable: passable(
            createIptunReconciler({
              kernel,
              clock,
              engine: tunnel,
              routeTable: settings.routeTable,
              trialQueue: engine.trialQueue,
              awaitFirewall,
              firewallOwner: settings.firewallOwner,
              desired: () => ({
                iptun: desired.part('iptun'),
                firewall: desired.part('firewall'),
                tproxy: desired.part('tproxy'),
              }),
              hasServices: () => ownServices().length > 0,
              nameOf: (id) => views.peers.get(id as PeerId)?.name ?? nameOfService(views, id),
              endpointOf: endpointFor('tunnel_port'),
              pathsOf,
              masquerades: deps.masquerades.current,
              memory,
              pause,
            }),
            withMasquerades,
          ),
          // With the peers' addresses, so that a move is no drift.
          digest: () =>
            tunnelDigest([
              desired.digest('iptun'),
              desired.digest('firewall'),
              tproxy.digest(desired.digest('tproxy')),
            ]),
          wakesOn: ['iptun', 'firewall', 'tproxy', 'peers'],
          watches: ['nftables', 'rule', 'route', 'link', 'address', 'sysctl'],
        },
      ],
    },
  );
  const inputsNow = () => [deps.uplinks.inputs(), JSON.stringify(mappings())];
  let inputs = inputsNow();
  // Not for every change of a peer: a pass lists all interfaces.
  function followPeers(): void {
    const before = inputs;
    inputs = inputsNow();
    if (inputs.some((one, at) => one !== before[at])) void reconcilers.applied('network');
  }
  projections.bus.on('changed', (name) => (name === 'peers' || name === 'firewall') && followPeers());
  deps.addresses.onChanged(followPeers);
  deps.uplinks.onInputs(followPeers);
  return reconcilers;
}
