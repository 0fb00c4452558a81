/** Follows the networks that this host is directly connected to, and the interface that leads to each peer. */

import { isIP } from 'node:net';
import type { PeerId } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import { groupBy } from '../../events/group-by.ts';
import { splitAddress } from '../../events/net/address.ts';
import { isWithin } from '../../events/net/route-choice.ts';
import { uplinksOf } from '../../events/net/uplinks.ts';
import { hostCidr, type LocalNetwork } from '../../projections/desired/local-networks.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import type { PeerView, Views } from '../../projections/views.ts';
import type { Address, Kernel, Route } from '../kernel/contract.ts';
import { networkOf } from '../kernel/rt/cidr.ts';
import { withMainNetworks } from './main-networks.ts';

export interface NetworkWatchDeps {
  readonly kernel: Pick<Kernel, 'rt' | 'watch'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly views: Pick<Views, 'peers' | 'services'>;
  readonly localPeer: PeerId;
  readonly resolve: (host: string) => Promise<string>;
  /** The URL at which a peer last proved its identity. */
  readonly provedAt?: (peer: PeerId) => string | undefined;
  readonly found: (networks: readonly LocalNetwork[]) => void;
  readonly logger: { warn(fields: object, text: string): void };
}

/** The notices of one change of a link or an address arrive within this time. */
const SOON_MS = 20;
/** A routing daemon changes routes all the time, and a name server may stay away for long. */
const LATER_MS = 5_000;
/** After a read the next one waits this many times as long, because hundreds of interfaces may come one by one. */
const REST_FACTOR = 10;
/** The same for the default routes, which a router lists among a million others. A list that takes less is always read. */
const DEFAULTS_REST = { factor: 100, minMs: 100 };
const MAIN_TABLE = 254;

type NextHop = Pick<Route, 'gateway' | 'oif'>;

/** No packet is sent there. The route to an address for documentation (RFC 5737) is the default route. */
const FAR_AWAY = '198.51.100.255';

/** Not a single address, loopback or link-local. */
export const hasNeighbours = ({ family, cidr }: Address): boolean =>
  !cidr.endsWith(family === 'ipv4' ? '/32' : '/128') && !/^(127\.|169\.254\.|fe[89ab].:)/.test(cidr);

