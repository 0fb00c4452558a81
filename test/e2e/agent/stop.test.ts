import { readFileSync } from 'node:fs';
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { createCluster, eventually } from '../scenes/cluster.ts';

/** Before the agent gives up on stopping in order (20 s), and systemd on the agent (30 s). */
const IN_ORDER_MS = 15_000;

t.test('an agent that waits for a hung peer stops in order', { timeout: 120_000 }, async (t) => {
  const { lab, member } = await createCluster({ env: { HEARTBEAT_SECONDS: '1' } });
  t.teardown(() => lab.destroy());
  const [entry, exit] = [member(0), member(1)];
  exit.agent.kill('SIGSTOP');
  t.teardown(() => exit.agent.kill('SIGCONT'));
  const forwarded = entry.agent
    .request('GET', '/v1/services', {
      token: entry.token,
      headers: { 'x-arctic-peer': exit.identity.peer_id },
      timeout: 60_000,
    })
    .then(({ status }) => status)
    .catch(() => 'the connection was closed');
  // The request has arrived when one sent after it is answered.
  await entry.agent.request('GET', '/livez');
  const since = Date.now();
  const ended = await entry.agent.process.stop(30_000);
  t.match(ended, { code: 0 });
  t.ok(Date.now() - since < IN_ORDER_MS, `${Date.now() - since} ms`);
  t.match(entry.agent.process.output(), /\bstopped\b/);
  t.notMatch(entry.agent.process.output(), /could not shut down cleanly/);
  await forwarded;
});

t.test('an agent that is stopped while it starts ends in order', { timeout: 120_000 }, async (t) => {
  const lab = await createLab();
  t.teardown(() => lab.destroy());
  const { process } = await lab.startAgent('entry', { wait: false });
  const title = () => readFileSync(`/proc/${process.pid}/comm`, 'utf8');
  await eventually('the agent begins to start', async () => title() === 'arctic\n', 60_000);
  t.match(await process.stop(30_000), { code: 0 });
  t.match(process.output(), /\bstopped\b/);
});
