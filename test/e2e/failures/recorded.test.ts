/** Connections that fail behind the entry are reported and recorded. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { eventually } from '../scenes/cluster.ts';
import { CARRIED, createScene } from './scene.ts';

const { lab, member, ask, gives, arctic, json, get, failures, agentOf, now, hold } = await createScene(t);
const sampleOf = (port: number) => ({ protocol: 'tcp', source: '10.91.1.2', destination: '10.91.3.2', port });
const counted = async () =>
  (await get(0, '/v1/services')).services.flatMap(({ verdict }) => verdict.faults).find((one) => one.counted)
    ?.counted;

t.test(
  'an exit without its route is a fault at both ends and no drift, and stays in the history',
  { timeout: 120_000 },
  async (t) => {
    await lab.exec('exit', ['ip', 'route', 'add', 'unreachable', '10.91.3.2/32']);
    const begun = now();
    const fates: string[] = [];
    const tryOnce = async () => {
      fates.push(await ask('tcp'));
      await sleep(300);
    };
    await tryOnce();
    const middle = now();
    await eventually(
      'both ends record it',
      async () => {
        await tryOnce();
        return (await failures(0)).length > 0 && (await failures(1)).length > 0;
      },
      60_000,
    );
    t.match(fates.join(' '), /^(E[A-Z]+ ?)+$/, 'the client saw every connection fail');
    const drift = await arctic('drift', '--json');
    t.same([drift.code, JSON.parse(drift.stdout).traffic], [0, []]);
    t.match(await counted(), { outcome: 'failed', sample: sampleOf(7000) });
    await lab.exec('exit', ['ip', 'route', 'del', 'unreachable', '10.91.3.2/32']);
    await gives(CARRIED, 'tcp');
    const isOver = async (side: number) => (await failures(side))[0].until !== null;
    await eventually(
      'it ends',
      async () => (await sleep(300, true)) && (await isOver(0)) && (await isOver(1)),
      60_000,
    );

    const { periods } = await json('history', 'web', '--since', begun);
    for (const side of ['entry', 'exit'])
      t.match(
        periods.find(({ entry }: { entry: string }) => entry === side),
        { traffic: 'failed', counted: { side, count: fates.length } },
      );
    t.match(await json('which', '10.91.3.2', '--at', middle), { verdict: { traffic: 'failed' } });
    const { complete, story } = await json('status', '--all', '--at', middle);
    const reporters = story.incidents
      .flatMap(({ consequences }) => consequences)
      .filter(({ cause }) => cause === 'failed' || cause === 'traffic-failed')
      .map(({ host }) => host);
    t.same([complete, new Set(reporters)], [true, new Set(['entry', 'exit'])]);
    const copy = join(member(0).agent.dataDir, 'arctic.db');
    t.match(
      (await json('status', '--at', middle, '--db', copy)).story.incidents.filter(
        ({ services }) => services.length > 0,
      ),
      [{ severity: 'warning', services: [{ name: 'web' }] }],
    );
  },
);

t.test(
  'a crash of the exit is in the history, with the connections that it reset',
  { timeout: 120_000 },
  async (t) => {
    const client = await hold();
    const since = now();
    agentOf('exit').kill('SIGKILL');
    await agentOf('exit').stop();
    // The count is shown for 10 s, and a slow host needs longer to start an agent.
    await Promise.all([
      lab.startAgent('exit'),
      eventually(
        'the client sees the resets',
        async () => client.output().match(/reset/g)?.length === 5,
        60_000,
      ),
      eventually('the entry counts them', async () => (await counted())?.count === 5, 60_000),
    ]);
    await eventually('and records them', async () => (await failures(0, since)).length > 0, 30_000);
    const history = await eventually(
      'the exit answers',
      async () => {
        const answer = await json('history', 'web', '--since', since);
        return /agent[._]crashed/.test(JSON.stringify(answer)) && answer;
      },
      60_000,
    );
    t.match(
      history.periods.find(({ cause }) => cause === 'failed'),
      { counted: { side: 'entry', sample: sampleOf(7001) } },
    );
  },
);
