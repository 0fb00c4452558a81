/** The paths over uplinks as operators see them. Nothing here steers traffic: the engines switch by themselves, and much sooner. */

import type { PathReport, Phase } from '../engines/contract.ts';
import type { Line } from '../engines/line/contract.ts';
import type { PathFaultCode } from '../vocabulary/reasons/path.ts';
import type { UplinkFaultCode } from '../vocabulary/reasons/uplink.ts';

/** `ready`: it works, and is not needed now. `unknown`: it has not been tried, or not answered yet. */
export type State = 'carrying' | 'ready' | 'down' | 'unknown';

/** Only the relay has a model of the line. */
export type Report = PathReport & { readonly line?: Line };

export type FaultCode = UplinkFaultCode | PathFaultCode;

/** The result of a request to the peer's API over one path (visits.ts). */
export type Visit = 'answered' | 'portal' | 'foreign' | 'refused' | 'dropped_here' | 'silent';

export interface Path {
  readonly peerId: string;
  /** The names of its ends. Null is the routing of a host without uplinks. */
  readonly uplink: string | null;
  readonly peer_uplink: string | null;
  readonly standby: boolean;
  readonly state: State;
  /** Why it is down, or which protocol it lacks. */
  readonly reason: string | null;
  readonly reason_code?: FaultCode;
  /** The longest IP packet that passes, if that is less than the route's MTU. */
  readonly narrowedTo?: number;
  /** Its tunnel takes a TCP link in place of UDP. */
  readonly isOverLink?: boolean;
  /** Of the state, in milliseconds since the epoch. */
  readonly since: number;
  readonly transports: Partial<Record<PathReport['transport'], Phase>>;
  readonly rttMs: number | null;
  readonly sentBytes: number;
  readonly receivedBytes: number;
  readonly line: Line | undefined;
}

export interface UplinkHealth {
  readonly name: string;
  readonly standby: boolean;
  readonly state: State;
  readonly reason: string | null;
  readonly reason_code?: FaultCode;
}

export interface Paths {
  /** Empty for a peer without a service, and while neither host has uplinks. */
  to(peerId: string): readonly Path[];
  /** The declared uplinks of this host, or those of a peer as this host sees them. */
  uplinksOf(peerId: string): readonly UplinkHealth[];
}
