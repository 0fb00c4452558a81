/** The part of each chain that the lines of an export show. */

import { chainKey } from '../../events/log/heads.ts';
import { GENESIS_HASH } from '../../events/proof/chain.ts';
import type { Hlc } from '../vocabulary/brand.ts';
import { endOfMs, MAX_SKEW_MS, ZERO_HLC } from '../vocabulary/time/hlc.ts';
import {
  type ChainEnd,
  type ChainSpan,
  type Cover,
  type EventBody,
  type EventPrefix,
  emptyCover,
  type HeaderLine,
} from './format.ts';
import { boundMs } from './selection.ts';

interface Shown {
  /** Selected events, those that are withheld included. */
  count: number;
  lowest: number;
  highest: number;
  first?: EventBody;
  /** The last line with content that is not past the range. */
  end?: ChainEnd;
  /** A proof needed a line past the range, so the hashes before that line may be past it too. */
  overshoots?: true;
}

export class Coverage {
  readonly #header: HeaderLine;
  readonly #lastHlc: string;
  readonly #chains = new Map<string, Shown>();

  constructor(header: HeaderLine) {
    this.#header = header;
    const untilMs = boundMs(header.filter.until);
    this.#lastHlc = untilMs === undefined || !(untilMs >= 0) ? '~' : endOfMs(untilMs);
  }

  /** Notes an event that the export selected. */
  count({ origin, stream }: Pick<EventBody, 'origin' | 'stream'>, seq: number): void {
    const shown = this.#shown(chainKey(origin, stream));
    shown.count += 1;
    shown.lowest = Math.min(shown.lowest, seq);
    shown.highest = Math.max(shown.highest, seq);
  }

  take({ kind, position, hash }: EventPrefix, body: EventBody): void {
    const { origin, stream, seq, hlc } = body;
    const shown = this.#shown(chainKey(origin, stream));
    if (kind === 'event') {
      this.count(body, seq);
      shown.first ??= body;
    } else if (
      position > Number(this.#header.filter.until ?? Number.NaN) ||
      (stream === 'config' && hlc > this.#lastHlc)
    ) {
      shown.overshoots = true;
      return;
    }
    shown.end = { origin, stream, last_seq: seq, last_hash: hash, last_hlc: hlc };
  }

  /** Compares the lines with the range that the trailer states. */
  faults(covers: readonly Cover[]): readonly string[] {
    const { types, actor } = this.#header.filter;
    const stated = new Map(covers.map((cover) => [chainKey(cover.origin, cover.stream), cover]));
    return [...new Set([...stated.keys(), ...this.#chains.keys()])].flatMap((key) => {
      const { first_seq = 1, last_seq = 0 } = stated.get(key) ?? {};
      const { count, lowest, highest } = this.#shown(key);
      const isWhole = types !== null || actor !== null || count === last_seq - first_seq + 1;
      return isWhole && lowest >= first_seq && highest <= last_seq
        ? []
        : [
            `it covers events ${first_seq} to ${last_seq} of the chain ${key}, but the file has other events of it`,
          ];
    });
  }

  /** For the exports of v1.4 and v1.5, which state no range. In doubt a chain ends early, so that a continuation loses nothing. */
  derive(spans: readonly ChainSpan[]): readonly Cover[] {
    const { filter, exported_at } = this.#header;
    const latest = endOfMs((Date.parse(exported_at) || 0) + MAX_SKEW_MS);
    return spans.map(({ origin, stream, last_seq, last_hash }) => {
      const { first, end, overshoots } = this.#shown(chainKey(origin, stream));
      const last_hlc = (this.#lastHlc < latest ? this.#lastHlc : latest) as Hlc;
      const none = { origin, stream, last_seq: 0, last_hash: GENESIS_HASH, last_hlc: ZERO_HLC };
      const last =
        overshoots || end?.last_seq === last_seq
          ? (end ?? none)
          : { origin, stream, last_seq, last_hash, last_hlc };
      if (filter.since === null && last.last_seq > 0)
        return { ...last, first_seq: 1, prev_hash: GENESIS_HASH, first_hlc: first?.hlc ?? ZERO_HLC };
      return first === undefined
        ? emptyCover(last)
        : { ...last, first_seq: first.seq, prev_hash: first.prev_hash, first_hlc: first.hlc };
    });
  }

  #shown(key: string): Shown {
    const shown = this.#chains.get(key) ?? { count: 0, lowest: Number.POSITIVE_INFINITY, highest: 0 };
    this.#chains.set(key, shown);
    return shown;
  }
}
