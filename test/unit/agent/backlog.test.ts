import t from 'tap';
import { LogError } from '../../../events/log/errors.ts';
import { createBacklog } from '../../../src/agent/backlog.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

t.test('events wait for room on the disk, in order and in bounded number', async (t) => {
  const clock = new VirtualClock();
  const appended: string[] = [];
  const lines: string[] = [];
  const stalls: number[] = [];
  let full = true;
  const { record } = createBacklog({
    clock,
    entity: 'host',
    logger: { error: (_, text) => lines.push(text) },
    append(events) {
      if (full) throw new LogError('unusable', 'arctic.db', 'the disk is full');
      if (events.at(-1)?.entity === 'invalid') throw new Error('invalid');
      for (const event of events)
        if (event.type === 'log.stalled') stalls.push(clock.now() - Date.parse(event.data.since));
      appended.push(...events.map(({ entity }) => entity));
    },
  });
  const note = (entity: string) => record([{ type: 'service.reachable', entity, data: {} }]);
  for (const entity of ['first', 'invalid', 'second']) note(entity);
  await clock.advance(10_000);
  t.match([appended.length, lines.length], [0, 1], 'the failure is logged once');
  full = false;
  note('third');
  await clock.advance(1_000);
  note('fourth');
  t.strictSame(
    appended.splice(0),
    ['host', 'first', 'second', 'third', 'fourth'],
    'an invalid event blocks nothing',
  );

  full = true;
  for (let n = 1; n <= 1_500; n += 1) note(String(n));
  full = false;
  await clock.advance(1_000);
  t.strictSame([appended.length, appended.at(-1)], [1_001, '1500']);
  t.strictSame(stalls, [11_000, 1_000], 'the log records how long it stalled');
});
