/** Wires the direct paths to gossip, the engines and the reconcilers. */
import { isIPv6 } from 'node:net';
import { directId } from '../../projections/sites/with-direct-paths.ts';
import type { Detours } from '../desired-state/contract.ts';
import type { Planes } from '../direct/contract.ts';
import { createDirectPaths } from '../direct/direct-paths.ts';
import type { Seen } from '../gossip/contract.ts';
import { addressesOf } from '../host/address.ts';
import { calling } from '../scheduling/slices.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { splitAddress } from '../vocabulary/net/address.ts';
import type { Core } from './core.ts';
import type { Engines } from './engines.ts';
import type { Peering } from './peering.ts';

export type Direct = ReturnType<typeof wireDirectPaths>;

interface Enforced extends Pick<Planes, 'applied'> {
  readonly record: Core['record'];
  readonly detours: () => Detours;
}

const MEMORY_KEY = 'direct_peers';

export function wireDirectPaths(
  core: Core,
  { gossip }: Peering,
  { engine, tunnel, onRelayDoubt }: Engines,
  { record, applied, detours }: Enforced,
) {
  const { settings, clock, identity, log, projections, undo } = core;
  const listeners = new Set<() => void>();
  const readTunnels = tunnel.followChanges();

  const tunnelTo: Planes['tunnelTo'] = (peer) => {
    readTunnels();
    const { phase, quality, endpoint, heardAgoMs, lost = 0 } = tunnel.statsOf(peer) ?? {};
    return {
      quality: phase === 'up' ? quality : undefined,
      at: endpoint && !tunnel.isOverLink(peer) ? splitAddress(endpoint) : undefined,
      heardAgoMs: heardAgoMs ?? Number.POSITIVE_INFINITY,
      gaps: lost,
    };
  };

  function seen(peer: PeerId): Seen | undefined {
    const { at, quality } = tunnelTo(peer);
    if (at === undefined || quality === undefined) return undefined;
    const relay_port = engine.counters().kcp[peer]?.remotePort;
    const line = { rtt_ms: quality.rttMs, loss: quality.loss };
    return { ip: at.host, tunnel_port: at.port, ...(relay_port && { relay_port }), ...line };
  }

  function ownOffer(): ReturnType<Planes['ownOffer']> {
    const hosts = addressesOf(core.host.current(), undefined).uplink.map(({ host }) => host);
    // The kernel sends from a temporary IPv6 address if it has one, and those come last.
    const addresses = [hosts.find((host) => !isIPv6(host)), hosts.findLast(isIPv6)].flatMap(
      (host) => host ?? [],
    );
    return { addresses, tunnel_port: settings.tunnelPort, relay_port: settings.tproxyPort };
  }

  const paths = createDirectPaths({
    clock,
    projections,
    record,
    changed() {
      for (const listener of listeners) listener();
    },
    planes: {
      ...{ tunnelTo, ownOffer },
      // A direct path is not in the log, so a pass that began before it may end the first wait.
      applied: () => applied().then(applied),
      carriesTcp(peer) {
        const { kcp, carriers } = engine.counters();
        const { state, isSuspect } = kcp[peer] ?? {};
        return (state === 'up' && !isSuspect) || carriers[peer]?.phase === 'up';
      },
      async hasFlows(peer) {
        const ids = [directId(identity.peerId, peer), directId(peer, identity.peerId)];
        return (await Promise.all(ids.map((id) => engine.flows(id)))).flat().length > 0;
      },
      isAvoided: (peer) =>
        detours()
          .values()
          .some((one) => one.tunnel.skipped.some(({ peer_id }) => peer_id === peer)),
      canKnock: (peer) => tunnel.statsOf(peer)?.epoch != null,
      knock: (peer, { ip, tunnel_port }) => tunnel.knock(peer, ip, tunnel_port),
      echo: tunnel.echo,
      offer: gossip.offer,
      shakeHands: gossip.shakeHands,
      sessionWith: (peer) => gossip.keys.current(peer)?.sessionId,
      recordedAt: (peer) => gossip.dataEndpoints(peer)[0],
    },
  });
  gossip.serveMeetings({ seen, introduced: paths.introduced, holds: paths.holds });
  const hurry = (): void => void clock.after(0, paths.hurry);
  tunnel.onDoubt(hurry);
  onRelayDoubt(hurry);

  async function save(text: string): Promise<void> {
    if (text !== (log.meta.get(MEMORY_KEY) ?? ''))
      await log.writes.run(calling(() => log.meta.set(MEMORY_KEY, text)));
  }

  return {
    ...paths,
    /** Returns the function that unsubscribes. */
    onChanged(listener: () => void): () => void {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    /** Call it before the first pass. Connections on a direct path then survive a restart too. */
    resume(): void {
      paths.resume((log.meta.get(MEMORY_KEY) ?? '').split(' ') as PeerId[]);
      undo.add('peers of the direct paths', () => save(paths.held().join(' ')));
    },
  };
}
