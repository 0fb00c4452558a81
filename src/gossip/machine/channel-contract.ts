import type { PeerId } from '../../vocabulary/brand.ts';
import type { TransportFault } from '../failures.ts';
import type { Reply, Request } from '../messages.ts';
import type { Session } from '../sessions.ts';
import type { SkewBounds } from './skew.ts';

export type CallResult =
  | {
      readonly ok: true;
      readonly reply: Reply;
      readonly session: Session;
      readonly skew: SkewBounds;
      readonly endpoint?: string;
    }
  /** `no_session`: there is none, or the peer no longer knows it; a handshake is due. */
  | {
      readonly ok: false;
      readonly fault: TransportFault | 'no_session' | 'invalid';
      readonly session?: Session;
    };

export interface Opened {
  readonly session: Session;
  readonly request: Request;
  readonly skew: SkewBounds;
  /** Throws RangeError when the reply is too large to travel. */
  answer(reply: Reply): Uint8Array;
}

/** Sealed requests under the sessions: what leaves is numbered, what arrives is opened once. */
export interface Channel {
  call(
    peer: PeerId,
    endpoints: readonly string[],
    request: Request,
    timeoutMs: number,
    done: (result: CallResult) => void,
  ): void;
  /** `unknown`: no such session (or the sender's clock jumped): the sender should shake hands. `refused`: forged or replayed. */
  open(method: string, path: string, body: Uint8Array): Opened | 'unknown' | 'refused';
}
