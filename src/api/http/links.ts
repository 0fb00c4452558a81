/** Links on the API's port (ops/docs/carrier-format.md). No HTTP method begins as their HELLO does, so the parser rejects it at once. */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

const MAGIC = Buffer.from('AR');

/** The bytes that the HTTP parser has rejected, if they are all that the connection has brought and begin a HELLO. */
export function helloOf(error: object, socket: Socket): Buffer | undefined {
  const head = 'rawPacket' in error ? error.rawPacket : undefined;
  if (socket instanceof TLSSocket || !Buffer.isBuffer(head) || head.length !== socket.bytesRead)
    return undefined;
  return head.subarray(0, MAGIC.length).equals(MAGIC) ? head : undefined;
}
