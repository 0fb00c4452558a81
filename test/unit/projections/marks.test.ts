import t from 'tap';
import { assignNumbers } from '../../../projections/desired/marks.ts';
import { MARK } from '../../../src/rules/state.ts';
import fc from '../../properties.ts';

t.test('each id has a number of its own, which it keeps when younger ones come', async (t) => {
  const ids = fc.integer({ min: 2, max: 2_000 }).chain((count) =>
    fc.record({
      all: fc.constant(Array.from({ length: count }, (_, n) => `svc_${String(n).padStart(26, '0')}`)),
      before: fc.integer({ min: 1, max: count }),
    }),
  );
  const holds = () =>
    fc.assert(
      fc.property(ids, ({ all, before }) => {
        const numbers = assignNumbers(all);
        const older = assignNumbers(all.slice(0, before));
        return (
          new Set(numbers.values()).size === all.length &&
          [...numbers.values()].every((number) => number > 0 && number <= MARK.numberMask) &&
          [...older].every(([id, number]) => numbers.get(id) === number)
        );
      }),
      { numRuns: 30 },
    );
  t.doesNotThrow(holds);
});
