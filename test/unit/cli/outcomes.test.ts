/** Each outcome in each answer, now and afterwards: the real API and log, with counts that the test sets. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { createConditionWatch } from '../../../src/agent/condition-watch.ts';
import { createRuns } from '../../../src/outcomes/runs.ts';
import type { Outcome } from '../../../src/vocabulary/deviation.ts';
import { createHarness } from '../api/harness.ts';
import { FIRST_PASSES } from '../events/given-log.ts';
import { createHome } from './run-cli.ts';

t.setTimeout(180_000);
const SUSPECT = 'rule 2 of the chain input in table inet filter';

async function createScene(t: Test) {
  const runs = createRuns({ now: () => agent.clock.now(), monotonic: () => agent.clock.monotonic() });
  const agent: ReturnType<typeof createHarness> = createHarness(t, { outcomes: runs, isInPlace: true });
  const { clock, log } = agent;
  const home = createHome();
  t.teardown(() => home.remove());
  const { port } = await agent.listening();
  const run = (line: string) => home.run(line.split(' '));
  const says = async (line: string) => (await run(line)).stdout;
  const json = async (line: string) => JSON.parse(await says(`${line} --json`));
  const record = (events: readonly AnyNewEvent[]) =>
    void log.append(events, { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' });
  const start = (version = '1.7.0') =>
    record([
      { type: 'agent.started', entity: log.origin, data: { version, node: 'v22', kernel: '6.1' } },
      ...FIRST_PASSES,
    ]);
  const license = join(home.directory, 'license.json');
  writeFileSync(license, JSON.stringify(agent.license()));
  await run(`bootstrap --url http://127.0.0.1:${port} --license-file ${license} --name sydney`);
  await run('peers add london.example:8080 --name london');
  start();
  const { id } = await json('services create --name web --target-peer london --on-failure direct');
  await run('routes add --service web --priority 100 --dest-cidr 10.2.0.0/16');
  const logger = { warn: (fields: object) => t.fail('no warning', fields) };
  let look = () => {};
  const after = (_: number, run: () => void) => {
    look = run;
    return () => {};
  };
  const stepped = { now: () => clock.monotonic(), monotonic: () => clock.monotonic(), after };
  createConditionWatch({
    clock: stepped,
    host: log.origin,
    facts: agent.api.facts,
    isIdle: () => false,
    record,
    recordAtOnce: record,
    logger,
  }).start();
  function wait(seconds: number): void {
    for (let left = seconds; left > 0; left -= 1) {
      clock.advance(1_000);
      look();
    }
  }
  const now = () => new Date(clock.now()).toISOString();
  /** Ten packets a second, for four seconds. */
  function count(outcome: Outcome) {
    const first = clock.now();
    const sample = { protocol: 'tcp', source: '10.1.0.2', destination: '10.2.0.9', port: 443 };
    for (let since = first; since < first + 4_000; since += 1_000) {
      runs.add({
        service_id: id,
        side: 'entry',
        outcome,
        count: 10,
        since,
        last: since + 1_000,
        sample,
        suspect: SUSPECT,
      });
      wait(1);
    }
    const [since, middle, until] = [0, 2_000, 4_000].map((ms) => new Date(first + ms).toISOString());
    return { since, middle, until };
  }
  wait(10);
  return { agent, run, says, json, record, start, now, count, wait };
}

for (const outcome of ['unencrypted', 'dropped', 'failed'] as const)
  t.test(`${outcome} is a fault now and afterwards, and drift unless connections failed`, async (t) => {
    const { agent, run, says, json, now, count, wait } = await createScene(t);
    t.match(await says('status'), /1 route, encrypted/);
    const { since, middle, until } = count(outcome);
    const measure = { outcome, count: 40, sample: { destination: '10.2.0.9' }, suspect: SUSPECT };
    t.notMatch(await says('status'), /route, encrypted/);
    t.match(await says('status'), new RegExp(`service web: .*40 \\w+ at the entry.*${SUSPECT}`));
    t.notMatch(await says('services list'), /applied/);
    const stdout = /size: +40 .*sample: +tcp 10.1.0.2 -> 10.2.0.9 port 443.*table inet filter/s;
    t.match(await run('drift'), outcome === 'failed' ? { code: 0 } : { code: 7, stdout });
    t.match((await json('history web')).periods, [{ cause: outcome, from: since, until: null }]);
    t.match(
      (await agent.api.app.inject('/metrics')).body,
      new RegExp(`outcome_total\\{.*name="web",side="entry",outcome="${outcome}"\\} 40`),
    );

    wait(12);
    t.match(await says('status'), /1 route, encrypted/);
    const drift = outcome === 'failed' ? { length: 0 } : [{ ...measure, since, until }];
    t.match(await json('drift'), { drift: false, traffic: { length: 0 }, ended_traffic: drift });
    t.match((await json(`drift --at ${middle}`)).traffic, drift);
    t.match((await json(`status --at ${middle}`)).conditions, [{ code: `traffic-${outcome}`, since, until }]);
    t.notMatch(await says(`status --at ${now()}`), /service web/);
    t.notMatch(await says(`which 10.2.0.9 --at ${middle}`), /carried and encrypted/);
    t.match(await says(`which 10.2.0.9 --at ${now()}`), /carried and encrypted/);
    t.match((await json('history 10.2.0.0/24')).periods, [{ counted: measure, from: since, until }]);
    const report = await says('audit export --annotate');
    t.match(report, /40 \w+ at the entry.*4.0 s, until.*"traffic\.(direct|failed)"/);
    t.match(report, /lacks the periods of traffic that london recorded.*"report.lacking"/);
  });

