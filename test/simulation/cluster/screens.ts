/** Cuts a branch off, then kills the head office. The model judges that life, and `status` must fit a screen meanwhile. */
import type { Test } from 'tap';
import type { Plan, Site } from '../../cluster/contract.ts';
import { live } from '../../cluster/live.ts';
import * as manual from '../../cluster/manual.ts';
import { HUB } from '../../cluster/plan.ts';
import { withSimulatedCluster } from './cluster.ts';
import { arctic } from './operator.ts';

const COLUMNS = 100;
const LINES = 24;
const OUTAGE_S = 75;
/** The consequences of the first fault are over by then, so the model demands one incident for each. */
const SECOND_AT_S = OUTAGE_S + manual.STANDBY.repaired / 1_000;

export async function checkScreens(t: Test, plan: Plan, branch: Site): Promise<void> {
  const { breaches, screens, stories } = await withSimulatedCluster(plan, 1, async (cluster, world) => {
    const screens: Promise<string>[] = [];
    const screenAt = (site: Site) =>
      screens.push(
        cluster
          .sleep(manual.SILENCE)
          .then(async () => (await arctic(world.host(site), ['status', '--no-color'], COLUMNS)).stdout),
      );
    const { cut, stop } = cluster.acts;
    const acts: typeof cluster.acts = {
      ...cluster.acts,
      ...(cut && { cut: (lines) => cut(lines).finally(() => screenAt(HUB)) }),
      ...(stop && { stop: (site, how) => stop(site, how).finally(() => screenAt(branch)) }),
    };
    let stories = 0;
    const breaches = await live(
      { ...cluster, acts },
      [
        { name: 'cut both lines', target: branch, at: 0, seconds: OUTAGE_S, seed: 1 },
        { name: 'kill the agent', target: HUB, at: SECOND_AT_S, seconds: OUTAGE_S, seed: 2 },
      ],
      {
        moments: 0,
        onRecord({ present, began }) {
          const since = (ms: number) => ms - began;
          stories = (present.stories ?? []).filter(
            ({ from, until }) => since(from) > manual.SILENCE && since(until) < OUTAGE_S * 1_000,
          ).length;
        },
      },
    );
    return { breaches, stories, screens: await Promise.all(screens) };
  });
  t.strictSame(Object.values(breaches).flat(), []);
  t.ok(stories > 0, 'the model has judged a story about the dead branch');
  t.match(screens, [
    new RegExp(
      `\nProblems:\n  critical: ${branch} is down since [\\d:]+ UTC; \\d+ services? (is|are) affected\n`,
    ),
    /\nProblems:\n {2}critical: hq is (down|unreachable from \S+) since /,
  ]);
  for (const screen of screens) {
    const lines = screen.trimEnd().split('\n');
    t.comment(screen);
    t.ok(lines.length < LINES && lines.every((line) => line.length <= COLUMNS), 'it fits a screen');
    t.equal(screen.match(/^ {2}(critical|warning):/gm)?.length, 1, 'it has one incident');
  }
}
