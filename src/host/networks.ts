/** Follows the networks that this host is directly connected to, and the interface that leads to each peer. */

import { isIP } from 'node:net';
import type { PeerId } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import { splitAddress } from '../../events/net/address.ts';
import { uplinksOf } from '../../events/net/uplinks.ts';
import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import type { PeerView, Views } from '../../projections/views.ts';
import type { Address, Kernel } from '../kernel/contract.ts';
import { networkOf } from '../kernel/rt/cidr.ts';

export interface NetworkWatchDeps {
  readonly kernel: Pick<Kernel, 'rt' | 'watch'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly views: Pick<Views, 'peers'>;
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
  /** By peer. The last known link stands while the peer has no route. */
  const linkTo = new Map<string, number>();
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

  async function read(): Promise<void> {
    isQueued = false;
    readAt = clock.monotonic();
    const peers = views.peers.list().filter(({ id }) => id !== localPeer);
    for (const peer of peers) {
      const address = addressOf(hostOf(peer));
      const link = address === undefined ? undefined : (await kernel.rt.routeTo(address))?.oif;
      if (link !== undefined) linkTo.set(peer.id, link);
    }
    const links = new Map((await kernel.rt.links()).map((link) => [link.index, link]));
    const declared = uplinksOf(views.peers.get(localPeer) ?? {});
    const isUplink = (index: number) => declared.some(({ device }) => device === links.get(index)?.name);
    // An unknown link may be any. That errs towards capturing, so nothing leaves unencrypted meanwhile.
    const leadsTo = (index: number, peer: string): boolean => {
      const routed = linkTo.get(peer) ?? index;
      return routed === index || (isUplink(routed) && isUplink(index));
    };
    const networks = new Map<string, LocalNetwork>();
    for (const address of (await kernel.rt.addresses()).filter(hasNeighbours)) {
      const link = links.get(address.linkIndex);
      const cidr = networkOf(address.cidr);
      if (link?.up !== true || link.name === 'lo' || networks.has(`${link.name} ${cidr}`)) continue;
      networks.set(`${link.name} ${cidr}`, {
        interface: link.name,
        address: address.cidr.slice(0, address.cidr.indexOf('/')),
        cidr,
        leads_to: peers.map(({ id }) => id).filter((peer) => leadsTo(link.index, peer)),
      });
    }
    tookMs = clock.monotonic() - readAt;
    found([...networks.values()]);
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
        if (overrun || subsystem === 'address' || subsystem === 'link') readAfter(SOON_MS);
        else if (subsystem === 'route' || subsystem === 'rule') readAfter(LATER_MS);
      });
      return readInTurn();
    },
    /** For changes that the kernel does not report: peers, and the agent's own addresses. */
    refresh: (): void => readAfter(SOON_MS),
    stop(): Promise<void> {
      unwatch?.();
      unwatch = undefined;
      for (const cancel of timers.values()) cancel();
      return turn;
    },
  };
}
