/** Connections that fail behind the entry are reported and recorded. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { eventually } from '../scenes/cluster.ts';
import { CARRIED, createScene } from './scene.ts';

const { lab, member, ask, gives, arctic, json, get, failures, agentOf, now, hold } = await createScene(t);

t.test(
  'an exit without its route is drift at both ends, and stays in the history',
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
    t.match(await arctic('drift'), {
      code: 7,
      stdout: /connections fail.*10.91.1.2 -> 10.91.3.2 port 7000.*no route/s,
    });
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
    t.match((await arctic('which', '10.91.3.2', '--at', middle)).stdout, /Then: failed/);
    t.match(
      (await arctic('status', '--all', '--at', middle, '--details')).stdout,
      /^2 members at (?=.*\n {4}on entry [^\n]*connections fail)(?=.*\n {4}on exit [^\n]*connections fail)/s,
    );
    t.equal((await arctic('drift')).code, 0);
    const copy = join(member(0).agent.dataDir, 'arctic.db');
    t.match(
      (await arctic('status', '--at', middle, '--db', copy)).stdout,
      /warning: .*; 1 service (is|was) affected\n {4}failing: web/,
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
      eventually(
        'the entry counts them',
        async () => (await get(0, '/v1/drift')).traffic[0]?.count === 5,
        60_000,
      ),
    ]);
    await eventually('and records them', async () => (await failures(0, since)).length > 0, 30_000);
    const history = await eventually(
      'the exit answers',
      async () => {
        const { stdout } = await arctic('history', 'web', '--since', since);
        return /ended uncleanly.* on exit/.test(stdout) && stdout;
      },
      60_000,
    );
    t.match(history, /failed: .* at the entry, such as tcp 10.91.1.2 -> 10.91.3.2 port 7001; reset: /);
  },
);
