/**
 * The life of the wizard's cluster under the schedule of a seed, and the rules that must hold.
 *
 *   CLUSTER_SEEDS=7,8       runs other seeds
 *   CLUSTER_STEPS=2,5       keeps only these steps of the schedule
 *   CLUSTER_ONLY=cut|kill   draws only the steps with these words
 *   CLUSTER_RELEASE=1.7.0   runs that release
 *
 * A failed seed leaves the hosts' logs and the witnesses' notes in `.lab/cluster-SEED`.
 */

import { cpSync, lstatSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { isoTime } from '../../../events/time/hlc.ts';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { ROOT } from '../../../ops/lab/lab.ts';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import {
  askLater,
  askThen,
  contradictions,
  matchesWithoutAgent,
  passesOf,
  unfoundedPeriods,
  wrongClients,
} from './answers.ts';
import { falseAlarms, needlessOutages, needlessResets, presentAlarms } from './causes.ts';
import { type Cluster, createWizardCluster } from './cluster.ts';
import { unprovenHistories } from './history.ts';
import { unwatchedSites } from './metrics.ts';
import { SERVICES, sitesOf, WORKLOADS, type Workload } from './plan.ts';
import { raisedRoles } from './recovery.ts';
import { drawSchedule, type Planned, plannedText, play } from './schedule.ts';
import { lasted, type Story, storyOf } from './story.ts';
import { between, PLANES, startWitness, type Witness } from './witness.ts';
import { inForce } from './world.ts';

/** The return to an exit that has flapped is delayed, and the delay doubles with each outage. */
const RECOVERY_MS = 120_000;
/** A dead standby is probed within its budget. */
const STANDBY_MS = 240_000;
/** An idle connection speaks every 12 s. */
const CALM_MS = 14_000;
/** A server keeps talking for a second to a caller that `reject` has stopped, and answers to direct packets pass. */
const LAST_ANSWER_MS = 2_000;
const SHOWN = 8;

/** The workloads of which some traffic has lately been readable, or not carried. */
function unwell(witness: Witness, calmMs: number, kinds: readonly string[]): string[] {
  const notes = witness.read();
  return WORKLOADS.flatMap((workload) => {
    const recent = between(notes(workload), Date.now() - calmMs, Infinity);
    const isCarried = ({ kind, words: [first, , all] }: (typeof recent)[number]) =>
      first === (kind === 'calls' ? all : 'carried');
    const bad = recent.find((note) => !isCarried(note));
    const silent = kinds.find((kind) => !recent.some((note) => note.kind === kind));
    if (bad !== undefined) return `${workload.name}: ${bad.kind} ${bad.words.join(' ')}`;
    return silent === undefined ? [] : `${workload.name}: no ${silent} gets through`;
  });
}

/** Gives the last complaints if they do not end in time. */
async function untilNone(
  complaints: () => string[] | Promise<string[]>,
  deadline: number,
): Promise<string[]> {
  for (;;) {
    const left = await complaints();
    if (left.length === 0 || Date.now() > deadline) return left;
    await sleep(1_000);
  }
}

const isRebuilt = (story: Story, workload: Workload, ms: number): boolean =>
  sitesOf(workload).some((site) => lasted(story, `rebuilt ${site}`, ms, 0, LAST_ANSWER_MS));

/** Its NAT entries are lost while no agent runs. */
const isBare = (story: Story, workload: Workload, ms: number): boolean =>
  isRebuilt(story, workload, ms) ||
  sitesOf(workload).some(
    (site) =>
      lasted(story, `forgotten ${site}`, ms, 0, LAST_ANSWER_MS) &&
      (lasted(story, `stopped ${site}`, ms, 0) || lasted(story, `killed ${site}`, ms, 0)),
  );

const readable = (story: Story): string[] =>
  WORKLOADS.flatMap((workload) => {
    const isGuarded = (ms: number) =>
      !isRebuilt(story, workload, ms) &&
      workload.services.every(({ name }) =>
        story.guarded.get(name)?.some(({ from, until }) => ms >= from + LAST_ANSWER_MS && ms < until),
      );
    return between(story.notes(workload), story.began, Infinity)
      .filter(({ kind, ms }) => kind === 'clear' && isGuarded(ms))
      .map(({ ms, words }) => `${story.when(ms)}: ${workload.name} is readable: ${words.join(' ')}`);
  });

const wrongBytes = (story: Story): string[] =>
  WORKLOADS.flatMap((workload) =>
    between(story.notes(workload), story.began, Infinity)
      .filter(({ kind }) => kind === 'wrong')
      // A bare gateway has lost its NAT entries, and Linux gives a clashing direct answer another port.
      .filter(({ ms, words }) => !(words[0] === 'sender' && isBare(story, workload, ms)))
      .map(({ ms, words }) => `${story.when(ms)}: ${workload.name}: wrong ${words.join(' ')}`),
  );

/** Gives the breaches of each rule, and the course of the traffic. */
async function live(cluster: Cluster, schedule: readonly Planned[]) {
  for (const { name } of SERVICES) await inForce(cluster, name);
  const witness = await startWitness(cluster.lab);
  const early = await untilNone(() => unwell(witness, 3_000, ['probe', 'calls']), Date.now() + RECOVERY_MS);
  if (early.length > 0) throw new Error(`the new cluster does not carry its traffic: ${early.join('; ')}`);

  let isOver = false;
  const asked = askThen(cluster, () => isOver);
  const played = await play(cluster, schedule).catch((error) => {
    isOver = true;
    throw error;
  });
  const faultsEnded = Date.now();
  const deadline = faultsEnded + RECOVERY_MS;
  const lost = await untilNone(
    () => unwell(witness, CALM_MS, ['probe', 'calls', 'transfer', 'idle']),
    deadline,
  );
  const recoveryS = Math.max(0, Math.round((Date.now() - CALM_MS - faultsEnded) / 1_000));
  const lasting = await untilNone(() => presentAlarms(cluster), faultsEnded + STANDBY_MS);
  isOver = true;
  const then = await asked;

  const story = storyOf(played, witness);
  const { answers, differences } = await askLater(cluster, story);
  const passes = passesOf(cluster);
  const breaches = {
    'nothing is readable under reject': readable(story),
    'no byte is wrong': wrongBytes(story),
    'no branch gets beyond its rights': played.complaints,
    'no role is raised': await raisedRoles(cluster),
    'all traffic is carried again': lost,
    'traffic takes any way that is left': needlessOutages(story),
    'no connection is reset without a cause': needlessResets(story),
    'answers about the present agree with the witnesses': contradictions(then, story, passes),
    'answers about the past agree with the witnesses': contradictions(answers, story, passes),
    'an answer does not depend on the question': differences,
    'every period has a witness': await unfoundedPeriods(cluster, story),
    'drift knows when no agent ran': await matchesWithoutAgent(cluster, story),
    'usage names the right clients': await wrongClients(cluster, story),
    'other hosts fix every history, or its loss is recorded': await unprovenHistories(cluster, story),
    'the head office watches every site': await untilNone(
      () => unwatchedSites(cluster),
      Date.now() + RECOVERY_MS,
    ),
    'every alarm has a cause': await falseAlarms(cluster, story),
    'every alarm ends': lasting,
  };
  const course = [
    `The schedule began at ${isoTime(story.began)}. All traffic was carried ${recoveryS} s after its end.`,
    `${then.length} answers about the present, and ${answers.length} about the past.`,
    'Each second: . carried, D direct, x blocked, ~ mixed',
    ...WORKLOADS.flatMap((one) =>
      PLANES.map((plane) => `${`${one.name} ${plane}`.padEnd(11)}${story.timeline(one, plane).text()}`),
    ),
  ];
  return { breaches, course };
}

function chosenSteps(schedule: readonly Planned[]): readonly Planned[] {
  const numbers = process.env['CLUSTER_STEPS']?.split(',').map(Number);
  const kept = schedule.filter(({ number }) => numbers?.includes(number) ?? true);
  return kept.map((one) => ({ ...one, at: one.at - (kept[0]?.at ?? 0) }));
}

export function testSeeds(t: Test, seeds: readonly number[], steps: number): void {
  const { CLUSTER_SEEDS, CLUSTER_ONLY = '.', CLUSTER_RELEASE } = process.env;
  for (const seed of CLUSTER_SEEDS?.split(',').map(Number) ?? seeds)
    t.test(`seed ${seed}`, { timeout: 900_000 }, async (t) => {
      const schedule = chosenSteps(drawSchedule(seed, steps, new RegExp(CLUSTER_ONLY)));
      const plan = [
        `CLUSTER_SEEDS=${seed} repeats it, and CLUSTER_STEPS=1,2 cuts it:`,
        ...schedule.map(plannedText),
      ];
      const program = CLUSTER_RELEASE ? await releaseCommand(CLUSTER_RELEASE as Release) : arcticCommand();
      const cluster = await createWizardCluster(t, program);
      const { breaches, course } = await live(cluster, schedule).catch((error) => ({
        breaches: { 'every step ends': [String(error.stack)] },
        course: [],
      }));
      for (const [rule, all] of Object.entries(breaches))
        t.ok(all.length === 0, rule, {
          stack: '',
          at: null,
          count: all.length,
          first: all.slice(0, SHOWN),
        });
      for (const line of t.passing() ? course.slice(0, 2) : []) t.comment(line);
      if (t.passing()) return;
      const kept = join(ROOT, '.lab', `cluster-${seed}`);
      rmSync(kept, { recursive: true, force: true });
      cpSync(cluster.lab.directory, kept, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
      t.fail(`the logs are in ${kept}`, {
        stack: '',
        at: null,
        schedule: plan,
        course,
      });
    });
}
