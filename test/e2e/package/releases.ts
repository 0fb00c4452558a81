/** Other releases for upgrade tests: this one under another version, sound or with a fault. */
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import type { Binaries } from '../../../ops/package/binaries.ts';
import { filesOf, ROOT, run } from '../../../ops/package/steps.ts';
import type { Tree } from '../../../ops/package/tree.ts';

export const SQLITE_BINARY = 'node_modules/better-sqlite3/build/Release/better_sqlite3.node';

const edit = (path: string, change: (text: string) => string): void =>
  writeFileSync(path, change(readFileSync(path, 'utf8')));

/** The release passes every check, but its agent runs this instead. */
const agentRuns = (script: string) => (directory: string) =>
  edit(join(directory, 'bin/arctic'), (text) =>
    text.replace('\n', () => `\nif [ "$*" = agent ]; then ${script}; fi\n`),
  );

const VARIANTS = {
  sound: () => {},
  incomplete: (directory: string) => rmSync(join(directory, SQLITE_BINARY)),
  failing: agentRuns('echo "Error: a planted fault" >&2; exit 1'),
  hanging: agentRuns('exec sleep 600'),
};

export function variantOf(tree: Tree, version: string, kind: keyof typeof VARIANTS): Tree {
  const directory = `${tree.directory}-${version}`;
  cpSync(tree.directory, directory, { recursive: true });
  for (const file of filesOf(directory).filter((name) => /^dist\/cli\/.*\.cjs$/.test(name)))
    edit(join(directory, file), (text) =>
      text.replace(`version: "${tree.version}", commit`, `version: "${version}", commit`),
    );
  VARIANTS[kind](directory);
  return { ...tree, directory, version };
}

/** A bare Debian lacks this library of Node's. */
const runtime = (): readonly string[] => [
  process.execPath,
  run(['g++', '-print-file-name=libatomic.so.1']).trim(),
];

/** The Node that runs the tests, with the binaries of this clone. They need no compiling. */
export const cloneBinaries = (): Binaries => ({
  architecture: 'x64',
  runtime: runtime(),
  components: [],
  sqlite: join(ROOT, 'node_modules/better-sqlite3/build/Release'),
  addons: join(ROOT, 'src/native/build/Release'),
});

const PACK = `
  const { packDeb, packTarball } = await import('./ops/package/archives.ts');
  const { assembleTree } = await import('./ops/package/tree.ts');
  const [output, ...runtime] = process.argv.slice(1);
  const tree = assembleTree(output + '/released-' + process.pid, {
    architecture: 'x64', runtime, components: [],
    sqlite: 'node_modules/better-sqlite3/build/Release', addons: 'src/native/build/Release',
  });
  for (const pack of [packDeb, packTarball]) pack(tree, output, 'fast');`;

/** Writes the .deb and the tarball of a release, packed by its own scripts around this host's Node. */
export async function packRelease(version: Release, output: string): Promise<void> {
  const [main = ''] = await releaseCommand(version);
  run([process.execPath, '--import=tsx', '--input-type=module', '-e', PACK, output, ...runtime()], {
    cwd: join(main, '../../..'),
  });
}
