/** The parts of the agent that both ends of a line test use. */
import { Socket } from 'node:net';
import type { TunnelEngine } from '../engines/iptun/contract.ts';
import type { CarrierKeys, TproxyEngine } from '../engines/tproxy/contract.ts';
import type { Resolver } from '../kernel/contract.ts';
import type { MarkedConnectorOptions } from '../kernel/marked-connector.ts';
import { descriptorOf } from '../native/acknowledged-bytes.ts';
import type { NativeAddon } from '../native/addon.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock, Random } from '../vocabulary/clock.ts';
import type { Channel } from './channel.ts';
import type { Counters } from './messages.ts';
import { segmentsOf } from './socket-options.ts';

export interface Host {
  readonly addon: NativeAddon;
  readonly clock: Clock;
  readonly random: Random;
  readonly keys: Pick<CarrierKeys, 'current' | 'byId'>;
  readonly engine: Pick<TproxyEngine, 'openTestFlow' | 'onTestFlow' | 'configured' | 'carriage' | 'stats'>;
  readonly tunnel: Pick<TunnelEngine, 'sendFiller' | 'stats'>;
  /** A connection to the API of a peer that holds connections to this host. */
  readonly takeHeld?: ((peer: PeerId) => Promise<Socket>) | undefined;
  /** SO_MARK of the agent's own connections, which no service captures. */
  readonly ownMark: number;
  readonly byUplink?: MarkedConnectorOptions['byUplink'];
  readonly resolver: Resolver;
}

export const socketOf = (fd: number): Socket => new Socket({ fd, readable: true, writable: true });

export const countersOf = ({ addon, clock, engine }: Host, { socket }: Channel): Counters => ({
  ms: clock.monotonic(),
  busyMs: [performance.eventLoopUtilization().active, ...engine.stats().threads.map(({ busyMs }) => busyMs)],
  ...segmentsOf(addon, descriptorOf(socket)),
});
