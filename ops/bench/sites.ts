/**
 * Measures how the costs of a hub and of a branch grow with the number of sites, and the paths between two branches.
 *
 *   node --import=tsx ops/bench/sites.ts [--part=growth,paths,connected] [--real=12] [--sizes=50,500] [--idle=100] [--standby]
 *     [--stand-ins=4,25,500] [--agents=4,25] [--profile=DIR]
 *
 * First 2 and then `real` branches join as real agents. Branches that are switched off then fill the cluster to each size, and one
 * more real branch joins it. `idle` is the length of each measurement at rest, in seconds; 0 leaves them out. `--standby` measures a
 * standby hub in place of the hub.
 *
 * The part `connected` measures a new hub for each number of `stand-ins` and of `agents`. An empty list leaves that kind out.
 */
import './lab-programs.ts';
import { parseArgs } from 'node:util';
import { choose } from './lines/rounds.ts';
import { describeMachine } from './machine.ts';
import { measureConnected } from './sites/connected.ts';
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
    'stand-ins': { type: 'string', default: '4,25,500' },
    agents: { type: 'string', default: '4,25' },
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
    async connected() {
      const [seconds, { profile }] = [Number(values.idle), values];
      for (const kind of ['agents', 'stand-ins'] as const)
        for (const branches of values[kind].split(',').filter(Boolean).map(Number))
          await measureConnected({ branches, kind, seconds, profile });
    },
  },
);

console.log(describeMachine());
for (const [, measure] of parts) await measure();
