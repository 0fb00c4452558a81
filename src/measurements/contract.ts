/**
 * Measurements of this host's traffic. They are no events: they live in a file of their own, and never reach the log or a peer.
 * `counts/` collects the bytes from the engines and the kernel.
 */

import type { Static } from 'typebox';
import type { LoadCounts } from '../../events/call-loss.ts';
import type { ClientsNow, Measurement, Usage } from '../api/schemas/measurements.ts';
import type { TrafficSamples } from '../api/schemas/timeline.ts';
import type { Throughput } from '../api/schemas/traffic.ts';
import type { Work } from '../scheduling/slices.ts';
import type { RouteUsage } from '../vocabulary/effect.ts';
import type { LogRow } from './access/refusals.ts';

export type Side = 'entry' | 'exit';

/** Bytes as this host sees them: sent to the other peer, and received from it. */
export interface Bytes {
  readonly sent: number;
  readonly received: number;
}

/** The payload of a service: the bytes of its TCP streams, or the IP packets of its other protocols. */
export interface ServiceBytes extends Bytes {
  readonly serviceId: string;
  readonly side: Side;
  /** The other end: the peer that really carried the bytes, also during a failover. */
  readonly peerId: string;
  readonly protocol: 'tcp' | 'other';
}

/** The payload of one client of a service, all protocols together. The figures are lower bounds, and exact for a large client. */
export interface ClientBytes extends Bytes {
  readonly serviceId: string;
  readonly side: Side;
  /** Without a port. */
  readonly address: string;
}

/** All IP packets between the agents, with headers, padding, parity, retransmissions, probes and gossip. */
export interface LineBytes extends Bytes {
  readonly peerId: string;
}

/** The same packets by the uplink of this host that carried them. */
export interface UplinkBytes extends Bytes {
  readonly uplink: string;
}

export interface ServiceFlows {
  readonly serviceId: string;
  readonly text: string;
}

/** The growth since the last reading. A row without growth is left out. */
export interface Counted {
  readonly services: readonly ServiceBytes[];
  /** The largest clients. Their number is bounded, however many addresses send. */
  readonly clients: readonly ClientBytes[];
  /** Null while the kernel does not count them. */
  readonly lines: readonly LineBytes[] | null;
  readonly uplinks?: readonly UplinkBytes[];
  /** Of the services that enter here, as `UsageRow` has them. */
  readonly flows?: readonly ServiceFlows[];
  /** Unlike the rest, these are the totals since the tunnel to each peer began. */
  readonly tunnels?: readonly {
    readonly peerId: string;
    readonly loads?: Record<'out' | 'in', LoadCounts>;
  }[];
}

export interface Counts {
  /** Gives each byte once, so only one caller may use it. */
  take(): Promise<Counted>;
}

/** Milliseconds since the epoch. `until` is exclusive. */
export interface Period {
  readonly since: number;
  readonly until: number;
}

export type ServiceThroughput = Static<typeof Throughput>;
export type UsageAnswer = Omit<Static<typeof Usage>, 'peer_id'>;
export type SpeedAnswer = Static<typeof Measurement>;
export type SeriesAnswer = Static<typeof TrafficSamples>;
export type ClientsKept = SpeedAnswer['clients_kept'];
export type ClientRates = SpeedAnswer['clients'];

type NameOf = (id: string) => string | undefined;

export interface UsageQuery extends Period {
  readonly by: UsageAnswer['by'];
  /** Within the last hour, the period is not widened to whole minutes. */
  readonly exact?: boolean | undefined;
  readonly serviceId?: string | undefined;
  readonly peerId?: string | undefined;
  /** Of the named rows. It does not apply to days. */
  readonly limit: number;
  /** The IANA zone that cuts the days. */
  readonly zone: string;
  readonly nameOf: NameOf;
}

export interface SpeedQuery extends Period {
  readonly serviceId: string;
  /** The caller may see addresses. */
  readonly namesClients: boolean;
  readonly nameOf: NameOf;
}

export interface StorageFault {
  readonly path: string;
  readonly cause: 'disk_low' | 'newer_format' | 'clock' | 'failed';
  /** The system's error. */
  readonly detail?: string;
}

export interface ServiceClient {
  readonly service: string;
  readonly address: string;
}

export interface Measurements {
  /** By service, over the last reading. */
  throughput(): ReadonlyMap<string, ServiceThroughput>;
  clientsNow(most: number, namesClients: boolean): Static<typeof ClientsNow>;
  /** The largest clients of the last minute, of the services that enter here. */
  recentClients(): readonly ServiceClient[];
  usage(query: UsageQuery): Work<UsageAnswer>;
  speed(query: SpeedQuery): Work<SpeedAnswer>;
  /** Of a service or peer. */
  /** With `farSite`, the answer has `between_branches` too. */
  series(id: string | undefined, period: Period, farSite?: string): Work<SeriesAnswer>;
  /** Bits a second in both directions, by service or peer. Null if that time was not measured. */
  ratesAt(time: number): Work<(id: string) => number | null>;
  /** The use of each route of a service that enters here. A route counts from `since`, when this host got its present form. */
  routeUsage(serviceId: string): (key: string, since: number) => RouteUsage;
  /** The connections that access rules have refused on this host, or would have. */
  accessLog(): Promise<readonly LogRow[]>;
  /** The access rules that have decided a connection on this host. `last` is in milliseconds since the epoch. */
  accessUses(): Promise<
    readonly { readonly key: string; readonly connections: number; readonly last: number }[]
  >;
  /** Why new measurements are not stored. */
  fault(): StorageFault | undefined;
}
