import t from 'tap';
import { threadsOf } from '../../../ops/bench/cpu-quota.ts';
import { compileTool } from '../../../ops/lab/build-tools.ts';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';
import { createMixedCluster } from './mixed-cluster.ts';

for (const role of ['entry', 'exit'] as const)
  for (const release of releasesToTest())
    t.test(
      `${release}: four tunnel threads beside the release as ${role}`,
      { timeout: 1_200_000 },
      async (t) => {
        const { lab, entry, exit, current } = await createMixedCluster(t, release, role, {
          TUNNEL_THREADS: '4',
        });
        const isCarried = await serveSourceEcho(lab);
        await siteOf(lab, entry, exit).route([SERVER_NETWORK.ipv4]);
        t.ok(await isCarried('udp'));
        t.equal(threadsOf(current.agent.process.pid, /^arctic-tun-out/).length, 4);

        const tool = await compileTool('udptool');
        const server = lab.spawn('server', [tool, 'serve', '7700']);
        await eventually('the server starts', async () => server.output().includes('ready'));
        const flood = [tool, 'flood', lab.host('server').address.ipv4, '7700', '1300', '1', '100000', '64'];
        let received = 0;
        const several = async () => {
          received += JSON.parse((await lab.exec('client', flood)).stdout).received;
          return received > 5 * 8_192;
        };
        await eventually('several replay windows of packets arrive', several, 60_000);
        const metrics = await callerOf(exit)('GET', '/metrics');
        for (const reason of ['replayed', 'forged', 'malformed'])
          t.match(
            metrics,
            new RegExp(`^arctic_tunnel_\\w+\\{peer=.*reason="${reason}"\\} 0$`, 'm'),
            `none is ${reason}`,
          );
      },
    );
