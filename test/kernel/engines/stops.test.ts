/** An agent cannot tell its stop from a restart. Its peer must: a stop resets both ends soon, and a restart resets nothing. */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { seeds } from '../../seeds.ts';
import { until } from '../../unit/engines/tproxy/stream-ends.ts';
import { createRandom } from './compliance.ts';
import { type Lab, SERVER, startLab } from './lab.ts';
import { whenWarm } from './quiet.ts';

/** These include a connection older than its session, one over KCP, and a long gap at either end. */
const SEEDS = seeds('1-3,7,15,28,36,56');

function sceneOf(seed: number) {
  const random = createRandom(seed * 7_919);
  const oneOf = <T>(...choices: T[]) => choices[random(choices.length)] as T;
  const saysFarewell = oneOf(true, true, false);
  return {
    side: oneOf('exit' as const, 'exit' as const, 'entry' as const),
    transport: oneOf('tcp' as const, 'kcp' as const),
    layout: oneOf('one line', 'two lines', 'the exit calls back'),
    renewsKeys: oneOf(true, false),
    isBusy: oneOf(true, false),
    restMs: oneOf(0, 300, 2_000),
    saysFarewell,
    drainMs: oneOf(0, 1_500),
    // Without a farewell, a sign counts only within 10 s of the peer's last word.
    gapMs: oneOf(0, 0, 1_500, saysFarewell ? 12_000 : 0),
  };
}

/** Both ends of a connection on which the server echoes. */
async function connect(lab: Lab): Promise<readonly [Socket, Socket]> {
  const listener = await lab.serve(4, 5_000, (socket) => socket.on('data', (bytes) => socket.write(bytes)));
  const client = lab.dial(SERVER.v4, 5_000);
  client.write('hello');
  const [[server]] = await Promise.all([once(listener, 'connection'), once(client, 'data')]);
  return [client, server];
}

async function run(t: Test, scene: ReturnType<typeof sceneOf>): Promise<void> {
  const { side, transport, layout } = scene;
  const lab = await startLab(transport, layout === 'the exit calls back', layout === 'two lines');
  t.teardown(() => lab.stop());
  await whenWarm(lab);
  if (transport === 'kcp')
    await until(async () => (await lab.entry.stats()).kcp['exit']?.state === 'up', 'KCP');
  const [client, server] = await connect(lab);
  const ends: string[] = [];
  for (const socket of [client, server])
    socket
      .on('end', () => ends.push('a normal close'))
      .on('error', ({ code }: NodeJS.ErrnoException) =>
        ends.push(code === 'EPIPE' ? 'ECONNRESET' : `${code}`),
      );
  let heard = '';
  client.on('data', (bytes) => (heard += bytes));
  const talk = setInterval(() => scene.isBusy && client.writable && client.write('.'), 30);
  t.teardown(() => clearInterval(talk));

  async function leave(inGap: () => Promise<unknown>): Promise<void> {
    if (scene.renewsKeys) {
      const earlier = lab.sessionId();
      await lab.agree();
      for (const one of ['entry', 'exit'] as const) await lab.retire(one, earlier, 'renewed');
    }
    await whenWarm(lab);
    await sleep(scene.restMs);
    if (scene.saysFarewell) await lab.farewell(side);
    await sleep(scene.drainMs);
    await lab.handOver(side, () => sleep(scene.gapMs).then(inGap));
  }

  await leave(async () => {});
  client.write('again');
  await until(() => heard.includes('again') || ends.length > 0, 'an echo', 30);
  if (!t.same(ends, [], 'a restart ends nothing')) return;

  await leave(async () => {
    await lab[side].call({ verb: 'drop' });
    await until(() => ends.length === 2, 'both ends', 20).catch(() => {});
    t.same(ends, ['ECONNRESET', 'ECONNRESET'], 'a stop resets both ends');
  });
}

// The scenes mostly wait, each in namespaces of its own.
t.jobs = 4;
t.setTimeout(3_600_000);
for (const seed of SEEDS)
  t.test(`seed ${seed}: ${JSON.stringify(sceneOf(seed))}`, { timeout: 180_000 }, (t) =>
    run(t, sceneOf(seed)),
  );
