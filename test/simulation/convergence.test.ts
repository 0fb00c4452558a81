import t from 'tap';
import { firstSeed, seeds } from '../seeds.ts';
import { runScenario, type ScenarioOptions } from './scenario.ts';

t.setTimeout(900_000);

/** Lives of whole clusters, each from its seed. */
function live(name: string, lives: readonly number[], options: ScenarioOptions): void {
  t.test(`clusters ${name} end in agreement`, async (t) => {
    const startedAt = performance.now();
    let writes = 0;
    let slowest = 0;
    for (const seed of lives) {
      const { story, ...outcome } = runScenario(seed, options);
      writes += outcome.writes;
      slowest = Math.max(slowest, outcome.healedInMs);
      const { converged, lost, quarantines, unexplained, broken } = outcome;
      if (converged && lost.length === 0 && quarantines === 0 && unexplained === 0 && broken.length === 0)
        continue;
      t.fail(`seed ${seed}`, { ...outcome, story });
    }
    const each = (performance.now() - startedAt) / lives.length;
    t.comment(
      `${lives.length} lives (${Math.round(each)} ms each), ${writes} writes; the slowest healed within ${slowest} ms of virtual time after peace`,
    );
    t.ok(writes >= lives.length, 'the lives were not empty');
  });
}

live('of 2 to 5 hosts', seeds('1-60'), { light: true });
live('of 2 to 5 hosts with real keys', seeds('100000-100003'), {});
live('of 2 to 15 hosts', seeds('200000-200004'), { mostHosts: 15, light: true });
live('of 50 hosts', [firstSeed(300_000)], { hosts: 50, light: true });
if (process.env['ARCTIC_LONG'] === '1')
  live('of 200 hosts', [firstSeed(400_000)], { hosts: 200, light: true });
