/** However long the log, and however little of it fits, no call looks at more than a span of it. */
import t from 'tap';
import type { AnyEvent } from '../../../events/envelope.ts';
import type { PageOptions, ReadFilter } from '../../../events/log/contract.ts';
import { readEvents, SPAN } from '../../../src/api/handlers/event-pages.ts';
import { inSlices } from '../../../src/scheduling/slices.ts';
import type { Position } from '../../../src/vocabulary/brand.ts';

t.test('events that fit are found across spans, in either order', async (t) => {
  const head = (5 * SPAN + 7) as Position;
  const fitting = [1, SPAN, SPAN + 1, 3 * SPAN - 1, 5 * SPAN + 7];
  let looks: number[] = [];
  const log = {
    head,
    read: () => [],
    entityVersion: () => 0,
    pages: () => [].values(),
    *stored({ after = 0 as Position, until = head, limit }: ReadFilter, { reverse }: PageOptions = {}) {
      looks.push(until - after);
      const found = fitting.filter((position) => position > after && position <= until);
      if (reverse === true) found.reverse();
      yield found.slice(0, limit).map((position) => ({ position }) as AnyEvent);
    },
  };
  const read = async (filter: ReadFilter & { limit: number }, reverse = false): Promise<number[]> => {
    looks = [];
    const found = await inSlices(readEvents(log, filter, { reverse }));
    t.ok(looks.every((look) => look <= SPAN));
    return found.map(({ position }) => position);
  };
  t.same(await read({ limit: 100 }), fitting);
  t.same(await read({ limit: 100 }, true), fitting.toReversed());
  t.same(await read({ limit: 3 }), fitting.slice(0, 3));
  t.equal(looks.length, 2, 'it ends with the last one wanted');
  t.same(await read({ limit: 2 }, true), fitting.slice(-2).reverse());
  t.same(await read({ after: 1 as Position, until: (3 * SPAN) as Position, limit: 9 }), fitting.slice(1, 4));
  t.same(await read({ after: head, limit: 9 }), []);
  fitting.splice(0, fitting.length, ...Array.from({ length: 900 }, (_, at) => 1 + 3 * at));
  t.same(await read({ limit: 1_000 }), fitting, 'a span with more events than one query decodes');
  t.same(await read({ limit: 800 }, true), fitting.slice(-800).reverse());
});
