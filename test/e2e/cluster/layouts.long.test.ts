/**
 * Connected sites with a standby hub and a direct link, on real hosts. Every site keeps its addresses, so all calls have fixed ports.
 * With CLUSTER_SEEDS, it draws its schedules.
 */
import t from 'tap';
import type { Plan } from '../../cluster/contract.ts';
import { LAYOUT_STEPS } from '../../cluster/layout-steps.ts';
import { between } from '../../cluster/site-workloads.ts';
import { STEPS } from '../../cluster/steps.ts';
import { storedNames } from '../../cluster/stored.ts';
import { drawn, stored, testSchedules } from './life.ts';

const lan = { paris: 1, hq: 3, rome: 5, dr: 6 };
const layout = { standby: 'dr', link: ['paris', 'rome'] } as const;

const plan: Plan = {
  // In the order that gives them the lab's networks.
  sites: ['paris', 'hq', 'rome', 'dr'],
  lan,
  vlans: {},
  layout,
  lines: ['hq/wan0', 'hq/wan1', 'paris/wan0', 'rome/wan0', 'dr/wan0'],
  standby: [],
  behindNat: ['rome'],
  workloads: [
    ...['paris', 'rome', 'dr'].flatMap((site) => [`${site} to hq`, `hq to ${site}`]),
    ...['dr to paris', 'dr to rome', 'paris to rome', 'rome to paris'],
  ].map(between(lan, layout)),
};

const FAULTS = ['stop the agent', 'kill the agent', 'restart the agent', 'cut the line', 'cut both lines'];
const steps = { ...LAYOUT_STEPS, ...Object.fromEntries(FAULTS.map((name) => [name, STEPS[name]])) };

const seeds = process.env['CLUSTER_SEEDS']?.split(',');
const schedules =
  seeds?.map((seed) => drawn(Number(seed), plan, steps)) ??
  stored(['steady-paths', ...storedNames('layouts-failed')]);
t.setTimeout(900_000 * schedules.length);
testSchedules(t, schedules, plan, steps);
