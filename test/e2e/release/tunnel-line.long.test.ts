import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { compileTool } from '../../../ops/lab/build-tools.ts';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { releaseCommand, releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';

for (const role of ['entry', 'exit'] as const)
  for (const release of releasesToTest())
    t.test(`${release}: a full line beside the release as ${role}`, { timeout: 1_200_000 }, async (t) => {
      const released = await releaseCommand(release);
      const { lab, member } = await createCluster({
        link: { rateMbit: 10, delayMs: 10, queueMs: 200 },
        programOf: async ({ name }) => (name === role ? released : arcticCommand()),
      });
      t.teardown(() => lab.destroy());
      const isCarried = await serveSourceEcho(lab);
      await siteOf(lab, member(0), member(1)).route([SERVER_NETWORK.ipv4]);
      t.ok(await isCarried('udp'));

      const tool = await compileTool('udptool');
      const server = lab.spawn('server', [tool, 'serve', '7700']);
      await eventually('the server starts', async () => server.output().includes('ready'));
      const flood = [tool, 'flood', lab.host('server').address.ipv4, '7700', '1200', '3', '2000'];
      const { sent, received } = JSON.parse((await lab.exec('client', flood)).stdout);
      t.ok(received > 0 && received < sent, `the line is full: ${received} of ${sent} packets arrive`);
      for (const index of [0, 1]) {
        const metrics = await callerOf(member(index))('GET', '/metrics');
        t.match(metrics, /^arctic_tunnel_dropped_total\{.*reason="malformed"\} 0$/m);
        t.notMatch(metrics, /^arctic_tunnel_dropped_total\{.*reason="(forged|source)"\} [1-9]/m);
      }
    });
