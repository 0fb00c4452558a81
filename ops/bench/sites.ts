/**
 * Measures how the costs of a hub and of a branch grow with the number of sites, and the paths between two branches.
 *
 *   node --import=tsx ops/bench/sites.ts [--part=growth,paths] [--real=12] [--sizes=50,500] [--idle=100] [--standby] [--profile=DIR]
 *
 * First 2 and then `real` branches join as real agents. Branches that are switched off then fill the cluster to each size, and one
 * more real branch joins it. `idle` is the length of each measurement at rest, in seconds; 0 leaves them out. `--standby` measures a
 * standby hub in place of the hub.
 */
import './lab-programs.ts';
import { parseArgs } from 'node:util';
import { choose } from './lines/rounds.ts';
import { describeMachine } from './machine.ts';
import { measureGrowth } from './sites/growth.ts';
import { measureSecondPaths } from './sites/second-paths.ts';

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';

const { values } = parseArgs({
  options: {
    part: { type: 'string' },
    real: { type: 'string', default: '12' },
    sizes: { type: 'string', default: '50,500' },
    idle: { type: 'string', default: '100' },
    standby: { type: 'boolean', default: false },
    profile: { type: 'string' },
  },
});
const parts = choose(
  'part',
  { ...values, list: false },
  {
    growth: () =>
      measureGrowth({
        real: Number(values.real),
        sizes: values.sizes.split(',').map(Number),
        idleSeconds: Number(values.idle),
        standby: values.standby,
        profile: values.profile,
      }),
    paths: measureSecondPaths,
  },
);

console.log(describeMachine());
for (const [, measure] of parts) await measure();
