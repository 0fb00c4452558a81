/** Finds the end of a TLS client's first message, which may span several records (RFC 8446 4, 5.1). Pure. */

/** Several times the size of a hello with post-quantum keys and a session ticket. */
export const MAX_HELLO_BYTES = 16_384;
/** The content type of a TLS connection's first record. No HTTP method begins with it. */
export const TLS_HANDSHAKE = 22;
const RECORD_HEADER = 5;
const MESSAGE_HEADER = 4;

export function hasWholeHello(bytes: Buffer): boolean {
  const header = Buffer.alloc(MESSAGE_HEADER);
  let length = 0;
  for (let at = 0; bytes[at] === TLS_HANDSHAKE && at + RECORD_HEADER <= bytes.length;) {
    const start = at + RECORD_HEADER;
    at = start + bytes.readUInt16BE(start - 2);
    if (at === start || at > bytes.length) return false;
    if (length < MESSAGE_HEADER) bytes.copy(header, length, start, at);
    length += at - start;
    if (length >= MESSAGE_HEADER + header.readUIntBE(1, 3)) return true;
  }
  return false;
}
