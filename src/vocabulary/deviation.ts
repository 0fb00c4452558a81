/** Traffic of a service that did not go through Arctic from end to end, as one host has counted it. */

/**
 * - `unencrypted`: packets left this host in the clear, although the service should have carried them.
 * - `dropped`: this host dropped captured connections before the TCP engine, or packets on their way into or out of a tunnel.
 * - `failed`: the TCP engine could not open carried connections, or had to reset them.
 * - `lingering`: connections that began directly, before their route or during a bypass, still send in the clear.
 * - `exempt`: the agent leaves these connections alone. The host redirects them or does not track them, or they are signed.
 * - `far_side`: the far site began connections directly. They arrive unencrypted, and their answers return the same way.
 * - `bypassed`: packets left in the clear while the service was bypassed, as `on_failure: direct` allows.
 */
export const OUTCOMES = [
  'unencrypted',
  'dropped',
  'failed',
  'lingering',
  'exempt',
  'far_side',
  'bypassed',
] as const;
export type Outcome = (typeof OUTCOMES)[number];

export type Side = 'entry' | 'exit';

/** One packet or connection of a deviation, in the direction in which it travelled. */
export interface SampleFlow {
  /** `tcp`, `udp`, `icmp`, or the protocol's number. */
  readonly protocol: string;
  readonly source: string;
  readonly destination: string;
  /** The destination's. Null for a protocol without ports. */
  readonly port: number | null;
}

export interface OutcomeCount {
  readonly service_id: string;
  readonly side: Side;
  readonly outcome: Outcome;
  /** Connections for `failed`, otherwise packets. */
  readonly count: number;
}

/** The rule of another program, or the setting of the host, that may cause an outcome. */
export interface Suspect {
  readonly text: string;
  /** It stops every packet like the sample. */
  readonly isCertain: boolean;
  /** It is a forward rule that the operator means for such traffic, on a host with `--forward-rules apply`. */
  readonly isIntended?: true;
}

/**
 * A run of one outcome. It lasts while its count grows. A fault (`unencrypted`, `dropped`, or dials that have `failed`) lasts on
 * until traffic passes again, or until its cause or its route is gone.
 */
export interface Deviation extends OutcomeCount {
  /** Milliseconds since the epoch. The first packet came after `since`. At `last` came the newest one, or the fault was still there. */
  readonly since: number;
  readonly last: number;
  readonly sample: SampleFlow | null;
  /** The suspected cause: another program's rule, or the error of a dial. Null if none was found. */
  readonly suspect: string | null;
}

/** A source of counts. The kernel's rules count all outcomes but `failed`, which the TCP engine counts. */
export interface OutcomeSource {
  /** The runs that last now. */
  deviations(): readonly Deviation[];
  /** Since the agent's start. These counts never fall. */
  totals(): readonly OutcomeCount[];
}
