/** Wires the paths that both engines get: each with its own address, and with its share of a metered line. */
import { isIP } from 'node:net';
import { createPathAddresses, type PathAddressDeps } from '../desired-state/path-addresses.ts';
import { pathsPerUplink } from '../desired-state/paths.ts';
import type { EnginePath } from '../engines/contract.ts';
import type { GossipService } from '../gossip/gossip.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { endsOfPath, uplinksOf } from '../vocabulary/net/uplinks.ts';
import type { Core } from './core.ts';
import type { PeerAddresses } from './peer-addresses.ts';
import type { Uplinks } from './uplinks.ts';

export type EnginePaths = ReturnType<typeof wireEnginePaths>;

interface Parts extends Pick<PathAddressDeps, 'probe'> {
  readonly uplinks: Uplinks;
  readonly addresses: PeerAddresses;
  readonly gossip: Pick<GossipService, 'dataEndpoints' | 'observed'>;
}

export function wireEnginePaths(
  { clock, logger, undo, identity, views, projections }: Core,
  { uplinks, addresses, gossip, probe }: Parts,
) {
  const listeners = new Set<() => void>();
  const changed = (): void => {
    for (const listener of listeners) listener();
  };
  const choice = createPathAddresses({
    clock,
    probe,
    changed,
    moved: (peer, path, from, to) =>
      logger.info({ peer, path, from, to }, 'a path moved to another address of the peer'),
  });
  undo.add('addresses of paths', choice.stop);

  let counts: ReadonlyMap<string, number> | undefined;
  projections.bus.on('changed', (name) => {
    if (counts === undefined || (name !== 'peers' && name !== 'services')) return;
    counts = undefined;
    changed();
  });
  function sharersOf(host: PeerId, uplink: number): number {
    if (!uplinksOf(views.peers.get(host) ?? {})[uplink - 1]?.standby) return 1;
    counts ??= pathsPerUplink(views);
    return counts.get(host) ?? 1;
  }

  return {
    /** Undefined while neither host has uplinks. */
    to(peer: PeerId): EnginePath[] | undefined {
      if (uplinks.state().length === 0 && views.peers.get(peer)?.uplinks === undefined) return undefined;
      const at = addresses.of(peer) ?? gossip.observed(peer).dialed_at;
      const host = at?.ip ?? at?.host ?? '';
      const ports = at && { tproxy_port: at.tproxy_port, tunnel_port: at.tunnel_port };
      // The engines know one pair of ports for each peer.
      const listed = gossip
        .dataEndpoints(peer)
        .filter((one) => one.tproxy_port === at?.tproxy_port && one.tunnel_port === at.tunnel_port)
        .flatMap((one) => addresses.resolver.known(one.host));
      return uplinks.pathsTo(peer, isIP(host) === 0 ? undefined : host, listed)?.map((planned) => {
        const path = choice.of(peer, planned, ports);
        if (!path.standby) return path;
        const { own, theirs } = endsOfPath(path.number);
        return { ...path, sharers: Math.max(sharersOf(identity.peerId, own), sharersOf(peer, theirs)) };
      });
    },
    review: choice.review,
    /** Returns the function that unsubscribes. */
    onChanged(listener: () => void): () => void {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}
