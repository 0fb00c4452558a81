import type { AnyEvent } from '../../../events/envelope.ts';
import type { Log } from '../../../events/log/contract.ts';
import { createWriteQueue } from '../../../events/log/write-queue.ts';
import type { Position } from '../../../src/vocabulary/brand.ts';

type Row = { position: Position; digest: string; foldVersion: number; state: Uint8Array };

/** What the projections need of a log, over an array; the real log has its own tests and is used beside it. */
export class MemoryLog implements Pick<Log, 'stored' | 'subscribe' | 'head' | 'snapshots'> {
  readonly events: AnyEvent[] = [];
  readonly kept = new Map<string, Row>();
  readonly #listeners = new Set<(events: readonly AnyEvent[]) => void>();

  get head(): Position {
    return this.events.length as Position;
  }

  append(events: readonly AnyEvent[]): void {
    const placed = events.map(
      (event, index) => ({ ...event, position: this.events.length + index + 1 }) as unknown as AnyEvent,
    );
    this.events.push(...placed);
    for (const listener of this.#listeners) listener(placed);
  }

  *stored(filter: Parameters<Log['stored']>[0]): IterableIterator<readonly AnyEvent[]> {
    const { after = 0, until = Number.POSITIVE_INFINITY, limit = 512 } = filter;
    for (let from: number = after; from < Math.min(until, this.events.length); from += limit)
      yield this.events.slice(from, Math.min(from + limit, until));
  }

  chain: Log['chain'] = (origin, stream, fromSeq, limit) =>
    this.events
      .filter((event) => event.origin === origin && event.stream === stream && event.seq >= fromSeq)
      .sort((a, b) => a.seq - b.seq)
      .slice(0, limit);

  chains: Log['chains'] = () =>
    [
      ...new Map(
        this.events.toSorted((a, b) => a.seq - b.seq).map((one) => [one.origin + one.stream, one]),
      ).values(),
    ].map((end) => ({ ...end, publicKey: '' }));

  subscribe(listener: (events: readonly AnyEvent[]) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  readonly writes = createWriteQueue((error) => {
    throw error;
  }).writes;
  /** Not kept: the tests of waypoints use the real log. */
  readonly waypoints: Log['waypoints'] = {
    list: () => [],
    state: () => undefined,
    put() {},
    dropOne: () => false,
  };
  readonly timeWaypoints = this.waypoints;

  readonly snapshots: Log['snapshots'] = {
    put: (name, row) => void this.kept.set(name, row),
    latest: (name) => this.kept.get(name),
  };
}
