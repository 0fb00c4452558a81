/** The evidence that ends a fault whose packets have stopped: traffic passes again, or the service no longer takes that traffic. */

import type { TunnelStats } from '../engines/iptun/contract.ts';
import type { FlowCounters, FlowDetail, TproxyStats } from '../engines/tproxy/contract.ts';
import type { DesiredTunnels } from '../rules/tunnel/desired.ts';
import { exitClasses, findRouteOf } from './dropped.ts';
import { type Growth, TCP } from './growth.ts';

export interface RecoveryDeps {
  readonly desired: () => DesiredTunnels;
  readonly relay: () => TproxyStats['services'];
  readonly tunnels: () => readonly Pick<TunnelStats['peers'][number], 'peerId' | 'sent' | 'received'>[];
}

/** Takes the newest growth of a fault. The result tells what has happened since. */
export type WatchRecovery = (growth: Growth) => { isMoot(): boolean; hasPassed(): boolean };

/** 0: the service no longer takes the packet at this side. 1: it has no route for the packet, as with an interface. 2: it has one. */
function coverage({ firewall, tproxy }: DesiredTunnels, growth: Growth): number {
  const { service_id, side, packet, isFromClient } = growth;
  const services = side === 'entry' ? firewall.services : tproxy.exits;
  const service = services.find((one) => one.service_id === service_id);
  if (service === undefined) return 0;
  const classes = side === 'entry' ? firewall.classes : exitClasses(tproxy, service_id);
  if (findRouteOf(classes, packet, isFromClient, 0)?.service_id === service_id) return 2;
  // Failed dials are reported seconds later, so their route may be gone at the first look.
  const hasInterface = 'interface_name' in service ? service.interface_name !== null : service.has_interface;
  return hasInterface || growth.outcome !== 'failed' ? 1 : 0;
}

/** Bytes of older connections prove nothing about new ones, but a drop may have hit such an older one. */
function passedTcp({ outcome }: Growth, counters?: FlowCounters & { readonly detail?: FlowDetail }): number {
  const opened = counters?.detail?.opened.reduce((sum, count) => sum + count, 0) ?? 0;
  return opened + (counters && outcome === 'dropped' ? counters.bytesIn + counters.bytesOut : 0);
}

export function createRecovery({ desired, relay, tunnels }: RecoveryDeps): WatchRecovery {
  function passed(growth: Growth): number {
    const { service_id, side, packet, isFromClient } = growth;
    if (packet.protocol === TCP) return passedTcp(growth, relay()[service_id]?.[side]);
    const way = (side === 'entry') === isFromClient ? 'sent' : 'received';
    const peers = desired().iptun.peers.filter(({ services }) =>
      services.some((one) => one.service_id === service_id),
    );
    return tunnels()
      .filter(({ peerId }) => peers.some(({ peer_id }) => peer_id === peerId))
      .reduce((sum, one) => sum + one[way].packets, 0);
  }

  return (growth) => {
    const before = { coverage: coverage(desired(), growth), passed: passed(growth) };
    let wasMoot = false;
    return {
      isMoot() {
        // A route that returns does not bring its fault back.
        wasMoot ||= coverage(desired(), growth) < Math.max(1, before.coverage);
        return wasMoot;
      },
      hasPassed: () => passed(growth) !== before.passed,
    };
  };
}
