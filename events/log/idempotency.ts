import type { Work } from '../../src/scheduling/slices.ts';
import type { PeerId, Position } from '../../src/vocabulary/brand.ts';
import { ArcticError } from '../../src/vocabulary/errors.ts';
import type { AnyEvent, AnyNewEvent } from '../envelope.ts';
import type { AppendContext, LogReader } from './contract.ts';
import { lookUp } from './keys.ts';
import type { RowQueries } from './row-queries.ts';
import { eventOf, type Statement } from './rows.ts';

/** How long an append can be repeated under its key, ms. */
const IDEMPOTENCY_TTL_MS = 7 * 24 * 3_600_000;

/** Stores the key of an append and drops expired keys. */
export const keyStatements = (
  key: string | undefined,
  events: readonly AnyEvent[],
  now: number,
): Statement[] =>
  key === undefined
    ? []
    : [
        ['DELETE FROM idempotency WHERE created_at_ms < ?', [[now - IDEMPOTENCY_TTL_MS]]],
        [
          'INSERT INTO idempotency (key, first_position, last_position, created_at_ms) VALUES (?, ?, ?, ?)',
          [[key, events[0]?.position, events.at(-1)?.position, now]],
        ],
      ];

/** Finds the result of an earlier append by its key or by the ids of its events. */
export function createIdempotency(queries: RowQueries, reads: Pick<LogReader, 'pages'>, origin: PeerId) {
  function* recalling(key: string): Work<readonly AnyEvent[] | undefined> {
    const span = queries.get<[Position, Position]>(
      'SELECT first_position, last_position FROM idempotency WHERE key = ?',
      key,
    );
    if (span === undefined) return undefined;
    const events: AnyEvent[] = [];
    for (const page of reads.pages({ after: (span[0] - 1) as Position, until: span[1] })) {
      events.push(...page);
      yield;
    }
    return events;
  }

  const recallsPrefix = (prefix: string): boolean =>
    queries
      .get<[string]>('SELECT key FROM idempotency WHERE key >= ? ORDER BY key LIMIT 1', prefix)?.[0]
      .startsWith(prefix) === true;

  function* repeated(
    events: readonly AnyNewEvent[],
    context: AppendContext,
  ): Work<readonly AnyEvent[] | undefined> {
    if (context.idempotencyKey !== undefined) {
      const earlier = yield* recalling(context.idempotencyKey);
      if (earlier !== undefined) return earlier;
    }
    if (events.every((event) => event.id === undefined)) return undefined;
    const known = events
      .flatMap(({ id }) => (id === undefined ? [] : [id]))
      .flatMap((id) =>
        lookUp(queries, {
          terms: [
            ['id', '= ?', id],
            ['origin', '= ?', origin],
          ],
          limit: 1,
        }),
      )
      .map(eventOf);
    if (known.length === 0) return undefined;
    const same = known.length === events.length && known.every((event, i) => event.type === events[i]?.type);
    if (same) return known;
    throw new ArcticError(
      'CONFLICT',
      `event ${known[0]?.id} is in the log already, as part of another change`,
    );
  }

  return { recalling, recallsPrefix, repeated };
}
