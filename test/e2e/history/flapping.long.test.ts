/** The exit of 50 services goes down again and again. The agents' clock skips the waits between the outages. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { createMovableClock, type MovableClock } from '../../../ops/lab/movable-clock.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { SERVER_ROUTES, serve } from '../scenes/watched-line.ts';

const [CARRIED, DIRECT] = ['10.91.3.1', '10.91.1.2'];
/** The passes of the firewall are damped from the eleventh outage on. */
const [ONSET, COUNTED] = [11, 6];
const LIMIT_MS = 120_000;

t.test(
  'flapping is summarized, traffic fails over each time, and a crash loses no outage',
  { timeout: 1_500_000 },
  async (t) => {
    let shared: Promise<MovableClock> | undefined;
    const clockIn = (directory: string) => (shared ??= createMovableClock(directory));
    const cluster = await createCluster({
      license: { maxServices: 50 },
      envOf: async ({ directory }) => (await clockIn(directory)).env,
    });
    const { lab, member } = cluster;
    t.teardown(() => lab.destroy());
    const { env, pass } = await clockIn(lab.directory);
    const call = callerOf(member(0));
    const get = async (path: string) => JSON.parse(await call('GET', `/v1${path}`));
    let id = '';
    for (let n = 1; n <= 50; n += 1) {
      const service = { name: `s${n}`, target_peer_id: member(1).identity.peer_id, on_failure: 'direct' };
      ({ id } = JSON.parse(await call('POST', '/v1/services', service)));
    }
    await call('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
    const { gives } = await serve(lab);
    await gives(CARRIED, 'tcp');

    const seen: { readonly state: string; readonly now: string; readonly position: number }[] = [];
    async function becomes(state: 'up' | 'down') {
      const isSo = async () => ((await get(`/services/${id}`)).unreachable === null) === (state === 'up');
      await eventually(state, isSo, LIMIT_MS);
      await gives(state === 'up' ? CARRIED : DIRECT, 'tcp');
      seen.push({ state, ...(await get('/timeline/head')) });
    }
    let exit = member(1).agent;
    for (let n = 0; n < ONSET + COUNTED; n += 1) {
      await exit.stop();
      await becomes('down');
      exit = await lab.startAgent('exit', { env });
      await becomes('up');
      // The agent takes the skipped time for a pause, which it dates from its last tick.
      await sleep(2_000);
      pass(50_000);
    }
    // A condition is recorded only if it lasts, so its damping may begin later than that of the outages.
    const conditions: { position: number; data: { code: string; subject: string } }[] = [];
    for (const type of ['condition.began', 'condition.ended'])
      conditions.push(...(await get(`/events?type=${type}&limit=500`)).events);
    const most = Math.max(
      ...[...Map.groupBy(conditions, ({ data }) => data.code + data.subject).values()].map(
        ({ length }) => length,
      ),
    );
    t.ok(most <= 20, `at most ${most} events for one condition`);
    const [from = 0, to = 0] = [seen[2 * ONSET - 1]?.position, seen.at(-1)?.position];
    const { events: pauses } = await get('/events?type=agent.paused&limit=500');
    const others = [...conditions, ...pauses].filter(({ position }) => position > from && position <= to);
    const written = to - from - others.length;
    t.ok(written <= 2.2 * COUNTED, `${written} events for ${COUNTED} outages`);

    async function expectHistory() {
      const { events } = await get('/history?of=s50');
      t.equal(events.filter(({ type }: { type: string }) => type.endsWith('reachable')).length, seen.length);
      for (const { state, now } of seen) {
        const { observations } = await get(`/timeline/observations?at=${now}`);
        t.equal(observations.at(-1).state === 'down', state === 'down', `${state} at ${now}`);
        t.equal((await get(`/drift?at=${now}`)).drift, false);
        t.equal((await get(`/which?address=10.91.3.2&at=${now}`)).past.route.service, 's50');
      }
    }
    await expectHistory();
    member(0).agent.kill();
    await eventually('the end of the entry', async () => !member(0).agent.process.running);
    await lab.startAgent('entry', { env });
    await expectHistory();

    const run = operator(cluster, 0);
    const lastOutage = (await get('/history?of=s50')).events
      .findLast(({ type }: { type: string }) => type === 'service.unreachable')
      .time.slice(11, 19);
    const told = new RegExp(`${lastOutage} target of service s1 unreachable.*and 49 more`);
    const { stdout } = await run('events', 'list', '--entity', 'flapping');
    t.match(stdout, told);
    t.match((await run('events', 'list', '--entity', 's50')).stderr, /the log has only a summary of them/);
    for (const path of ['/v1/audit?format=report', '/v1/timeline/export'])
      t.match(await call('GET', path), told);
  },
);
