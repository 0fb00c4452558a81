/** The lock of one run of `arctic compose`, over the real HTTP API. */
import { join } from 'node:path';
import t from 'tap';
import { takeLease } from '../../../cli/compose/lease.ts';
import { Failure } from '../../../cli/failure.ts';
import { createHarness } from '../api/harness.ts';
import { createHome } from '../cli/run-cli.ts';

t.test('a run whose renewal was never answered still gives its lock back', async (t) => {
  const agent = createHarness(t);
  const home = createHome();
  t.teardown(() => home.remove());
  const token = await agent.admin();
  let answered = true;
  const call = async (
    method: 'GET' | 'POST' | 'PUT' | 'DELETE',
    path: string,
    options: { readonly body?: unknown; readonly headers?: Readonly<Record<string, string>> } = {},
  ) => {
    const { status, body } = await agent.send(method, path, { token, ...options });
    if (!answered) throw new Failure(4, 'the connection was reset');
    return { status, body };
  };
  const bodyOf =
    (method: 'GET' | 'POST' | 'DELETE') =>
    async (...how: [string, Parameters<typeof call>[2]?]) =>
      (await call(method, ...how)).body;
  const lease = await takeLease(
    { runId: 'cor_1', purpose: 'compose apply', members: [] },
    {
      client: { get: bodyOf('GET'), post: bodyOf('POST'), delete: bodyOf('DELETE'), call },
      clock: agent.clock,
      configPath: join(home.directory, 'config.yaml'),
      note: () => {},
    },
  );
  answered = false;
  await t.rejects(lease.renew(), /the connection was reset/);
  answered = true;
  t.match((await call('GET', '/v1/cluster/lock')).body, { locked: true, lock: { fence: 2 } });
  t.equal(lease.fence(), 1, 'the number it knows is an old one');
  await lease.release();
  t.match((await call('GET', '/v1/cluster/lock')).body, { locked: false });
});
