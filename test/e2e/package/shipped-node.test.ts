/** The main job on the Node that the package ships, which is newer than the one that runs the tests. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { hostBinaries, NODE_VERSION } from '../../../ops/package/binaries.ts';
import { writeCodeCache } from '../../../ops/package/code-cache.ts';
import { ROOT, run, sha256 } from '../../../ops/package/steps.ts';
import { assembleTree } from '../../../ops/package/tree.ts';
import { unprotected } from '../../unit/setup/protections.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { manyRoutes } from '../scenes/large-write.ts';
import { clusterThatCarries } from './main-job.ts';

const directory = mkdtempSync(join(tmpdir(), 'arctic-shipped-'));
t.teardown(() => rmSync(directory, { recursive: true }));

function usesCodeCache(tree: string): boolean {
  const script = `import('./ops/setup/code-cache.mjs').then(({ loadBundle }) => console.log(loadBundle(process.argv[1]).isCached))`;
  const argv = [join(tree, 'runtime/node'), '--eval', script, join(tree, 'dist/cli/program.cjs')];
  return run(argv, { cwd: ROOT, env: { LD_LIBRARY_PATH: join(tree, 'runtime') } }) === 'true\n';
}

t.test('two agents carry traffic and replicate a large write', { timeout: 600_000 }, async (t) => {
  const { architecture } = assembleTree(directory, hostBinaries());
  t.strictSame(unprotected(directory), [], 'the binaries are hardened');
  t.ok(usesCodeCache(directory), "the package's Node accepts the code cache");
  const cache = () => sha256(readFileSync(join(directory, `dist/cli/program.cjs.v${NODE_VERSION}.cache`)));
  const first = cache();
  writeCodeCache(directory, architecture);
  t.equal(cache(), first, 'the code cache is reproducible');
  const said = JSON.parse(run([join(directory, 'bin/arctic'), 'version', '--json']));
  const { components } = JSON.parse(readFileSync(join(directory, 'sbom.cdx.json'), 'utf8'));
  for (const name of ['node', 'openssl', 'sqlite'])
    t.ok(
      components.some(
        ({ purl }: { purl: string }) => purl === `pkg:generic/${name}@${said[name].replace(/^v|\+.*/, '')}`,
      ),
      `the SBOM names ${name} ${said[name]}`,
    );
  const { member } = await clusterThatCarries(t, [join(directory, 'bin/arctic')]);
  t.equal(run([`/proc/${member(0).agent.process.pid}/exe`, '--version']), `v${NODE_VERSION}\n`);

  const [entry, exit] = [callerOf(member(0)), callerOf(member(1))];
  const path = `/v1/services/${JSON.parse(await entry('GET', '/v1/services')).services[0].id}`;
  await entry('POST', `${path}/routes`, { routes: manyRoutes(1_500, 1) });
  const hasAll = async () => JSON.parse(await exit('GET', path)).route_count === 1_501;
  await t.resolves(eventually('the exit has every route', hasAll, 60_000));
});
