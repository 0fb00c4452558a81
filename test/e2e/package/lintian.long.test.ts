import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import t from 'tap';
import { packDeb } from '../../../ops/package/archives.ts';
import { releaseBinaries } from '../../../ops/package/binaries.ts';
import { debianRoot, runInRoot } from '../../../ops/package/debian-root.ts';
import { run } from '../../../ops/package/steps.ts';
import { assembleTree } from '../../../ops/package/tree.ts';

/** Only the package of a test is left uncompressed. */
const OF_TESTS = 'uses-no-compression-for-control-tarball,uses-no-compression-for-data-tarball';

t.test(
  "Debian 12's lintian has no error or warning, and the stripped program runs",
  { timeout: 3_600_000 },
  async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'arctic-lintian-'));
    t.teardown(() => rmSync(directory, { recursive: true }));
    const tree = assembleTree(join(directory, 'tree'), releaseBinaries('x64'));
    const deb = basename(packDeb(tree, directory, 'fast'));
    const lintian = `lintian --allow-root --fail-on none --suppress-tags ${OF_TESTS} /mnt/${deb}`;
    t.equal(runInRoot(debianRoot(12, ['lintian']), lintian, { '/mnt': directory }), '');
    const load = `for (const name of ['native', 'relay']) require('./src/native/build/Release/arctic_' + name + '.node');
    new (require('better-sqlite3'))(':memory:').prepare('SELECT 6 * 7').pluck().get()`;
    const options = { cwd: tree.directory, env: { LD_LIBRARY_PATH: 'runtime' } };
    t.equal(run([join(tree.directory, 'runtime/node'), '-p', load], options), '42\n');
  },
);
