/** The storm of resumed flows on two lines, each of which also dies alone. */
import t from 'tap';
import { firstSeed } from '../../seeds.ts';
import { runStorm } from './resume-storm.ts';

t.setTimeout(2_400_000);
let seed = firstSeed(40);
for (const transport of ['tcp', 'kcp'] as const)
  for (const dialsOut of [false, true])
    await t.test(`${transport}${dialsOut ? ', an exit behind NAT' : ''}`, { timeout: 600_000 }, (t) => {
      process.env['RELAY_THREADS'] = dialsOut ? '1' : '4';
      return runStorm(t, transport, seed++, 1, dialsOut, true);
    });
