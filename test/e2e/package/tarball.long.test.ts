/** The tarball, with this clone's Node and binaries in place of the release's, unpacked outside the clone. */
import { spawnSync } from 'node:child_process';
import {
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { packTarball, releaseName } from '../../../ops/package/archives.ts';
import { filesOf, ROOT, run } from '../../../ops/package/steps.ts';
import { assembleTree } from '../../../ops/package/tree.ts';
import { clusterThatCarries } from './main-job.ts';
import { SQLITE_BINARY } from './releases.ts';

/** An add-on that registers itself with the ABI number 108 (node.h, struct node_module). */
const FOR_NODE_18 = `
  struct { int version, flags; void *rest[7]; } module = { 108 };
  void node_module_register(void *);
  __attribute__((constructor)) static void load(void) { node_module_register(&module); }`;

const directory = mkdtempSync(join(tmpdir(), 'arctic-tarball-'));
t.teardown(() => rmSync(directory, { recursive: true }));
// A script stands for Node: a copy takes seconds to compress, and not every build of Node can be moved.
const node = join(directory, 'node');
writeFileSync(node, `#!/bin/sh\nexec '${process.execPath}' "$@"\n`);
const tree = assembleTree(join(directory, 'tree'), {
  architecture: 'x64',
  runtime: [node],
  components: [],
  sqlite: join(ROOT, SQLITE_BINARY, '..'),
  addons: join(ROOT, 'src/native/build/Release'),
});
run(['tar', '-C', directory, '-xzf', packTarball(tree, directory, 'fast')]);
const root = join(directory, releaseName(tree));
const arctic = join(root, 'bin/arctic');

t.test('it holds no sources or tools, and lists its components', async (t) => {
  t.same(
    filesOf(root).filter((file) => /\.(ts|map|cc?|o)$|^(test|ops\/lab)\//.test(file)),
    [],
  );
  const { components } = JSON.parse(readFileSync(join(root, 'sbom.cdx.json'), 'utf8'));
  const listed = (name: string) => components.some((one: { name: string }) => one.name === name);
  t.same(['fastify', 'sqlite', 'tap', 'esbuild'].map(listed), [true, true, false, false]);
  t.match(run([arctic, 'version']), /^commit \S+ of [\d-]{10}, build [0-9a-f]{12}$/m);
});

t.test('it carries traffic, and explains itself when it is broken', async (t) => {
  const { lab, member } = await clusterThatCarries(t, [arctic]);
  const { agent, token } = member(0);
  const env = {
    PATH: process.env['PATH'],
    HOME: directory,
    DATA_DIR: agent.dataDir,
    CONFIG_DIR: agent.configDir,
    ARCTIC_TOKEN: token,
  };
  /** Runs a command while a file is missing, or replaced by `content`. */
  const without = async (file: string, argv: readonly string[], content?: Buffer) => {
    const path = join(root, file);
    renameSync(path, `${path}.aside`);
    if (content !== undefined) writeFileSync(path, content);
    const { code, stdout, stderr } = await lab.exec('entry', [arctic, ...argv], { env, check: false });
    renameSync(`${path}.aside`, path);
    return `${code} ${stdout}${stderr}`.replaceAll(/\s+/g, ' ');
  };
  const missing = /^3 Error: this installation of Arctic is broken: .* is missing\. .* again\. $/;
  for (const argv of [['agent'], ['log', 'verify'], ['backup', join(directory, 'backup')]])
    t.match(await without(SQLITE_BINARY, argv), missing, argv.join(' '));
  for (const file of ['dist/cli/program.cjs', 'runtime/node', 'src/native/build/Release/arctic_native.node'])
    t.match(await without(file, ['agent']), missing, file);
  t.match(
    await without(SQLITE_BINARY, ['doctor'], Buffer.alloc(9)),
    /^1 .*better_sqlite3\.node is truncated/,
  );
  const foreign = join(directory, 'foreign.node');
  run(['gcc', '-shared', '-fPIC', '-xc', '-o', foreign, '-'], { input: FOR_NODE_18 });
  truncateSync(foreign, statSync(join(root, SQLITE_BINARY)).size);
  t.match(
    await without(SQLITE_BINARY, ['doctor'], readFileSync(foreign)),
    /^1 .*was built for a different Node\.js/,
  );
  t.match(
    await without('node_modules', ['peers', 'list', '--url', agent.url]),
    /^0 .*exit/,
    'the command line needs no SQLite',
  );
});

t.test('a Node that is too old is named', async (t) => {
  const old = "data:text/javascript,Object.defineProperty(process.versions,'node',{value:'20.9.0'})";
  const result = spawnSync(process.execPath, ['--import', old, join(root, 'dist/cli/main.js')], {
    encoding: 'utf8',
  });
  t.match(result, { status: 3, stderr: /^Error: Arctic needs Node\.js 26 or newer, but [^\n]*\n$/ });
});
