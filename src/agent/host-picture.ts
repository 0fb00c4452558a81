/** Keeps the picture of this host (src/host/picture.ts) up to date with each snapshot and with the configuration. */
import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import { usesRoles } from '../../projections/roles.ts';
import { observed } from '../desired-state/observed.ts';
import { createNextHops } from '../host/next-hops.ts';
import { type HostPicture, pictureOf } from '../host/picture.ts';
import type { HostSnapshot } from '../host/snapshot.ts';
import type { Core } from './core.ts';
import type { Peering } from './peering.ts';

export function createHostPicture(
  { host, kernel, clock, views, projections, identity: { peerId } }: Core,
  { gossip, addresses }: Pick<Peering, 'gossip' | 'addresses'>,
  onPicture: (picture: HostPicture) => void,
) {
  const nextHops = createNextHops({
    rt: kernel.rt,
    clock,
    resolve: async (name) => (await addresses.resolver.lookup(name))[0] ?? name,
    provedAt: (peer) => gossip.observed(peer).proved_at,
    onStale: host.refresh,
  });
  const networks = observed<readonly LocalNetwork[]>([]);
  let picture: HostPicture | undefined;
  let stops: readonly (() => void)[] = [];

  async function draw(snapshot: HostSnapshot): Promise<void> {
    const peers = views.peers.list().filter(({ id }) => id !== peerId);
    const found = await nextHops.find(snapshot, peers);
    // The first picture may finish after that of a newer snapshot.
    if (stops.length === 0 || (picture !== undefined && snapshot !== host.current())) return;
    picture = pictureOf(snapshot, found, views, peerId);
    networks.set(picture.networks);
    onPicture(picture);
  }

  const onChanged = (name: string): void => {
    if (name === 'peers' || name === 'services') host.refresh();
  };

  return {
    networks,
    interfaces: () => picture?.interfaces ?? [],
    start(): Promise<void> {
      addresses.onChanged(host.refresh);
      projections.bus.on('changed', onChanged);
      stops = [
        host.subscribe(draw),
        gossip.onPathsChanged(() => usesRoles(views) && host.refresh()),
        () => projections.bus.off('changed', onChanged),
        nextHops.stop,
      ];
      return draw(host.current());
    },
    stop(): void {
      for (const stop of stops) stop();
      stops = [];
    },
  };
}
