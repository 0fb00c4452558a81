/** Follows the host's inner networks (desired-state/inner-networks.ts), and remembers them across a boot. */
import { isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import type { Cidr, PeerId } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import { splitAddress } from '../../events/net/address.ts';
import { networkIndex } from '../../events/net/network-index.ts';
import { uplinksOf } from '../../events/net/uplinks.ts';
import type { DefaultRoutes } from '../../projections/desired/contract.ts';
import { serversOf } from '../../projections/desired/guarded-routes.ts';
import { relevantServices } from '../../projections/desired/relevant.ts';
import type { Views } from '../../projections/views.ts';
import {
  type Declared,
  defaultRoutes,
  type Hop,
  innerNetworks,
  type KnownNetwork,
  MAX_DEFAULT_LENGTH,
  unknownNetworks,
  unroutedNetworks,
} from '../desired-state/inner-networks.ts';
import { observed } from '../desired-state/observed.ts';
import type { Kernel } from '../kernel/contract.ts';
import { ARCTIC_PROTOCOL } from '../kernel/rt/schema.ts';

export interface InnerNetworkDeps {
  readonly kernel: Pick<Kernel, 'rt' | 'watch'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly memory: { get(): string | undefined; set(text: string): Promise<unknown> };
  readonly views: Views;
  readonly localPeer: PeerId;
  readonly logger: { warn(fields: object, text: string): void };
}

const MAIN_TABLE = 254;
/** By RTPROT_*. */
const KINDS: Readonly<Record<number, Hop['kind']>> = { 2: 'connected', 3: 'static', 4: 'static' };
/** Router advertisements and DHCP. dhcpcd replaces the kernel's route to each connected network with one of these. */
const OF_LEASES = [9, 16];
const MULTICAST = /^(22[4-9]\.|23\d\.|ff..:)/;
/** Zebra, BIRD and BGP may have a million routes. */
const OF_THE_INTERNET = [11, 12, 186];
/** The guard already has its rules when a port fails, so nothing is urgent. */
const SETTLE_MS = 250;
/** After a read the next one waits this many times as long, because a routing daemon changes routes all the time. */
const REST_FACTOR = 50;
const MAX_REST_MS = 30_000;
const RETRY_MS = 10_000;

async function readHops({ rt }: InnerNetworkDeps['kernel']): Promise<Hop[]> {
  const names = new Map((await rt.links()).map(({ index, name }) => [index, name]));
  const routes = await rt.routes({
    where: (length, protocol) =>
      protocol !== ARCTIC_PROTOCOL && (length <= MAX_DEFAULT_LENGTH || !OF_THE_INTERNET.includes(protocol)),
  });
  return routes
    .filter(({ type, destination }) => type === 'unicast' && !MULTICAST.test(destination))
    .flatMap(({ destination, protocol, table, ...route }) =>
      (route.nextHops ?? [route]).flatMap(({ oif = 0, gateway }) => {
        const name = names.get(oif) ?? 'lo';
        const isPrefix =
          OF_LEASES.includes(protocol) &&
          gateway === undefined &&
          !/^[\d.]+\/32$|\/(0|128)$/.test(destination);
        const kind = table !== MAIN_TABLE ? 'policy' : isPrefix ? 'connected' : (KINDS[protocol] ?? 'other');
        return /^(lo$|arctun|svc_)/.test(name) ? [] : { cidr: destination as Cidr, interface: name, kind };
      }),
    );
}

/** `delivered`: the destinations of the services with `reject` that end here, unless this host carries them on as a hub. */
function declaredFor(views: Views, local: PeerId): Declared & Record<'site' | 'delivered', readonly Cidr[]> {
  const self = views.peers.get(local);
  const { guarded, entries, refusing } = relevantServices(views, local);
  const carriedOn = guarded.length > 0 ? [...entries, ...refusing] : [];
  const onward = networkIndex(serversOf(views, carriedOn).map(({ cidr }) => cidr));
  const servers = serversOf(views, guarded).map(({ cidr }) => cidr);
  return {
    uplinks: uplinksOf(self ?? {}).map(({ device }) => device),
    peers: views.peers.list().flatMap(({ id, address }) => {
      const { host } = splitAddress(address);
      return id === local || isIP(host) === 0 ? [] : `${host.split('%')[0]}/${isIP(host) === 4 ? 32 : 128}`;
    }),
    networks: [
      ...((self?.client_networks ?? []) as readonly Cidr[]),
      ...servers.filter((cidr) => !onward.has(cidr)),
    ],
    site: (self?.site_id === undefined ? [] : (self.client_networks ?? [])) as readonly Cidr[],
    delivered: servers.filter((cidr) => !onward.covers(cidr)),
  };
}

export function createInnerNetworkWatch(deps: InnerNetworkDeps) {
  const { kernel, clock, memory, views, localPeer, logger } = deps;
  const networks = observed<readonly KnownNetwork[]>(JSON.parse(memory.get() ?? '[]'));
  const defaults = observed<DefaultRoutes>({ interfaces: [], routed: [] });
  let unwatch: (() => void) | undefined;
  let cancel: (() => void) | undefined;
  let turn = Promise.resolve();
  let restsUntil = 0;
  let unknown: readonly Cidr[] = [];
  let unrouted: readonly Cidr[] = [];
  let last: { readonly hops: readonly Hop[]; readonly declared: Declared } | undefined;

  function derive(hops: readonly Hop[]): void {
    const declared = declaredFor(views, localPeer);
    if (hops === last?.hops && isDeepStrictEqual(declared, last.declared)) return;
    const found = innerNetworks(networks.current(), hops, declared);
    last = { hops, declared };
    unrouted = unroutedNetworks(declared.site, found, hops);
    unknown = unknownNetworks(declared.delivered, found, hops).filter((cidr) => !unrouted.includes(cidr));
    networks.set(found);
    defaults.set(defaultRoutes(defaults.current(), found, hops, declared));
  }

  async function read(): Promise<void> {
    const begun = clock.monotonic();
    try {
      derive(await readHops(kernel));
      restsUntil = begun + Math.min(MAX_REST_MS, REST_FACTOR * (clock.monotonic() - begun));
      const text = JSON.stringify(networks.current());
      if (text !== (memory.get() ?? '[]')) await memory.set(text);
    } catch (error) {
      logger.warn({ err: error }, 'could not record the internal networks of this host');
      readAfter(RETRY_MS);
    }
  }

  function readAfter(ms: number): void {
    if (unwatch === undefined) return;
    cancel ??= clock.after(ms, () => {
      cancel = undefined;
      turn = turn.then(read);
    });
  }
  const refresh = (): void => readAfter(Math.max(SETTLE_MS, restsUntil - clock.monotonic()));

  return {
    networks,
    defaults,
    /** The destinations for which this exit has only a default route. */
    unknown: () => unknown,
    /** The networks of this site that the guard blocks, because they have no route. */
    unrouted: () => unrouted,
    /** Uses the routes of the last read, so that the guard gets its uplinks in the same pass as a new service's rules. */
    followConfiguration(): void {
      refresh();
      try {
        if (last) derive(last.hops);
      } catch {
        // The next read reports the error.
      }
    },
    start(): Promise<void> {
      // IPv4 reports no routes that go with their link or address.
      unwatch = kernel.watch(({ subsystem, overrun }) => {
        if (overrun || subsystem === 'route' || subsystem === 'link' || subsystem === 'address') refresh();
      });
      turn = read();
      return turn;
    },
    stop(): Promise<void> {
      unwatch?.();
      unwatch = undefined;
      cancel?.();
      return turn;
    },
  };
}
