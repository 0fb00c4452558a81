/** Remembers this host's next hops to its peers and to the internet. The last ones stand without a route, so a flapping line changes no rule. */
import { isIP } from 'node:net';
import type { PeerView } from '../../projections/views.ts';
import type { Route, Rtnetlink } from '../kernel/contract.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { splitAddress } from '../vocabulary/net/address.ts';
import { type HostSnapshot, mainDefaults } from './snapshot.ts';

export type NextHop = Pick<Route, 'gateway' | 'oif'>;

export interface NextHops {
  readonly toPeers: ReadonlyMap<string, NextHop>;
  readonly defaults: readonly NextHop[];
}

export interface NextHopDeps {
  readonly rt: Pick<Rtnetlink, 'routeTo'>;
  readonly clock: Pick<Clock, 'after'>;
  readonly resolve: (host: string) => Promise<string>;
  /** The URL at which a peer last proved its identity. */
  readonly provedAt: (peer: PeerId) => string | undefined;
  /** A name has another address, or a failed lookup is due again. */
  readonly onStale: () => void;
}

/** No packet is sent there. The route to an address for documentation (RFC 5737) is the default route. */
const FAR_AWAY = '198.51.100.255';
/** A name server may stay away for long. */
const RETRY_MS = 60_000;

export function createNextHops({ rt, clock, resolve, provedAt, onStale }: NextHopDeps) {
  const toPeers = new Map<string, NextHop>();
  /** By family. */
  const defaults = new Map<string, readonly NextHop[]>();
  const resolved = new Map<string, string>();
  const resolving = new Set<string>();
  let cancelRetry: (() => void) | undefined;
  let isStopped = false;

  function retryLater(): undefined {
    if (isStopped) return;
    cancelRetry ??= clock.after(RETRY_MS, () => {
      cancelRetry = undefined;
      onStale();
    });
  }

  /** A name is looked up in the background: the firewall must not wait for a name server. */
  function addressOf(host: string): string | undefined {
    if (isIP(host) !== 0) return host;
    if (!resolving.has(host)) {
      resolving.add(host);
      resolve(host)
        .then((address) => {
          if (resolved.get(host) !== address) onStale();
          resolved.set(host, address);
        })
        .catch(retryLater)
        .finally(() => resolving.delete(host));
    }
    return resolved.get(host);
  }

  /** A limited member could claim an address in a network of this host, whose traffic a route would then capture. */
  function hostOf({ id, address, role }: PeerView): string {
    if (role === undefined) return splitAddress(address).host;
    const proved = provedAt(id);
    return proved !== undefined && URL.canParse(proved)
      ? new URL(proved).hostname.replace(/^\[|\]$/g, '')
      : FAR_AWAY;
  }

  return {
    async find(snapshot: HostSnapshot, peers: readonly PeerView[]): Promise<NextHops> {
      for (const peer of peers) {
        const address = addressOf(hostOf(peer));
        // One peer's address must not keep the guard from learning the host's networks.
        const route = address === undefined ? undefined : await rt.routeTo(address).catch(retryLater);
        if (route?.oif !== undefined)
          toPeers.set(peer.id, { oif: route.oif, gateway: route.gateway ?? address });
      }
      for (const [family, own] of Map.groupBy(mainDefaults(snapshot), (route) => route.family))
        defaults.set(
          family,
          own.flatMap((route) => route.nextHops ?? route),
        );
      return { toPeers, defaults: [...defaults.values()].flat() };
    },
    stop(): void {
      isStopped = true;
      cancelRetry?.();
    },
  };
}
