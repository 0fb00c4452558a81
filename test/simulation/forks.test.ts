import t from 'tap';
import { hasOtherSeeds, seeds } from '../seeds.ts';
import { runForkScenario } from './fork-scenario.ts';

t.setTimeout(600_000);

const live = (name: string, lives: readonly number[], light: boolean): void => {
  t.test(`two histories of one origin${name}: found, cut everywhere, healed by a new identity`, async (t) => {
    let forked = 0;
    for (const seed of lives) {
      const { story, ...outcome } = runForkScenario(seed, { light });
      if (outcome.announced > 0) forked += 1;
      if (outcome.agree && outcome.sound && outcome.healed && outcome.lost.length === 0) continue;
      t.fail(`seed ${seed}`, { ...outcome, story });
    }
    t.comment(`${lives.length} lives, in ${forked} of them both histories met`);
    t.ok(hasOtherSeeds || forked > 0, 'forks were met');
  });
};

live('', seeds('1-30'), true);
live(' with real keys', seeds('1-4'), false);
