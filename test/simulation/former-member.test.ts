import t from 'tap';
import { liveWithFormerMember } from './former-member.ts';

/** `FORMER_SEEDS=4,200` lives 200 other lives. */
const [first = 1, count = 3] = process.env['FORMER_SEEDS']?.split(',').map(Number) ?? [];
t.setTimeout(3_600_000);

t.test('a former member gets no right back, and stops no sound host', async (t) => {
  for (let seed = first; seed < first + count; seed += 1) {
    const { fault, story } = liveWithFormerMember(seed);
    t.equal(fault, undefined, `FORMER_SEEDS=${seed},1`, { story });
  }
});
