/** kill -9 after the n-th acknowledgement in a stream of writes: every acknowledged write is there, and the digest is the same. */

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import {
  bootstrap,
  callerOf,
  createCluster,
  createIssuer,
  eventually,
  obtainToken,
} from '../scenes/cluster.ts';
import { manyRoutes, writeThreadOf } from '../scenes/large-write.ts';

/** Each costs a start of the agent. */
const KILLS = Number(process.env['ARCTIC_KILLS'] ?? (process.env['ARCTIC_LONG'] === '1' ? 200 : 8));

const timeout = Math.max(600_000, KILLS * 15_000);

t.test(`${KILLS} times kill -9 during writes loses nothing acknowledged`, { timeout }, async (t) => {
  const lab = await createLab();
  t.teardown(() => lab.destroy());
  const issuer = createIssuer(join(lab.directory, 'issuer'));
  issuer.trustOn(join(lab.host('entry').directory, 'config'));
  let agent = await lab.startAgent('entry');
  const { identity, token: first } = await bootstrap(
    agent,
    issuer.issue({ maxServices: 1_000_000 }),
    'entry',
  );
  let token = first;
  const acknowledged = new Set<string>();

  for (let round = 0; round < KILLS; round += 1) {
    // Three other writes are under way at the kill, each at another stage.
    const last = acknowledged.size + 1 + ((round * 7) % 23);
    const writers = Array.from({ length: 4 }, async () => {
      while (acknowledged.size < last) {
        try {
          const answer = await agent.request('POST', '/v1/credentials', {
            token,
            body: { scopes: ['services.read'] },
          });
          if (answer.status === 201) acknowledged.add(answer.json<{ client_id: string }>().client_id);
          if (answer.status !== 201 || acknowledged.size === last) agent.kill();
        } catch {
          // The connection died with the agent: not acknowledged.
          return;
        }
      }
    });
    await Promise.all(writers);
    t.ok(acknowledged.size >= last, `round ${round}: the agent ran until it was killed`);
    await agent.process.ended;
    agent = await lab.startAgent('entry');
    token = await obtainToken(agent, identity.client_id, identity.client_secret);
  }

  const seen = new Set<string>();
  let cursor = '';
  do {
    const page = await agent.request('GET', `/v1/credentials?limit=500${cursor}`, { token });
    const body = page.json<{ credentials: { client_id: string }[]; next_cursor?: string | null }>();
    for (const one of body.credentials) seen.add(one.client_id);
    cursor = body.next_cursor ? `&cursor=${encodeURIComponent(body.next_cursor)}` : '';
  } while (cursor !== '');
  const lost = [...acknowledged].filter((id) => !seen.has(id));
  t.comment(`${KILLS} kills, ${acknowledged.size} acknowledged writes`);
  t.ok(acknowledged.size > KILLS, 'the stream of writes ran');
  t.same(lost, [], 'no acknowledged write is lost');

  const digest = async (): Promise<string> => {
    const status = await agent.request('GET', '/v1/cluster/status', { token });
    return status.json<{ projection_digest: string }>().projection_digest;
  };
  const before = await digest();
  t.match(before, /^[0-9a-f]{64}$/);
  agent.kill();
  await agent.process.ended;
  agent = await lab.startAgent('entry');
  token = await obtainToken(agent, identity.client_id, identity.client_secret);
  t.equal(await eventually('digest', digest), before, 'the same digest after one more kill');
});

t.test('a signal during a large write leaves all of it or none', { timeout: 600_000 }, async (t) => {
  const size = 2_000;
  const { lab, member } = await createCluster();
  t.teardown(() => lab.destroy());
  const { token } = member(0);
  let { agent } = member(0);
  const call = async (method: string, path: string, body?: object) =>
    JSON.parse(await callerOf({ ...member(0), agent })(method, path, body));
  const { id } = await call('POST', '/v1/services', { target_peer_id: member(1).identity.peer_id });
  await member(1).agent.stop();
  const writes = async () => (await call('GET', `/v1/services/${id}?routes=false`)).route_count / size;
  const add = (round: number) =>
    agent.request('POST', `/v1/services/${id}/routes`, {
      token,
      headers: { 'idempotency-key': `round-${round}` },
      body: { routes: manyRoutes(size, round) },
    });

  for (let round = 0; round < Math.min(KILLS / 4, 10); round += 1) {
    const signal = round % 2 === 0 ? 'SIGTERM' : 'SIGKILL';
    const answer = add(round).catch(() => undefined);
    await writeThreadOf(agent);
    // Later rounds hit later stages of the write.
    await sleep(3 * round ** 2);
    agent.kill(signal);
    t.match(await agent.process.ended, signal === 'SIGTERM' ? { code: 0 } : { signal });
    t.notMatch(agent.process.output(), /level=error/);
    const isDue = (await answer)?.status === 201 || signal === 'SIGTERM';
    agent = await lab.startAgent('entry');
    const stored = (await writes()) - round;
    t.ok(stored === 1 || (stored === 0 && !isDue), `${signal}: ${stored} of the write is stored`);
    t.equal((await add(round)).status, 201);
    t.equal(await writes(), round + 1, 'the repeated request takes effect once');
  }
  t.match(await call('GET', '/v1/replay/verify'), { matches: true });
});
