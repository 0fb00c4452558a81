/** The start and the stop of a hub with many branches, which are switched off. */
import t from 'tap';
import { openHub } from '../../../ops/bench/sites/hub.ts';
import { eventually } from '../scenes/cluster.ts';

const BRANCHES = 40;

t.test('a large hub applies its rules before its handshakes', { timeout: 300_000 }, async (t) => {
  const { lab, agent, grow } = await openHub(['branch'], { standby: false, profile: undefined });
  t.teardown(() => lab.destroy());
  const tunnels = async () => (await lab.exec('hq', ['ip', '-br', 'link'])).stdout.match(/^arctun/gm) ?? [];
  await grow(BRANCHES, 'start');
  const output = () => agent().process.output();
  await eventually('the agent runs', async () => output().includes('the agent is running'));
  const [before] = output().split('the agent is running');
  t.same(
    new Set(before.match(/(?<=reconciler=)\w+(?= msg=applied)/g)),
    new Set(['network', 'firewall', 'tproxy', 'iptun']),
  );
  t.equal((await tunnels()).length, BRANCHES);
  await agent().stop();
  t.match(output(), 'msg=stopped');
  t.same(await tunnels(), []);
});
