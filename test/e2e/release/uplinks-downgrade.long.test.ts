/** A killed agent cannot remove the routing of its uplinks, so the older agent has to. */
import t from 'tap';
import { RELEASES_BEFORE_1_7, releaseCommand } from '../../../ops/lab/release.ts';
import { eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { createUplinkCluster, TWO_WIRES } from '../scenes/uplinks.ts';

t.setTimeout(3_600_000);
for (const release of RELEASES_BEFORE_1_7)
  t.test(`${release} removes the rules of a killed agent's uplinks`, { timeout: 900_000 }, async (t) => {
    const program = await releaseCommand(release);
    const cluster = await createUplinkCluster({ uplinks: { entry: TWO_WIRES } });
    const { lab } = cluster;
    t.teardown(() => lab.destroy());
    const rules = async () => (await lab.exec('entry', ['sh', '-c', 'ip rule; ip -6 rule'])).stdout;
    await lab.exec('entry', ['sysctl', '-qw', 'net.ipv4.conf.all.rp_filter=1']);
    await eventually('every kind of rule is there', async () => /^32765:/m.test(await rules()));

    const { agent } = cluster.member(0);
    agent.kill();
    await agent.process.ended;
    await lab.startAgent('entry', { program });
    await eventually('the rules are gone', async () => !/proto 200/.test(await rules()));
    t.match(await operator(cluster, 0)('drift'), { code: 0 });
  });
