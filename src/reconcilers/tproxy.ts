import { hash } from 'node:crypto';
import type {
  DesiredAccess,
  DesiredTproxy,
  DesiredTproxyService,
} from '../../projections/desired/contract.ts';
import { sourcesDigest } from '../../projections/desired/kept-sources.ts';
import { memoLast } from '../../projections/desired/memo.ts';
import { sizeOf } from '../../projections/desired/route-table.ts';
import type { EnginePath } from '../engines/contract.ts';
import type {
  Masquerade,
  TproxyConfig,
  TproxyEngine,
  TproxyExit,
  TproxyHub,
  TproxyPeer,
  TproxyService,
} from '../engines/tproxy/contract.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import { compareItems, describePaths, isSameRoutes } from './compare-items.ts';
import type { Reconciler } from './contract.ts';
import type { PlanWithProblems } from './pass.ts';
import { toTproxyAccess } from './relay-access.ts';
import { describeTreatment, toTreatment } from './treatment.ts';

export interface TproxyDeps {
  readonly engine: Pick<TproxyEngine, 'configure' | 'configured'>;
  readonly desired: () => DesiredTproxy;
  readonly hub?: () => TproxyHub | undefined;
  readonly access?: () => DesiredAccess | undefined;
  /** For the services with `keep_source` that enter here. The same array until it changes. */
  readonly masquerades?: () => readonly Masquerade[];
  /** Resolves once the firewall has applied the log, or has had its time. */
  readonly awaitFirewall?: () => Promise<void>;
  /** The same for the tunnel. */
  readonly awaitTunnel?: () => Promise<void>;
  /** Where a peer's carriers listen; undefined while its address is not known. */
  readonly endpointOf: (peer: PeerId) => Pick<TproxyPeer, 'host' | 'port' | 'isPunched'> | undefined;
  readonly apiPortOf?: (peer: PeerId) => number | undefined;
  readonly pathsOf?: (peer: PeerId) => readonly EnginePath[] | undefined;
}

/** Its problems are services whose peer has no known address. */
export interface TproxyPlan extends PlanWithProblems {
  readonly config: TproxyConfig;
}

/** Configures the TCP engine. Its configuration is replaced at once; flows of services that remain go on. */
export function createTproxyReconciler(deps: TproxyDeps): Reconciler<
  DesiredTproxy,
  TproxyConfig,
  TproxyPlan
> & {
  /** Extends the digest of the desired state by the addresses of the peers, and the masqueraded networks. */
  digest(ofDesired: string): string;
} {
  const peerIdsOf = memoLast((entries: DesiredTproxy['entries'], exits: DesiredTproxy['exits']) =>
    [
      ...new Set([...entries, ...exits].flatMap((one) => [one.peer_id, ...(one.standby_peer_ids ?? [])])),
    ].sort(),
  );

  const entriesOf = memoLast((entries: DesiredTproxy['entries'], masquerades?: readonly Masquerade[]) =>
    entries.map((one) => ({
      // Only an exit checks sources, and each entry of a hub would repeat the networks of all sites.
      ...toService(one.kept_sources ? { ...one, kept_sources: [] } : one),
      ...(one.kept_sources && masquerades?.length && { masquerades }),
    })),
  );

  const peersOf = ({ entries, exits }: DesiredTproxy): readonly TproxyPeer[] =>
    peerIdsOf(entries, exits).flatMap((peerId) => {
      const endpoint = deps.endpointOf(peerId);
      const paths = deps.pathsOf?.(peerId);
      const apiPort = deps.apiPortOf?.(peerId);
      return endpoint ? [{ peerId, ...endpoint, ...(apiPort && { apiPort }), ...(paths && { paths }) }] : [];
    });

  const accessOf = memoLast(toTproxyAccess);

  const lastExits = new WeakMap<DesiredTproxyService, TproxyExit>();
  /** An exit stays the same object while its settings and routes stay, and is then not compared. */
  const exitsOf = ({ exits, routes }: DesiredTproxy): readonly TproxyExit[] =>
    exits.map((service) => {
      const allowed = routes.get(service.service_id) ?? [];
      const last = lastExits.get(service);
      if (last?.allowed === allowed) return last;
      const exit = { ...toService(service), allowed };
      lastExits.set(service, exit);
      return exit;
    });

  return {
    name: 'tproxy',
    desired: deps.desired,
    observe: async () => deps.engine.configured(),
    plan(desired, observed) {
      const entries = entriesOf(desired.entries, deps.masquerades?.());
      const hub = deps.hub?.();
      const access = accessOf(deps.access?.());
      const config = {
        entries,
        exits: exitsOf(desired),
        peers: peersOf(desired),
        ...(hub && { hub }),
        ...(access && { access }),
      };
      const known = new Set(config.peers.map(({ peerId }) => peerId));
      return {
        config,
        differences: [
          ...compareDigests('own routes of this exit', hub, observed.hub),
          ...compareDigests('access rules', access, observed.access),
          ...compareItems(config.entries, observed.entries, named('entry'), describeService),
          ...compareItems(config.exits, observed.exits, named('exit'), describeExit, isSameExit),
          ...compareItems(
            config.peers,
            observed.peers,
            (one) => ({ item: `peer ${one.peerId}` }),
            describePeer,
          ),
        ],
        problems: [...desired.entries, ...desired.exits]
          .filter((service) => !known.has(service.peer_id) && service.counts_for === undefined)
          .map((service) => ({
            service_id: service.service_id,
            reason: `the address of ${service.peer_id} is not known`,
          })),
      };
    },
    digest: (ofDesired) =>
      hash(
        'sha256',
        JSON.stringify([
          ofDesired + (deps.hub?.()?.digest ?? '') + (accessOf(deps.access?.())?.digest ?? ''),
          peersOf(deps.desired()),
          ...(deps.masquerades?.() ?? []),
        ]),
        'hex',
      ),
    async apply({ config }) {
      // The firewall counts the dials of a bypass, so none may leave before its rule.
      const wasBypassed = deps.engine.configured().hub?.bypassed ?? new Set<string>();
      if (config.hub?.bypassed?.isSubsetOf(wasBypassed) === false) await deps.awaitFirewall?.();
      const transparentIn = ({ exits }: TproxyConfig) => exits.filter((one) => one.fullyTransparent);
      const before = new Set(transparentIn(deps.engine.configured()).map((one) => one.serviceId));
      const added = transparentIn(config).filter((one) => !before.has(one.serviceId));
      const settles = changesTrials(deps.engine.configured(), config);
      if (added.length > 0 || settles) {
        // A transparent dial waits for its rules. Without them a server on this host would inherit the agent's mark, and its
        // answers would leave unencrypted once conntrack forgets the connection.
        const exits = config.exits.map((one) => (added.includes(one) ? { ...one, allowed: [] } : one));
        deps.engine.configure({ ...config, exits, ...(settles && { settling: true }) });
        await Promise.all([added.length > 0 && deps.awaitFirewall?.(), settles && deps.awaitTunnel?.()]);
      }
      deps.engine.configure(config);
    },
    /** A stopping engine needs its configuration to drain and to hand over. */
    async cleanup(scope) {
      if (scope === 'all') deps.engine.configure({ entries: [], exits: [], peers: [] });
    },
  };
}

