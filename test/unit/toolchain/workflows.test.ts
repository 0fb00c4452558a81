/** Properties of the workflows that no run of them would show. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse } from 'yaml';

const ROOT = join(import.meta.dirname, '../../..');
const read = (...path: string[]) => readFileSync(join(ROOT, ...path), 'utf8');
const TEXTS = readdirSync(join(ROOT, '.github/workflows')).map((name) => [
  name,
  read('.github/workflows', name),
]);
const WORKFLOWS = Object.fromEntries(TEXTS.map(([name, text]) => [name, parse(text)]));
const JOBS = Object.values(WORKFLOWS).flatMap(({ jobs }) => Object.values(jobs));

t.test('the steps of .ci/run end before its job does', async (t) => {
  const script = read('.ci/run').replaceAll(/^\s*#.*/gm, '');
  const grace = Number(/--kill-after=(\d+)/.exec(script)[1]);
  const limits = [...script.matchAll(/\b(?:step|tests) (\d+) /g)].map(([, seconds]) => Number(seconds));
  t.equal(limits.length, 5);
  const minutes = limits.reduce((sum, seconds) => sum + seconds + grace, 0) / 60;
  // The container and the checkout come first.
  t.ok(minutes + 2 < WORKFLOWS['ci.yml'].jobs.test['timeout-minutes'], `${minutes} minutes`);
});

t.test('every action is pinned by its commit, and every runner by its version', async (t) => {
  for (const [name, text] of TEXTS)
    for (const line of text.match(/uses:.*/g)) t.match(line, /@[\da-f]{40} # v\d+\.\d+\.\d+$/, name);
  for (const job of JOBS) t.match(job['runs-on'], /^ubuntu-\d\d\.\d\d$/);
});

t.test('a pull request cannot write the record of results', async (t) => {
  // Other triggers, such as pull_request_target, let an outsider start a run that writes the default branch's caches.
  const allowed = ['push', 'pull_request', 'schedule', 'workflow_dispatch'];
  const triggers = Object.values(WORKFLOWS).flatMap(({ on }) => Object.keys(on));
  t.same(
    triggers.filter((name) => !allowed.includes(name)),
    [],
  );
});

t.test('the job with the signing key runs no test, and restores no cache', async (t) => {
  const signing = JOBS.map((job) => JSON.stringify(job)).filter((text) => text.includes('secrets.'));
  t.equal(signing.length, 1);
  t.notMatch(signing[0], /actions\/cache|npm |\.ci\//);
});

t.test('the record is saved after a failure or a timeout too', async (t) => {
  for (const job of [WORKFLOWS['release.yml'].jobs.test, WORKFLOWS['soak.yml'].jobs.soak]) {
    const at = job.steps.findIndex(({ uses }) => uses?.startsWith('actions/cache/save@'));
    t.match(job.steps[at].if, /^always\(\)/);
    t.ok(job.steps[at - 1]['timeout-minutes'] < job['timeout-minutes']);
  }
});
