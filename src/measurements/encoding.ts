/**
 * An interval as bytes, about 45 a cell. Numbers are LEB128. SQLite does not notice a changed byte in a row, so each row has a checksum.
 *
 *   row:  CRC-32 of its name and the rest (4), ms, line ms, cells
 *   cell: number of the subject (6), length of the address (1), address, length of the figures (1), figures
 */
import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import {
  type Cell,
  emptyInterval,
  entryOf,
  figuresOf,
  type Interval,
  type Subject,
  subjectAt,
} from './interval.ts';

const CHECKSUM_BYTES = 4;
const SUBJECT_BYTES = 6;
const MOST_NUMBER_BYTES = 10;

export function createCodec() {
  const numbers = new Map<string, number>();
  const subjects = new Map<number, Subject>();

  /** A hash, so that a damaged key cannot give its traffic to another subject. */
  const numberOf = (key: string): number =>
    entryOf(numbers, key, () => {
      const number = createHash('sha256').update(key).digest().readUIntLE(0, SUBJECT_BYTES);
      subjects.set(number, subjectAt(key));
      return number;
    });

  return {
    /** Rows name their subjects by number, so `decode` must have learnt each key. */
    learn: (key: string): void => void numberOf(key),
    keys: (): string[] => [...numbers.keys()],

    encode(name: string, { ms, lineMs }: Interval, cells: readonly Cell[]): Buffer {
      const room = cells.reduce(
        (sum, { address, figures }) =>
          sum + SUBJECT_BYTES + 2 + address.length + MOST_NUMBER_BYTES * figures.length,
        CHECKSUM_BYTES + 2 * MOST_NUMBER_BYTES,
      );
      const row = Buffer.allocUnsafe(room);
      let end = CHECKSUM_BYTES;
      function put(number: number): void {
        let rest = number;
        for (; rest >= 128; rest = Math.floor(rest / 128)) row[end++] = 128 + (rest % 128);
        row[end++] = rest;
      }
      put(ms);
      put(lineMs);
      for (const { subject, address, figures } of cells) {
        end = row.writeUIntLE(numberOf(subject.key), end, SUBJECT_BYTES);
        row[end++] = address.length;
        if (address !== '') end += row.write(address, end, 'latin1');
        const lengthAt = end++;
        figures.forEach(put);
        row[lengthAt] = end - lengthAt - 1;
      }
      row.writeUInt32LE(crc32(row.subarray(CHECKSUM_BYTES, end), crc32(name)));
      // Outside Node's pool, whose 8 KiB a small row in memory would keep alive.
      return Buffer.alloc(end, row);
    },

    /** Undefined for a damaged row. */
    decode(
      name: string,
      row: Buffer | undefined,
      wanted?: (subject: Subject) => boolean,
    ): Interval | undefined {
      if (row === undefined || row.length <= CHECKSUM_BYTES) return undefined;
      if (row.readUInt32LE() !== crc32(row.subarray(CHECKSUM_BYTES), crc32(name))) return undefined;
      let next = CHECKSUM_BYTES;
      const byte = (): number => row[next++] ?? 0;
      function take(): number {
        for (let number = 0, unit = 1; ; unit *= 128) {
          const part = byte();
          number += (part & 127) * unit;
          if (part < 128) return number;
        }
      }
      const interval = { ...emptyInterval(), ms: take(), lineMs: take() };
      while (next < row.length) {
        const subject = subjects.get(row.readUIntLE(next, SUBJECT_BYTES));
        if (subject === undefined) return undefined;
        next += SUBJECT_BYTES;
        const addressLength = byte();
        const addressAt = next;
        next += addressLength;
        const end = byte() + next;
        if (wanted?.(subject) ?? true) {
          const address = row.toString('latin1', addressAt, addressAt + addressLength);
          const figures = figuresOf(interval.cells, subject, address);
          while (next < end) figures.push(take());
        }
        next = end;
      }
      return interval;
    },
  };
}
