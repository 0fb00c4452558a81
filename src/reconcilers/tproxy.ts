import { hash } from 'node:crypto';
import type { PeerId, ServiceId } from '../../events/brand.ts';
import type { DesiredTproxy, DesiredTproxyService } from '../../projections/desired/contract.ts';
import type {
  TproxyConfig,
  TproxyEngine,
  TproxyExit,
  TproxyPeer,
  TproxyService,
} from '../engines/tproxy/contract.ts';
import { compareItems } from './compare-items.ts';
import type { Reconciler } from './contract.ts';
import type { PlanWithProblems } from './pass.ts';

export interface TproxyDeps {
  readonly engine: Pick<TproxyEngine, 'configure' | 'configured'>;
  readonly desired: () => DesiredTproxy;
  /** Where a peer's carriers listen; undefined while its address is not known. */
  readonly endpointOf: (peer: PeerId) => { readonly host: string; readonly port: number } | undefined;
}

/** Its problems are services whose peer has no known address. */
export interface TproxyPlan extends PlanWithProblems {
  readonly config: TproxyConfig;
}

/** Configures the TCP engine. Its configuration is replaced at once; flows of services that remain go on. */
export const createTproxyReconciler = (
  deps: TproxyDeps,
): Reconciler<DesiredTproxy, TproxyConfig, TproxyPlan> & {
  /** SHA-256 of what the engine should hold: the desired state together with where the peers are. */
  digest(): string;
} => ({
  name: 'tproxy',
  desired: deps.desired,
  observe: async () => deps.engine.configured(),
  plan(desired, observed) {
    const { config, unknown } = toConfig(desired, deps.endpointOf);
    return {
      config,
      differences: [
        ...compareItems(config.entries, observed.entries, named('entry'), describeService),
        ...compareItems(config.exits, observed.exits, named('exit'), describeExit),
        ...compareItems(
          config.peers,
          observed.peers,
          (one) => ({ item: `peer ${one.peerId}` }),
          describePeer,
        ),
      ],
      problems: [...desired.entries, ...desired.exits]
        .filter((service) => unknown.has(service.peer_id))
        .map((service) => ({
          service_id: service.service_id,
          reason: `the address of ${service.peer_id} is not known`,
        })),
    };
  },
  digest: () => hash('sha256', JSON.stringify(toConfig(deps.desired(), deps.endpointOf).config), 'hex'),
  apply: async (plan) => deps.engine.configure(plan.config),
  cleanup: async () => deps.engine.configure({ entries: [], exits: [], peers: [] }),
});

/** What the engine is told. Megabits become bits: 10^6, as for every link speed. */
function toConfig(
  desired: DesiredTproxy,
  endpointOf: TproxyDeps['endpointOf'],
): { readonly config: TproxyConfig; readonly unknown: ReadonlySet<PeerId> } {
  const peers: TproxyPeer[] = [];
  const unknown = new Set<PeerId>();
  const ids = new Set(
    [...desired.entries, ...desired.exits].flatMap((service) => [
      service.peer_id,
      ...(service.standby_peer_ids ?? []),
    ]),
  );
  for (const peerId of [...ids].sort()) {
    const endpoint = endpointOf(peerId);
    if (endpoint) peers.push({ peerId, host: endpoint.host, port: endpoint.port });
    else unknown.add(peerId);
  }
  return {
    unknown,
    config: {
      entries: desired.entries.map(toService),
      exits: desired.exits.map((exit) => ({
        ...toService(exit),
        allowed: exit.destinations.map(({ source_cidr, dest_cidr }) => ({
          source: source_cidr,
          destination: dest_cidr,
        })),
      })),
      peers,
    },
  };
}

const toService = (service: DesiredTproxyService): TproxyService => ({
  serviceId: service.service_id,
  name: service.name,
  mark: service.mark,
  peerId: service.peer_id,
  ...(service.standby_peer_ids && { standbyPeerIds: service.standby_peer_ids }),
  transport: service.transport_type,
  fullyTransparent: service.fully_transparent,
  limitBitsPerSecond: Math.round(service.bandwidth_limit_mbps * 1e6),
});

const named = (side: 'entry' | 'exit') => (one: TproxyService) => ({
  item: `${side} ${one.serviceId}`,
  service_id: one.serviceId as ServiceId,
});

const describeService = (one: TproxyService): string =>
  [
    `${one.name} with ${one.peerId} over ${one.transport}`,
    `mark 0x${one.mark.toString(16)}`,
    one.standbyPeerIds ? `standby ${one.standbyPeerIds.join(' ')}` : '',
    one.fullyTransparent ? 'transparent' : '',
    one.limitBitsPerSecond > 0 ? `limit ${one.limitBitsPerSecond} bit/s` : '',
  ]
    .filter((part) => part !== '')
    .join(', ');
const describeExit = (one: TproxyExit): string =>
  `${describeService(one)}, ${one.allowed.length} destinations`;
const describePeer = (one: TproxyPeer): string => `${one.host}:${one.port}`;
