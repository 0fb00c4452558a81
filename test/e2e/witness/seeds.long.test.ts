import t from 'tap';
import { ALL_STEPS, testSeeds, witness } from './invented.ts';

t.jobs = 3;
t.test('the witness contradicts 1.5.0', { timeout: 900_000 }, async (t) => {
  const { wrong } = await witness(t, 2, ALL_STEPS, '1.5.0');
  for (const fault of [
    /^history on sydney says direct .* the witness says carried/m,
    /^the map, .* says carried .* the witness says direct/m,
    /^history on paris says carried .* the witness says (direct|refused)/m,
    /^drift says matched/m,
  ])
    t.match(wrong.join('\n'), fault);
});
testSeeds(t, process.env['ARCTIC_LONG'] === '1' ? [2, 3, 4, 5, 6] : [2], ALL_STEPS);