export function createNetworkWatch({
  kernel,
  clock,
  views,
  localPeer,
  resolve,
  provedAt,
  found,
  logger,
}: NetworkWatchDeps) {
  /** By peer. The last known one stands while the peer has no route. */
  const hopTo = new Map<string, NextHop>();
  /** By family. The last ones stand while there is no default route, so that a flapping line changes no rule. */
  const defaults = new Map<string, readonly NextHop[]>();
  let defaultsRestUntil = 0;
  let addressedAt = Number.NEGATIVE_INFINITY;
  const resolved = new Map<string, string>();
  const resolving = new Set<string>();
  /** By delay. */
  const timers = new Map<number, () => void>();
  let unwatch: (() => void) | undefined;
  let turn = Promise.resolve();
  /** A read waits for its turn, and serves every notice until it begins. */
  let isQueued = false;
  let tookMs = 0;
  let readAt = Number.NEGATIVE_INFINITY;

  /** A name is looked up in the background: the firewall must not wait for a name server. */
  function addressOf(host: string): string | undefined {
    if (isIP(host) !== 0) return host;
    if (!resolving.has(host)) {
      resolving.add(host);
      resolve(host)
        .then((address) => {
          if (resolved.get(host) !== address) readAfter(SOON_MS);
          resolved.set(host, address);
        })
        .catch(() => readAfter(12 * LATER_MS))
        .finally(() => resolving.delete(host));
    }
    return resolved.get(host);
  }

  /** A limited member could claim an address in a network of this host, whose traffic a route would then capture. */
  function hostOf({ id, address, role }: PeerView): string {
    if (role === undefined) return splitAddress(address).host;
    const proved = provedAt?.(id);
    return proved !== undefined && URL.canParse(proved)
      ? new URL(proved).hostname.replace(/^\[|\]$/g, '')
      : FAR_AWAY;
  }

  async function readDefaults(): Promise<readonly NextHop[]> {
    const begun = clock.monotonic();
    if (begun < defaultsRestUntil) readAfter(LATER_MS);
    else {
      const routes = await kernel.rt.routes({ table: MAIN_TABLE, where: (length) => length === 0 });
      const ms = clock.monotonic() - begun;
      defaultsRestUntil = ms < DEFAULTS_REST.minMs ? 0 : begun + DEFAULTS_REST.factor * ms;
      const unicast = routes.filter(({ type }) => type === 'unicast');
      for (const [family, own] of groupBy(unicast, (route) => route.family))
        defaults.set(
          family,
          own.flatMap((route) => route.nextHops ?? route),
        );
    }
    return [...defaults.values()].flat();
  }

  async function read(): Promise<void> {
    isQueued = false;
    readAt = clock.monotonic();
    const peers = views.peers.list().filter(({ id }) => id !== localPeer);
    for (const peer of peers) {
      const address = addressOf(hostOf(peer));
      const route = address === undefined ? undefined : await kernel.rt.routeTo(address);
      if (route?.oif !== undefined) hopTo.set(peer.id, { oif: route.oif, gateway: route.gateway ?? address });
    }
    const exits = views.services
      .list()
      .flatMap((one) => (one.source_peer_id === localPeer ? namedExits(one) : []));
    const hops = [...(await readDefaults()), ...[...new Set(exits)].flatMap((exit) => hopTo.get(exit) ?? [])];
    const links = new Map((await kernel.rt.links()).map((link) => [link.index, link]));
    const declared = uplinksOf(views.peers.get(localPeer) ?? {});
    const isUplink = (index: number) => declared.some(({ device }) => device === links.get(index)?.name);
    // An unknown link may be any. That errs towards capturing, so nothing leaves unencrypted meanwhile.
    const leadsTo = (index: number, peer: string): boolean => {
      const routed = hopTo.get(peer)?.oif ?? index;
      return routed === index || (isUplink(routed) && isUplink(index));
    };
    const networks = new Map<string, LocalNetwork>();
    for (const address of (await kernel.rt.addresses()).filter(hasNeighbours)) {
      const link = links.get(address.linkIndex);
      const cidr = networkOf(address.cidr);
      if (link?.up !== true || link.name === 'lo' || networks.has(`${link.name} ${cidr}`)) continue;
      const onLink = hops.filter(({ oif }) => oif === link.index);
      const next_hops = [...new Set(onLink.flatMap(({ gateway }) => gateway ?? []))]
        .filter((hop) => isWithin(hostCidr(hop), cidr))
        .sort();
      networks.set(`${link.name} ${cidr}`, {
        interface: link.name,
        address: address.cidr.slice(0, address.cidr.indexOf('/')),
        cidr,
        leads_to: peers.map(({ id }) => id).filter((peer) => leadsTo(link.index, peer)),
        ...((onLink.length > 0 || isUplink(link.index)) && { is_uplink: true }),
        ...(next_hops.length > 0 && { next_hops }),
      });
    }
    tookMs = clock.monotonic() - readAt;
    found(withMainNetworks([...networks.values()]));
  }

  function readInTurn(): Promise<void> {
    if (isQueued) return turn;
    isQueued = true;
    turn = turn.then(read).catch((error: unknown) => {
      logger.warn({ err: error }, 'could not read the networks of this host');
      readAfter(LATER_MS);
    });
    return turn;
  }

  function readAfter(ms: number): void {
    if (unwatch === undefined || timers.has(ms)) return;
    const rest = readAt + Math.min(LATER_MS, REST_FACTOR * tookMs) - clock.monotonic();
    timers.set(
      ms,
      clock.after(Math.max(ms, rest), () => {
        timers.delete(ms);
        void readInTurn();
      }),
    );
  }

  return {
    start(): Promise<void> {
      unwatch = kernel.watch(({ subsystem, overrun }) => {
        if (subsystem === 'address') addressedAt = clock.monotonic();
        if (overrun || subsystem === 'address' || subsystem === 'link') readAfter(SOON_MS);
        // A DHCP client adds the default route after the address, and that route makes the interface an uplink.
        else if (subsystem === 'route' || subsystem === 'rule')
          readAfter(clock.monotonic() - addressedAt < LATER_MS ? SOON_MS : LATER_MS);
      });
      return readInTurn();
    },
    /** For changes that the kernel does not report: peers, services, and the agent's own addresses. */
    refresh: (): void => readAfter(SOON_MS),
    stop(): Promise<void> {
      unwatch?.();
      unwatch = undefined;
      for (const cancel of timers.values()) cancel();
      return turn;
    },
  };
}
