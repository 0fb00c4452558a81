import t from 'tap';
import { seeds } from '../seeds.ts';
import { liveWithFormerMember } from './former-member.ts';

t.setTimeout(3_600_000);

t.test('a former member gets no right back, and stops no sound host', async (t) => {
  for (const seed of seeds('1')) {
    const { fault, story } = liveWithFormerMember(seed);
    t.equal(fault, undefined, `seed ${seed}`, { story });
  }
});
