/** The limits of an audit bundle (ops/docs/audit-format.md). A verifier applies them while it unpacks, before it parses anything. */

const MIB = 1_048_576;

/** Present and former ones. */
export const MAX_MEMBERS = 4_000;
/** A history and a copy of each member, and the report. */
export const MAX_FILES = 2 * MAX_MEMBERS + 16;
/** The trailer of an export has 600 bytes for each member. */
const MAX_LINE_BYTES = 4 * MIB;
/** Members refuse events with more than 64 levels. */
const MAX_DEPTH = 80;
/** Every line of a history has a hash, so its lines are longer on average. */
const MIN_AVERAGE_LINE = 64;
const FREE_LINES = 1_000;

/** The hashes in every line keep gzip from gaining more than about 10 times. */
export const maxUnpacked = (archiveBytes: number): number => 4 * MIB + 40 * archiveBytes;

export class LimitError extends RangeError {}

const [NEWLINE, QUOTE, BACKSLASH] = [0x0a, 0x22, 0x5c];

/** Takes the bytes of a file of JSON in pieces, and throws LimitError. */
export function createLineGuard(name: string): (bytes: Uint8Array) => void {
  const isOfLines = name.endsWith('.jsonl');
  let [total, lines, lineStart, depth] = [0, 0, 0, 0];
  let [isInText, isEscaped] = [false, false];
  const refuse = (what: string): never => {
    throw new LimitError(`${name} has ${what}`);
  };
  const expectShort = (end: number) =>
    end - lineStart > MAX_LINE_BYTES && refuse('a line of more than 4 MiB');
  return (bytes) => {
    for (let at = 0; at < bytes.length; at += 1) {
      const byte = bytes[at] ?? 0;
      if (byte === NEWLINE) {
        expectShort(total + at);
        lineStart = total + at + 1;
        lines += 1;
        isInText = isEscaped = false;
        if (isOfLines) depth = 0;
      } else if (isInText) {
        isInText = isEscaped || byte !== QUOTE;
        isEscaped = !isEscaped && byte === BACKSLASH;
      } else if (byte === QUOTE) isInText = true;
      // Braces and brackets differ in this one bit.
      else if ((byte | 0x20) === 0x7d) depth -= 1;
      else if ((byte | 0x20) === 0x7b && ++depth > MAX_DEPTH) refuse(`JSON of more than ${MAX_DEPTH} levels`);
    }
    total += bytes.length;
    expectShort(total);
    if (isOfLines && lines > FREE_LINES + total / MIN_AVERAGE_LINE)
      refuse(`more than one line for every ${MIN_AVERAGE_LINE} bytes`);
  };
}
