/** The interfaces of a simulated host and its world, for the engines, the platform and the clients. */

import type { CarrierKeys } from '../../../src/engines/tproxy/contract.ts';
import type { Clock, Random } from '../../../src/vocabulary/clock.ts';
import type { Site } from '../../cluster/contract.ts';
import type { FakeKernel } from '../../fake-kernel/kernel.fake.ts';
import type { Packet, Passage } from '../../fake-kernel/packets.ts';
import type { VirtualTime } from '../virtual-clock.ts';
import type { createDescriptors } from './descriptors.ts';
import type { Network, Wire } from './network.ts';
import type { MemorySocket, Owner } from './socket.ts';
import type { Account } from './usage.ts';

export const LAN = 'lan0';

/** relay.ts and tunnel.ts. */
interface Engine {
  /** Judges its paths again. */
  review(): void;
  carried(account: Account, bytes: number): void;
  /** The process is gone. */
  end(): void;
}

/** One process of the agent. */
export interface Run extends Owner {
  readonly clock: Clock;
  isKilled: boolean;
  /** While the API listens. */
  port?: number;
  accept?(socket: MemorySocket): void;
  keys?: CarrierKeys;
  relay?: Engine;
  tunnel?: Engine;
  agent?: Promise<{ stop(reason: string): Promise<void> }>;
}

export interface Host {
  readonly world: World;
  readonly site: Site;
  readonly peerId: string;
  readonly wires: readonly Wire[];
  readonly random: Random;
  readonly kernel: FakeKernel;
  readonly descriptors: ReturnType<typeof createDescriptors>;
  readonly run: Run | undefined;
  readonly isFrozen: boolean;
  readonly isDiskFull: boolean;
  /** Grows whenever the host loses its carried connections. */
  readonly generation: number;
  loseFlows(): void;
  /** The line by which the host's own packet leaves. */
  wireTo(destination: string, mark: number): Wire | undefined;
  pass(packet: Packet): Passage;
  /** An address of its site, as the site's hosts have it. */
  realOf(seen: string): string;
  tally(elements: Passage['counted'], packets: number): void;
}

export interface World {
  readonly time: VirtualTime;
  readonly network: Network;
  readonly hosts: readonly Host[];
  readonly traffic: {
    count(): void;
    flowsAt(host: Host, serviceId?: string, side?: Account['side']): object[];
  };
  now(): number;
  host(site: Site): Host;
  /** Asks for a review of all engines and clients. */
  changed(): void;
}
