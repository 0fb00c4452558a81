import type { Actor, AnyNewEvent } from '../../events/envelope.ts';
import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Ids } from '../vocabulary/ids.ts';

/** What a decision may know besides the views. Everything in it is data or repeatable, so a decision is pure. */
export interface DecisionContext {
  /** Milliseconds since the epoch. */
  readonly now: number;
  readonly actor: Actor;
  readonly localPeer: PeerId;
  readonly ids: Ids;
  /** Uniform in [0, 1). */
  readonly fraction: () => number;
  /** The fencing number of the cluster lock that the caller says it holds. */
  readonly fence: number | undefined;
  /** Of this host, for the commands that take their defaults from them. */
  readonly networks?: readonly LocalNetwork[];
}

/** The events that make a command true (none when it is true already), and what the caller is told. */
export interface Decision<Result> {
  readonly events: readonly AnyNewEvent[];
  /** Events for the settings that the command names, changed or not (restate.ts). */
  readonly named?: readonly AnyNewEvent[];
  readonly result: Result;
  /** The decision has checked the rights of the limited member that asked, so site-rights.ts does not. */
  readonly isAuthorized?: true;
}