type Digested = { readonly digest: string } | undefined;

const compareDigests = (item: string, desired: Digested, observed: Digested) =>
  desired?.digest === observed?.digest
    ? []
    : [{ item, desired: desired?.digest ?? null, observed: observed?.digest ?? null }];

const isSameExit = (a: TproxyExit, b: TproxyExit): boolean =>
  isSameRoutes(a.allowed, b.allowed) && describeService(a) === describeService(b);

/** With forward rules, a trial SYN needs the tunnel's device and rules for its route. A direct path is offered only once it has them. */
function changesTrials(before: TproxyConfig, after: TproxyConfig): boolean {
  const known = new Map(before.exits.map((one) => [one.serviceId, one]));
  return after.exits.some((one) => {
    const last = known.get(one.serviceId);
    const isSame = last !== undefined && (last === one || isSameExit(last, one));
    return one.filtered && !one.countsFor && (!isSame || before.hub?.digest !== after.hub?.digest);
  });
}

/** Megabits are 10^6 bits, as for every link speed. */
const toService = (service: DesiredTproxyService): TproxyService => ({
  serviceId: service.service_id,
  ...(service.counts_for && { countsFor: service.counts_for }),
  name: service.name,
  mark: service.mark,
  peerId: service.peer_id,
  ...(service.standby_peer_ids && { standbyPeerIds: service.standby_peer_ids }),
  transport: service.transport_type,
  fullyTransparent: service.fully_transparent || service.kept_sources !== undefined,
  ...(service.kept_sources && { keptSources: service.kept_sources }),
  ...(service.spills && { spills: true }),
  ...(service.filtered && { filtered: true }),
  ...(service.inspected && { inspected: true }),
  limitBitsPerSecond: Math.round(service.bandwidth_limit_mbps * 1e6),
  ...toTreatment(service),
});

const named = (side: 'entry' | 'exit') => (one: TproxyService) => ({
  item: `${side} ${one.serviceId}`,
  service_id: one.serviceId as ServiceId,
});

const describeSources = (sources: readonly string[]): string =>
  sources.length > 8
    ? `${sources.length} kept sources (${sourcesDigest(sources).slice(0, 16)})`
    : ['kept sources', ...sources].join(' ');

/** Names every setting, so equal texts mean equal services. */
const describeService = (one: TproxyService): string =>
  [
    `${one.name} with ${one.peerId} over ${one.transport}`,
    `mark 0x${one.mark.toString(16)}`,
    one.standbyPeerIds ? `standby ${one.standbyPeerIds.join(' ')}` : '',
    one.fullyTransparent ? 'transparent' : '',
    one.spills ? 'overflow to the tunnel' : '',
    one.filtered ? 'forward rules' : '',
    one.inspected ? 'through the tunnel, for a packet queue' : '',
    one.keptSources ? describeSources(one.keptSources) : '',
    ...(one.masquerades ?? []).map(({ cidr, address }) => `${cidr} as ${address}`),
    one.limitBitsPerSecond > 0 ? `limit ${one.limitBitsPerSecond} bit/s` : '',
    describeTreatment(one),
  ]
    .filter((part) => part !== '')
    .join(', ');
const describeExit = (one: TproxyExit): string =>
  `${describeService(one)}, ${sizeOf(one.allowed)} destinations`;
const describePeer = (one: TproxyPeer): string =>
  [
    `${one.host}:${one.port}`,
    ...(one.isPunched ? ['through NAT'] : []),
    ...(one.apiPort ? [`API port ${one.apiPort}`] : []),
    ...describePaths(one.paths),
  ].join(', ');
