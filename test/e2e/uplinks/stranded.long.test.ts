/** Wrong changes of the head office must not cut off a branch behind NAT, also when its agent restarts. */
import t from 'tap';
import { cutLines } from '../../../ops/lab/uplinks.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';

t.test('a branch receives the correction', { timeout: 900_000 }, async (t) => {
  const cluster = await createCluster({
    uplinks: { entry: ['wire', 'wire'] },
    lines: { entry: 'cgnat', 'entry/wan1': 'cgnat' },
  });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const atHq = operator(cluster, 1);
  const peersOfBranch = () => callerOf(member(0))('GET', '/v1/peers');
  async function update(peer: string, flag: string, value: string): Promise<void> {
    t.match(await atHq('peers', 'update', peer, flag, value), { code: 0 });
    const expected =
      flag === '--uplinks' ? `"uplinks":${JSON.stringify(value ? [value] : [])}` : `"address":"${value}"`;
    const arrived = async () =>
      JSON.stringify(
        JSON.parse(await peersOfBranch()).peers.find(({ name }: { name: string }) => name === peer),
      ).includes(expected);
    t.ok(await eventually(`${flag} ${value} arrives`, arrived, 60_000), `${peer} ${flag} ${value}`);
  }

  t.comment("over the host's own routing");
  await cutLines(lab, 'entry/wan1');
  await update('entry', '--uplinks', 'wan1');
  await lab.restartAgent('entry');
  await update('entry', '--uplinks', '');

  t.comment("over a former uplink, while the host's own routing is dead");
  await cutLines(lab);
  await update('entry', '--uplinks', 'wan1');
  await cutLines(lab, 'entry/wan0');
  await update('entry', '--uplinks', 'wan0');
  await lab.restartAgent('entry');
  await update('entry', '--uplinks', 'wan1');
  await eventually(
    'only the declared uplink is routed again',
    async () => !(await lab.exec('entry', ['ip', 'rule'])).stdout.includes('0x41f03ff2'),
    90_000,
  );

  t.comment('at the former address of the head office');
  await update('exit', '--address', `${lab.host('exit').address.ipv4}:8099`);
  await lab.restartAgent('entry');
  await update('exit', '--address', member(1).agent.address);
});
