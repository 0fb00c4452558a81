import t from 'tap';
import { zoneOf } from '../../../src/console/zone.ts';
import { momentOf } from '../../../src/vocabulary/time/moment.ts';
import fc from '../../properties.ts';

const local = zoneOf('local');
const read = (typed: string, now: string) => {
  const moment = local.read(typed, Date.parse(now));
  return moment && 'first' in moment
    ? [moment.first, moment.last + 1].map((ms) => new Date(ms).toISOString().slice(5, 16)).join(' ')
    : moment;
};

t.test('a local time agrees with Intl, and names the same second in every zone', async (t) => {
  const zones = ['Europe/Berlin', 'America/St_Johns', 'Asia/Kathmandu', 'Pacific/Kiritimati', 'UTC'];
  const seconds = fc.integer({ min: 1_700_000_000, max: 1_900_000_000 });
  await fc.assert(
    fc.property(fc.constantFrom(...zones), seconds, (timeZone, second) => {
      process.env['TZ'] = timeZone;
      const first = second * 1_000;
      const text = local.text(first);
      const span = JSON.stringify({ first, last: first + 999 });
      return (
        text.startsWith(new Date(first).toLocaleString('sv', { timeZone })) &&
        [momentOf(text, 0), local.read(text, first)].every((one) => JSON.stringify(one) === span)
      );
    }),
    { numRuns: 500, seed: 1 },
  );
  t.pass();
});

t.test('a typed time is local, unless it names a zone', async (t) => {
  process.env['TZ'] = 'Europe/Berlin';
  // Half past midnight on the day after the clocks went forward.
  const now = '2026-03-29T22:30:00Z';
  t.equal(read('yesterday 14:00', now), '03-29T12:00 03-29T12:01');
  t.equal(read('yesterday', now), '03-28T23:00 03-29T22:00');
  t.equal(read('2026-01-05 14:00', now), '01-05T13:00 01-05T13:01');
  t.equal(read('2026-01-05 14:00 UTC', now), '01-05T14:00 01-05T14:01');
  t.equal(read('2d', now), '03-27T22:30 03-27T22:30');
  t.strictSame(read('12', now), { position: 12 });
  t.equal(read('noon', now), undefined);
});
