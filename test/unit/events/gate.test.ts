import { join } from 'node:path';
import t from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { openLogReader } from '../../../events/log/log.ts';
import { atOnce } from '../../../events/slices.ts';
import { keyOf, openHost, operator, routeAdded, temporaryDirectory } from './given-log.ts';

t.test('readers get only the events that count, also when the limit arrives later', async (t) => {
  const directory = temporaryDirectory(t);
  const path = join(directory, 'hq.db');
  const [hq, site] = [openHost({ path }), openHost({ path: join(directory, 'site.db'), n: 2 })];
  const reader = openLogReader({ path });
  t.teardown(() => [reader, hq, site].map((log) => log.close()));
  const moved: AnyNewEvent = { type: 'peer.updated', entity: site.origin, data: { address: 'a:1' } };
  site.append([...[1, 2, 3, 4, 5].map(routeAdded), moved], operator);
  atOnce(hq.receiving(site.origin, keyOf(2), site.range(site.origin, 1, 10)));
  hq.append([6, 7].map(routeAdded), operator);
  const routes = { types: ['route.added'] };
  t.same([hq.read(routes).length, reader.read(routes).length], [7, 7]);

  hq.append([{ type: 'peer.limited', entity: site.origin, data: { last_seq: 1, reach: [] } }], operator);
  for (const log of [hq, hq, reader])
    t.same(
      [...log.pages({ ...routes, limit: 2 })].map((page) => page.map(({ position }) => position)),
      [[1, 7], [8]],
      'each page but the last is full',
    );
  const entries = [...hq.stored({ origin: site.origin })].flat().map(hq.check);
  t.match(entries[1], { type: 'evidence', signedType: 'route.added', reason: 'refused' });
  t.notOk('data' in Object(entries[1]));
  t.match(
    entries[5],
    { type: 'peer.updated', actor: { kind: 'peer', id: site.origin } },
    'no borrowed actor',
  );
});
