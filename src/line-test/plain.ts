/**
 * Ordinary TCP between two agents: a CONNECT request takes a connection out of the exit's API. Each end then proves that it has the
 * key of the pair's session, over nonces of both.
 */
import { createHmac, hkdfSync, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { CarrierKeys, CarrierSession } from '../engines/tproxy/contract.ts';
import type { Random } from '../vocabulary/clock.ts';
import type { Channel } from './channel.ts';

/** Never resolves (RFC 6761), so a proxy on the way has nothing to dial. */
export const PLAIN_TARGET = 'line-test.arctic.invalid:1';
const HEADER = 'arctic-line-test';
const MOST_HEADERS = 32;

/** The other end is not the expected member. */
export class Stranger extends Error {}

/** `own`: the proof of this host. The roles differ, so no proof can be reflected. */
function proofOf(session: CarrierSession, own: boolean, nonces: string): string {
  const key = hkdfSync('sha256', session.key, '', 'arctic v1 line test', 32);
  const role = session.initiator === own ? 'initiator' : 'responder';
  return createHmac('sha256', Buffer.from(key)).update(`${role} ${nonces}`).digest('hex');
}

function requireProof(given: string, wanted: string): void {
  if (!/^[0-9a-f]{64}$/.test(given) || !timingSafeEqual(Buffer.from(given), Buffer.from(wanted)))
    throw new Stranger('no proof of the session');
}

const nonceOf = (random: Random): string => Buffer.from(random.bytes(16)).toString('hex');

export async function greetExit(channel: Channel, session: CarrierSession, random: Random): Promise<void> {
  const nonce = nonceOf(random);
  channel.socket.write(
    `CONNECT ${PLAIN_TARGET} HTTP/1.1\r\nHost: ${PLAIN_TARGET}\r\n${HEADER}: ${session.sessionId} ${nonce}\r\n\r\n`,
  );
  const head: string[] = [];
  while (head.at(-1) !== '' && head.length < MOST_HEADERS) head.push(await channel.line());
  const [, theirs, proof = ''] = head.find((line) => line.startsWith(`${HEADER}: `))?.split(' ') ?? [];
  requireProof(proof, proofOf(session, false, `exit ${nonce} ${theirs}`));
  channel.socket.write(`${proofOf(session, true, `entry ${nonce} ${theirs}`)}\n`);
}

/** Gives the id of the peer. */
export async function admitEntry(
  channel: Channel,
  request: IncomingMessage,
  keys: Pick<CarrierKeys, 'byId'>,
  random: Random,
): Promise<string> {
  const [, id = '', theirs] = /^([0-9a-f]{32}) ([0-9a-f]{32})$/.exec(String(request.headers[HEADER])) ?? [];
  const session = keys.byId(id);
  if (session === undefined) {
    channel.socket.write('HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\nConnection: close\r\n\r\n');
    throw new Stranger('no proof of the session');
  }
  const nonce = nonceOf(random);
  const proof = proofOf(session, true, `exit ${theirs} ${nonce}`);
  // The session may end, and its key be erased, before the answer comes.
  const wanted = proofOf(session, false, `entry ${theirs} ${nonce}`);
  channel.socket.write(`HTTP/1.1 200 OK\r\n${HEADER}: ${nonce} ${proof}\r\n\r\n`);
  requireProof(await channel.line(), wanted);
  return session.peerId;
}
