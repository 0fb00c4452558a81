/** A host whose three reconcilers follow a log. */
import type { AnyEvent } from '../../../events/envelope.ts';
import type { LocalNetwork } from '../../../projections/desired/local-networks.ts';
import { createProjections } from '../../../projections/runner.ts';
import { observed } from '../../../src/desired-state/observed.ts';
import type { TunnelConfig, TunnelDevice, TunnelEngine } from '../../../src/engines/iptun/contract.ts';
import { setUpDevice } from '../../../src/engines/iptun/device.ts';
import { commonPolicy, encodePolicy } from '../../../src/engines/iptun/snapshot.ts';
import type { TproxyConfig } from '../../../src/engines/tproxy/contract.ts';
import { changedRules } from '../../../src/engines/tproxy/native-commands.ts';
import { createFirewallReconciler } from '../../../src/reconcilers/firewall.ts';
import { createIptunReconciler } from '../../../src/reconcilers/iptun.ts';
import { passable } from '../../../src/reconcilers/pass.ts';
import { createTproxyReconciler } from '../../../src/reconcilers/tproxy.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { createFakeKernel } from '../../fake-kernel/kernel.fake.ts';
import { peer } from '../projections/history.ts';
import { MemoryLog } from '../projections/memory-log.ts';
import { desiredIn } from './kernel-reconcilers.ts';
import { VirtualClock } from './virtual-clock.ts';

export const lan = (cidr: string): LocalNetwork => ({
  interface: 'lan0',
  address: '',
  cidr,
  leads_to: [peer(3)],
});
export const NETWORKS = [
  [lan('10.2.2.0/24')],
  [lan('10.2.2.0/24'), lan('10.3.0.0/16'), lan('fd02::/64')],
  [],
];

/** The fake kernel keeps each element as it was given. */
const withoutRoute = (key: string, value: unknown) => (key === 'route' ? undefined : value);

export function policiesOf({ peers }: TunnelConfig, before?: TunnelConfig): Buffer {
  const common = commonPolicy(peers.map(({ policy }) => policy));
  const numberOf = (service: string) => Number(service.slice(-3)) || 0;
  return Buffer.concat([
    ...(common ? [atOnce(encodePolicy(common, undefined, numberOf))] : []),
    ...peers.map(({ policy }, at) =>
      atOnce(encodePolicy(policy, before?.peers[at]?.policy, numberOf, common)),
    ),
  ]);
}

/** Peer 1, with a fake kernel and with engines that only keep their configuration. */
export async function makeHost() {
  const kernel = createFakeKernel({ sysctl: { 'net.ipv4.tcp_fwmark_accept': '0' } });
  await kernel.start();
  const log = new MemoryLog();
  const projections = createProjections({ localPeer: peer(1) }, { log, clock: new VirtualClock() });
  projections.start();
  const networks = observed<readonly LocalNetwork[]>([]);
  const { part, digest, catchUp } = desiredIn(projections, networks);
  const engines = {
    relay: { entries: [], exits: [], peers: [] } as TproxyConfig,
    tunnel: { peers: [] } as TunnelConfig,
  };
  const devices = new Map<string, TunnelDevice>();
  const tunnel = {
    async configure(config: TunnelConfig) {
      engines.tunnel = config;
      for (const { peerId, device } of config.peers) {
        const link = devices.get(peerId) ?? kernel.addDevice({ name: device });
        devices.set(peerId, link);
        await setUpDevice(kernel.rt, link.index, { peerId, mtu: link.mtu });
      }
      return new Map();
    },
    configured: () => engines.tunnel,
    devices: () => devices,
    noteOpener: () => {},
    stats: () => ({ port: 1, peers: [], refused: { foreign: 0, unknown: 0, forged: 0 } }),
  } satisfies Partial<TunnelEngine>;
  const relay = {
    configure(config: TproxyConfig) {
      engines.relay = config;
    },
    configured: () => engines.relay,
  };
  const deps = {
    kernel,
    memory: new Map<string, string>(),
    pause: async () => undefined,
    endpointOf: () => ({ host: '192.0.2.1', port: 1 }),
    serviceName: String,
  };
  const parts = () => ({ iptun: part('iptun'), firewall: part('firewall'), tproxy: part('tproxy') });
  const reconcilers = [
    passable(
      createFirewallReconciler({ listenPort: () => 1 }, { ...deps, desired: () => part('firewall') }),
      catchUp,
    ),
    passable(createTproxyReconciler({ ...deps, engine: relay, desired: () => part('tproxy') }), catchUp),
    passable(
      createIptunReconciler({ ...deps, clock: new VirtualClock(), engine: tunnel, desired: parts }),
      catchUp,
    ),
  ] as const;
  const digests = () => [digest('firewall'), digest('tproxy'), digest('iptun')];
  return {
    kernel,
    log,
    views: projections.views,
    part,
    firewall: reconcilers[0],
    engines,
    digests,
    /** Returns the differences that each reconciler found. */
    follow(events: readonly AnyEvent[], local = NETWORKS[0] ?? []) {
      log.append(events);
      networks.set(local);
      return Promise.all(
        reconcilers.map(async ({ prepare }) => {
          const { differences, apply } = await prepare(() => undefined, 'change');
          if (differences.length > 0) await apply();
          return differences;
        }),
      );
    },
    state: async () => ({
      digests: digests(),
      tables: await Promise.all(
        ['arctic', 'arctic_guard', 'arctic_iptun'].map(async (name) =>
          JSON.stringify((await kernel.nft.readTable('inet', name)).table, withoutRoute),
        ),
      ),
      rules: changedRules([], engines.relay.exits),
      policies: policiesOf(engines.tunnel),
    }),
  };
}
