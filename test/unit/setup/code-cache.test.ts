import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  cpSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t, { type Test } from 'tap';
import { ROOT, run } from '../../../ops/package/steps.ts';
import { cacheOf } from '../../../ops/setup/code-cache.mjs';
import { temporaryDirectory } from '../events/given-log.ts';

const LOADER = pathToFileURL(join(ROOT, 'ops/setup/code-cache.mjs')).href;
const MAIN = 'dist/cli/main.js';

/** In a new process, because V8 reuses a script that it has compiled before. */
const load = (bundle: string, flags: readonly string[] = [], first = '') =>
  JSON.parse(
    run([
      process.execPath,
      ...flags,
      '--input-type=module',
      '--eval',
      `${first}; const { exports, isCached } = (await import('${LOADER}')).loadBundle(process.argv[1]);
      console.log(JSON.stringify({ isCached, answer: exports.answer?.(), stack: exports.stack?.() }))`,
      bundle,
    ]),
  );

const sourceOf = (
  answer: string,
): string => `(typeof module === 'object' ? module : {}).exports = function () {
  const answer = () => '${answer}';
  return { answer, warmUp: answer, stack: () => new Error().stack };
};`;

function givenCache(t: Test) {
  const directory = temporaryDirectory(t);
  const bundle = join(directory, 'program.cjs');
  writeFileSync(bundle, sourceOf('Paris'));
  run([process.execPath, join(ROOT, 'ops/setup/make-code-cache.mjs'), bundle]);
  return { directory, bundle, cache: cacheOf(bundle) };
}

t.test('the build has a cache that this Node accepts', async (t) => {
  t.ok(load(join(ROOT, 'dist/cli/program.cjs')).isCached);
});

t.test("the bundle's modules do not use up V8's hidden classes", async (t) => {
  const script = `(await import('${LOADER}')).loadBundle(process.argv[1]);
    const grown = () => Object.assign({ notInTheBundle: 1 }, { second: 2 });
    console.log(%HaveSameMap(grown(), grown()))`;
  const flags = ['--allow-natives-syntax', '--input-type=module', '--eval', script];
  t.equal(run([process.execPath, ...flags, join(ROOT, 'dist/cli/program.cjs')]).trim(), 'true');
});

t.test('a cache runs only if it is intact, fits this Node, and nobody else can write it', async (t) => {
  const { directory, bundle, cache } = givenCache(t);
  const fromSource = { isCached: false, answer: 'Paris' };
  t.has(load(bundle), { isCached: true, answer: 'Paris' });
  t.has(load(bundle, ['--no-lazy']), fromSource, 'other V8 flags');
  const otherBuild = "Object.defineProperty(process.versions, 'v8', { value: 'patched' })";
  t.has(load(bundle, [], otherBuild), fromSource, 'another build of Node');

  const intact = readFileSync(cache);
  const flipped = Buffer.from(intact);
  flipped.write('Q', intact.indexOf('Paris'));
  const damages = {
    'a flipped bit': () => writeFileSync(cache, flipped),
    truncated: () => truncateSync(cache, intact.length - 8),
    empty: () => truncateSync(cache, 0),
    'writable by the group': () => chmodSync(cache, 0o664),
    'writable by all': () => chmodSync(cache, 0o646),
    ...(process.getuid?.() === 0 && { "another user's": () => chownSync(cache, 65_534, 0) }),
    missing: () => rmSync(cache),
  };
  for (const [name, damage] of Object.entries(damages)) {
    rmSync(cache);
    writeFileSync(cache, intact, { mode: 0o644 });
    damage();
    t.has(load(bundle), fromSource, name);
  }
  t.same(readdirSync(directory), ['program.cjs'], 'loading writes no cache');
});

t.test('the cache of another source of the same length does not run', async (t) => {
  const { bundle } = givenCache(t);
  writeFileSync(bundle, sourceOf('Milan'));
  t.has(load(bundle), { isCached: false, answer: 'Milan' });
});

t.test('a stack names the bundle, or with source maps the source', async (t) => {
  t.match(load(givenCache(t).bundle).stack, /program\.cjs:3:/);
  const fault = "data:text/javascript,process.stdout.write=()=>{throw new Error('planted')}";
  const argv = ['--enable-source-maps', '--import', fault, join(ROOT, MAIN), 'completion', 'bash', '--debug'];
  t.match(spawnSync(process.execPath, argv, { encoding: 'utf8' }).stderr, /cli\/program\.ts:\d+/);
});

t.test('an installation without SQLite, add-ons or a cache', async (t) => {
  const root = temporaryDirectory(t);
  cpSync(join(ROOT, 'dist'), join(root, 'dist'), {
    recursive: true,
    filter: (path) => !/\.(map|cache)$/.test(path),
  });
  cpSync(join(ROOT, 'package.json'), join(root, 'package.json'));
  const arctic = (...argv: string[]) =>
    spawnSync(process.execPath, [join(root, MAIN), ...argv], { encoding: 'utf8', env: { HOME: root } });
  t.match(arctic('completion', 'bash'), { status: 0, stderr: /^$/ }, 'runs the command line');

  const bundle = join(root, 'dist/cli/program.cjs');
  truncateSync(bundle, 1_000);
  t.match(arctic('version'), { status: 3, stderr: /is broken: \S+program\.cjs is truncated/ });
  rmSync(bundle);
  t.match(arctic('version'), { status: 3, stderr: /is broken: \S+program\.cjs is missing/ });
  for (const argv of [[], ['--version'], ['help', 'peers'], ['peers', 'add', '-h']])
    t.match(arctic(...argv), { status: 0, stdout: /arctic/ }, `arctic ${argv.join(' ')} loads no command`);
  t.match(arctic('help', 'nothing'), { status: 2, stderr: /unknown command/ });
});
