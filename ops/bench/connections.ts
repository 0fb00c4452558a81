/**
 * Holds idle connections between two branches through one hub, with no setting. It gives the hub's memory, and the rate of a
 * download beside them.
 *
 *   node --import=tsx ops/bench/connections.ts [--connections=50000] [--forward-rules=apply|skip]
 *
 * Run it as root after `npm run build`.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { type Company, hostIn, type Office } from '../../test/e2e/routed/offices.ts';
import { connectOffices, startPrograms } from '../../test/e2e/routed/router.ts';
import { buildOffices, namespaceOf } from '../../test/e2e/routed/wiring.ts';
import { applied } from '../../test/e2e/scenes/barrier.ts';
import { callerOf, eventually, type Member } from '../../test/e2e/scenes/cluster.ts';
import { compileTool } from '../lab/build-tools.ts';
import { namespacePath } from '../lab/namespaces.ts';
import { execIn, spawnIn } from '../lab/process.ts';
import { describeMachine } from './machine.ts';
import { median } from './statistics.ts';

const { values: options } = parseArgs({
  options: {
    connections: { type: 'string', default: '50000' },
    'forward-rules': { type: 'string', default: 'apply' },
  },
});
/** A pair of programs holds this many, so that each has enough descriptors and ports. */
const OF_ONE_PORT = 10_000;
const BATCH = 250;

const offices = ['hq', 'paris', 'rome'].map(
  (name, at): Office => ({
    ...{ name, number: 1 + 2 * at, segments: ['lan'] },
    ...{ isBesideRouter: false, hasFirewall: false, masqueradesUplink: true },
  }),
) as [Office, Office, Office];
const company: Company = { offices, families: [4], late: offices[0], changes: [], streams: [] };
const [client, server] = [hostIn(offices[1], 'lan'), hostIn(offices[2], 'lan')];
const ends: (() => unknown)[] = [];
const scope = { teardown: (end: () => unknown): void => void ends.push(end) };

function costOf({ agent }: Member): string {
  const status = readFileSync(`/proc/${agent.process.pid}/status`, 'utf8');
  const megabytes = Math.round(Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]) / 1024);
  return `${megabytes} MB, ${readdirSync(`/proc/${agent.process.pid}/fd`).length} descriptors`;
}

try {
  const tool = await compileTool('loadtool');
  const lab = await buildOffices(scope, company, 'none');
  const members = await connectOffices(lab, company);
  const hub = members[0] as Member;
  for (const { identity } of members)
    await callerOf(hub)('PUT', `/v1/peers/${identity.peer_id}`, { forward_rules: options['forward-rules'] });
  await applied(members);

  const [near, far] = [namespaceOf(lab, client.name), namespaceOf(lab, server.name)];
  const serving = spawnIn(far, [tool, 'serve', '80'], `${lab.directory}/loadtool.log`);
  scope.teardown(() => serving.stop());
  const download = async (): Promise<number> =>
    JSON.parse((await execIn(near, [tool, 'down', server.address(4), '80', '1', '2'], {})).stdout).mbit;
  async function report(when: string): Promise<void> {
    const rates = [await download(), await download(), await download()];
    console.log(`| ${when} | ${costOf(hub)} | ${median(rates).toFixed(0)} |`);
  }
  await eventually('the server answers', () =>
    execIn(near, [tool, 'get', server.address(4), '80', '1', '1'], {}),
  );
  console.log(
    `${describeMachine()}\n\n| idle connections | the hub's agent | a new download, Mbit/s |\n|---|---|---|`,
  );
  await report('0');

  const clients = [];
  let failed = 0;
  const begun = performance.now();
  for (let count = 0; count < Number(options.connections); count += BATCH) {
    const port = 7_000 + Math.floor(count / OF_ONE_PORT);
    if (count % OF_ONE_PORT === 0) {
      await startPrograms(scope)('serve', [[namespacePath(far), server.address(4), port]]);
      clients.push(startPrograms(scope));
    }
    const flows = Array(BATCH).fill([namespacePath(near), 'tcp', server.address(4), port]);
    const seen: string[] = await clients.at(-1)?.('hold', flows, 30);
    failed += seen.filter((one) => one !== client.address(4)).length;
    if (count + BATCH === 3_000) await report('3,000');
  }
  const seconds = (performance.now() - begun) / 1_000;
  await report(Number(options.connections).toLocaleString('en'));
  let alive = 0;
  for (const tell of clients) alive += await tell('echo', 1, 60);
  console.log(
    `\n${failed} connections failed, and ${alive} answered at the end. Opening them took ${seconds.toFixed(0)} s.`,
  );
} finally {
  for (const end of ends.reverse()) await end();
}
