import type { CallLosses } from '../../events/call-loss.ts';
import type { Bounds, Direction, LineFigures, Way } from '../../events/line-test.ts';
import type { PeerId } from '../vocabulary/brand.ts';

export interface LineTestOrder {
  readonly serviceId: string;
  readonly exit: { readonly id: PeerId; readonly name: string; readonly endpoints: readonly string[] };
  /** The exit cannot be dialed, so the ordinary connections are those that it holds. */
  readonly held?: boolean;
  readonly bounds: Bounds;
  /** The service's; 0 is unlimited. */
  readonly limitMbps: number;
  /** The known reason why the relay does not reach the exit now. */
  readonly relayFault: () => string | undefined;
  /** Ends the test at both ends. */
  readonly signal: AbortSignal;
}

export interface LineTestProgress {
  readonly way: Way;
  readonly direction: Direction;
  /** So far; 0 before the first byte. */
  readonly mbps: number;
}

/** A test that both hosts have admitted. They stay taken until `measure` has ended. */
export interface BegunLineTest {
  /** Rejects with the signal's reason, or with UNAVAILABLE when the agent stops. */
  measure(
    report: (progress: LineTestProgress) => void,
  ): Promise<LineFigures & { readonly call_loss?: CallLosses }>;
}

export interface LineTester {
  /** @throws ArcticError: CONFLICT while either host runs a test, UNAVAILABLE if no way leads to the exit */
  begin(order: LineTestOrder): Promise<BegunLineTest>;
  /** Ends the test that this host takes part in, and admits no other. */
  stop(): void;
}
