import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { openLogReader } from '../../../events/log/log.ts';
import { createLab, type LabAgent } from '../../../ops/lab/lab.ts';
import { createCluster, eventually } from '../scenes/cluster.ts';

/** An agent that gives up on an orderly stop exits with 1, and records no `agent.stopped`. */
async function stopsInOrder(t: Test, { process, dataDir }: LabAgent): Promise<void> {
  t.match(await process.stop(30_000), { code: 0 });
  t.notMatch(process.output(), /level=error.* part=/, 'every part has stopped');
  const log = openLogReader({ path: join(dataDir, 'arctic.db') });
  t.equal(log.read({ types: ['agent.stopped'] }).length, 1);
  log.close();
}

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
  await stopsInOrder(t, entry.agent);
  await forwarded;
});

t.test('an agent that is stopped while it starts ends in order', { timeout: 120_000 }, async (t) => {
  const lab = await createLab();
  t.teardown(() => lab.destroy());
  const agent = await lab.startAgent('entry', { wait: false });
  const title = () => readFileSync(`/proc/${agent.process.pid}/comm`, 'utf8');
  await eventually('the agent begins to start', async () => title() === 'arctic\n', 60_000);
  await stopsInOrder(t, agent);
});

t.test(
  'a segmentation fault ends the agent, so that systemd can restart it',
  { timeout: 120_000 },
  async (t) => {
    const lab = await createLab();
    t.teardown(() => lab.destroy());
    const agent = await lab.startAgent('entry');
    await eventually('the agent handles SIGHUP, as it does once it has started', async () => {
      const [, caught = '0'] =
        /^SigCgt:\s+(\w+)/m.exec(readFileSync(`/proc/${agent.process.pid}/status`, 'utf8')) ?? [];
      return (BigInt(`0x${caught}`) & 1n) === 1n;
    });
    agent.kill('SIGSEGV');
    t.match(await agent.process.ended, { signal: 'SIGSEGV' });
  },
);
