/** The verdict on the traffic of a service at one moment. Only projections/verdict/verdict.ts makes one. */
import type { Cause, Lapse } from './time/period.ts';

/** One reason why traffic is not carried. */
export interface Fault extends Lapse {
  /** Null if the host does not know the time. */
  readonly since: string | null;
}

/** The exits that take the traffic, as the entry knows them. */
export interface Exits {
  readonly tcp: string;
  /** Null while no tunnel works. */
  readonly tunnel: string | null;
  /** Set if either one is a fallback: that exit, and the faults of the preferred ones. */
  readonly fallback: { readonly peer_id: string; readonly reason: string } | null;
}

export interface Verdict {
  /** Of the gravest fault. Without a fault it is `carried` at the entry, and `unknown` on every other host. */
  readonly traffic: 'carried' | Lapse['traffic'];
  /** `non_tcp`: TCP is carried. */
  readonly protocols: Lapse['protocols'];
  /** `traffic` holds for some connections only, and others are carried. */
  readonly partial: boolean;
  readonly cause: Cause | null;
  readonly text: string;
  /** The word of `services list`. */
  readonly status: string;
  /** The colour on the console's map. */
  readonly state: 'up' | 'degraded' | 'down' | 'unknown';
  /** The gravest first. */
  readonly faults: readonly Fault[];
  /** Null unless the entry sends the traffic to an exit. */
  readonly exits: Exits | null;
  /** The reconciler that has not applied the newest change yet, with its reason. The past has none. */
  readonly waits_for: string | null;
}

/** What `which` says about one flow. */
export const FLOW_OUTCOMES = ['allowed', 'denied', 'down', 'unrouted'] as const;
