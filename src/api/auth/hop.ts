import { hash } from 'node:crypto';
import { isPublicKey, publicKeyObject, verify } from '../../../events/proof/ed25519.ts';
import type { Views } from '../../../projections/views.ts';
import type { Identity } from '../../identity/contract.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { parsePeerId } from '../../vocabulary/ids.ts';
import { MAX_SKEW_MS } from '../../vocabulary/time/hlc.ts';

/**
 * A forwarded request carries `X-Arctic-Hop: <forwarder> <milliseconds> <client address> <signature>`. The member that
 * forwards signs it, so the address in the event is the operator's and nobody else can claim one, and a request that has
 * made its one hop is not sent on again.
 */
export const HOP_HEADER = 'x-arctic-hop';
const LABEL = 'arctic v1 forward';

interface Hop {
  readonly from: PeerId;
  readonly to: PeerId;
  readonly at: number;
  readonly address: string;
  readonly method: string;
  readonly url: string;
  readonly requestId: string;
}

export interface SignedHop extends Pick<Hop, 'from' | 'at' | 'address'> {
  /** The same for every copy of the request, however its header is spelled. */
  readonly id: string;
}

const messageOf = (hop: Hop): Uint8Array =>
  Buffer.from(
    [LABEL, hop.from, hop.to, hop.at, hop.address, hop.method, hop.url, hop.requestId].join('\n'),
    'utf8',
  );

export const writeHop = (identity: Identity, hop: Omit<Hop, 'from'>): string =>
  [
    identity.peerId,
    hop.at,
    hop.address,
    Buffer.from(identity.sign(messageOf({ ...hop, from: identity.peerId }))).toString('base64url'),
  ].join(' ');

/** The member, and the client address that it vouches for. UNAUTHORIZED when the header is not a member's for this very request. */
export function readHop(
  header: string,
  request: { readonly method: string; readonly url: string; readonly id: string },
  deps: { readonly views: Views; readonly clock: Clock; readonly localPeer: PeerId },
): SignedHop {
  const [from, at, address, signature, ...rest] = header.split(' ');
  const peerId = parsePeerId(from);
  const peer = peerId && deps.views.peers.get(peerId);
  const valid =
    peer?.membership === 'member' &&
    address !== undefined &&
    signature !== undefined &&
    rest.length === 0 &&
    Math.abs(deps.clock.now() - Number(at)) <= MAX_SKEW_MS &&
    isPublicKey(Buffer.from(peer.public_key, 'base64')) &&
    verify(
      publicKeyObject(Buffer.from(peer.public_key, 'base64')),
      messageOf({
        from: peer.id,
        to: deps.localPeer,
        at: Number(at),
        address,
        method: request.method,
        url: request.url,
        requestId: request.id,
      }),
      Buffer.from(signature, 'base64url'),
    );
  if (!valid) {
    throw new ArcticError(
      'UNAUTHORIZED',
      `cannot verify the forwarded request: the header X-Arctic-Hop has no valid signature from a member. Check that the clocks of the two hosts differ by no more than ${MAX_SKEW_MS / 1_000} s.`,
    );
  }
  const id = hash('sha256', Buffer.from(signature, 'base64url'), 'base64url');
  return { from: peer.id, at: Number(at), address, id };
}