for (const outcome of ['lingering', 'far_side'] as const)
  t.test(`${outcome} is no alarm, but the service is not plainly encrypted`, async (t) => {
    const { run, says, json, count, wait } = await createScene(t);
    const { middle } = count(outcome);
    t.match(await says('status'), /1 route, [\w ]+NOT encrypted since/);
    t.notMatch(await says('status'), /(warning|critical): .*service web/);
    t.equal((await run('drift')).code, 0);
    wait(12);
    t.match((await json('history web')).periods, [
      { cause: outcome, traffic: 'direct', counted: { count: 40 } },
    ]);
    t.match(await says(`which 10.2.0.9 --at ${middle}`), /Then: partly bypassed and NOT encrypted/);
    await run('services update web --on-failure reject');
    count(outcome);
    t.equal(/warning: on sydney since .*: service web/.test(await says('status')), outcome === 'far_side');
  });

t.test('a minute has the problems that lay inside it, each once', async (t) => {
  const { run, says, json, count, wait } = await createScene(t);
  const { since = '' } = count('dropped');
  wait(70);
  const minute = since.slice(0, 16);
  t.equal((await says(`status --at ${minute}`)).match(/service web.*40 packets/g)?.length, 1);
  t.match((await json(`status --at ${minute}`)).incidents, [{ cause: 'dropped', from: since }]);
  t.match(await says(`history web --at ${minute}`), /Problems: +on sydney: service web: traffic is dropped/);
  t.notMatch(
    await says(`history web --at ${minute}`),
    /by system on sydney/,
    'no event repeats the incident',
  );
  t.match((await run(`which 10.2.0.9 --at ${minute}`)).stderr, /earlier in that period.*dropped packets/);
  t.notMatch(await says(`status --at ${minute}:59`), /service web/);
});

t.test('every command names the fate of a service without an exit', async (t) => {
  const { run, says, json, now, wait } = await createScene(t);
  await run('peers delete london --yes');
  for (const [on_failure, traffic, fate] of [
    ['direct', 'direct', 'bypassed and NOT encrypted'],
    ['reject', 'refused', 'rejected'],
  ]) {
    await run(`services update web --on-failure ${on_failure}`);
    wait(40);
    const due = {
      traffic,
      cause: 'exit_removed',
      status: traffic,
      text: `${fate}: no exit is a member (london)`,
    };
    t.hasStrict((await json('services list'))[0].verdict, due);
    for (const line of ['services get web', 'which 10.2.0.9', `which 10.2.0.9 --at ${now()}`])
      t.hasStrict((await json(line)).verdict, due, line);
    for (const line of ['status', `status --at ${now()}`])
      t.match(
        await says(`${line} --details`),
        new RegExp(`critical: london is no longer a member.*(\\n {4}.*)+${due.text.slice(0, -9)}`),
        line,
      );
  }
});

t.test('a crash ends the conditions of its run, and an older agent recorded none', async (t) => {
  const { agent, says, json, record, now, count } = await createScene(t);
  const { middle } = count('dropped');
  const last_alive_at = now();
  agent.clock.advance(60_000);
  const entity = agent.log.origin;
  record([
    { type: 'agent.started', entity, data: { version: '1.6.0', node: 'v22', kernel: '6.1' } },
    { type: 'agent.crashed', entity, data: { last_alive_at } },
  ]);
  t.match((await json(`status --at ${middle}`)).conditions, [
    { code: 'traffic-dropped', until: last_alive_at },
  ]);
  t.match(
    await says(`status --at ${new Date(Date.parse(last_alive_at) + 9_000).toISOString()}`),
    /sydney was down from .*: agent crashed/,
  );
  t.match(await says(`status --at ${now()}`), /unknown: agent 1.6.0 did not record/);
});

t.test('the probe for exits follows the verdict, and a time in the future is unknown', async (t) => {
  const { run, json } = await createScene(t);
  t.match(await run('health --exits'), { code: 0, stdout: /exits: +ok/ });
  t.match((await json('which 10.2.0.9 --at 2099-01-01')).verdict, { traffic: 'unknown' });
  await run('peers delete london --yes');
  t.match(await run('health --exits'), {
    code: 1,
    stdout: /exits: +failed \(1 service bypassed and NOT encrypted: no exit is a member\)/,
  });
});

t.test('a wrong route is a period of the network', async (t) => {
  const { run, json, now, wait } = await createScene(t);
  await run('routes update 1 --service web --dest-cidr 10.3.0.0/16');
  wait(19);
  const middle = now();
  wait(19);
  await run('routes update 1 --service web --dest-cidr 10.2.0.0/16');
  const gap = {
    length: 1,
    0: { cause: 'no_route', traffic: 'direct', detail: /^any -> 10.2.0.\d+\/\d+, after a route was changed/ },
  };
  wait(5);
  const { periods } = await json('history 10.2.0.0/16');
  t.match(periods, gap);
  t.equal(Math.round((Date.parse(periods[0].until) - Date.parse(periods[0].from)) / 1_000), 38);
  t.match((await json(`history 10.2.0.9 --at ${middle}`)).periods, gap);
  t.same((await json(`history 10.2.0.9 --at ${now()}`)).periods, []);
});
