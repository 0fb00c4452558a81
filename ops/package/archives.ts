/** Packs a tree as a tarball and as a Debian package. Order, owners, modes and dates are fixed, so the bytes are too. */
import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { completionScript } from '../../cli/help/completion-script.ts';
import { manPage } from '../../cli/help/man-page.ts';
import { PURGE_SCRIPT } from '../../cli/setup/purge.ts';
import { GROUPS } from '../../cli/table.ts';
import { DEBIAN_ROOT } from '../../src/installation.ts';
import { ARCHITECTURES } from './binaries.ts';
import { filesOf, ROOT, run } from './steps.ts';
import { put, type Tree } from './tree.ts';

/** Tests use `fast`. */
export type Compression = 'small' | 'fast';

export const MODES = 'u=rwX,go=rX,a-s';
const DEBIAN = join(ROOT, 'ops/package/debian');

export const epochOf = (tree: Tree): number => Date.parse(tree.date) / 1_000;

const read = (name: string): string => readFileSync(join(DEBIAN, name), 'utf8');

const changelogOf = (tree: Tree): string =>
  `arctic (${tree.version}) unstable; urgency=medium

  * See /usr/share/doc/arctic/CHANGELOG.md for the changes and upgrade steps.

 -- ${/^Maintainer: (.*)$/m.exec(read('control'))?.[1]}  ${new Date(tree.date).toUTCString().replace('GMT', '+0000')}
`;

export const releaseName = (tree: Tree): string => `arctic-${tree.version}-linux-${tree.architecture}`;

export function packTarball(tree: Tree, output: string, compression: Compression): string {
  const name = releaseName(tree);
  const file = join(output, `${name}.tar.gz`);
  run([
    ...['tar', '--create', `--file=${file}`, `--directory=${tree.directory}`, `--transform=s,^\\.,${name},`],
    ...['--format=gnu', '--sort=name', `--mtime=@${epochOf(tree)}`, `--mode=${MODES}`],
    ...['--owner=0', '--group=0', '--numeric-owner'],
    `--use-compress-program=gzip -n -${compression === 'fast' ? 1 : 6}`,
    '.',
  ]);
  return file;
}

function stageFiles(tree: Tree, stage: string): void {
  const share = (path: string, content: string | Buffer) => put(join(stage, 'usr/share', path), content);
  cpSync(tree.directory, join(stage, DEBIAN_ROOT), { recursive: true });
  mkdirSync(join(stage, 'usr/bin'));
  symlinkSync('../lib/arctic/bin/arctic', join(stage, 'usr/bin/arctic'));
  const units = join(tree.directory, 'ops/systemd');
  for (const unit of filesOf(units).filter((file) => /^[^/]+\.(service|path)$/.test(file)))
    cpSync(join(units, unit), join(stage, 'usr/lib/systemd/system', unit));
  // Always enabled, also in an image that was built without systemd. It does nothing until the token file exists.
  const wanted = join(stage, 'usr/lib/systemd/system/paths.target.wants');
  mkdirSync(wanted);
  symlinkSync('../arctic-join.path', join(wanted, 'arctic-join.path'));
  cpSync(join(units, '80-arctic.rules'), join(stage, 'usr/lib/udev/rules.d/80-arctic.rules'));
  cpSync(join(units, 'arctic.sysusers'), join(stage, 'usr/lib/sysusers.d/arctic.conf'));
  // Debian moved the hooks in dhcpcd 10.3.0-4. Each version reads only its own directory.
  for (const place of ['usr/lib/dhcpcd', 'usr/libexec'])
    put(join(stage, place, 'dhcpcd-hooks/05-arctic'), read('dhcpcd-hook.sh'));
  share('man/man1/arctic.1.gz', gzipSync(manPage(GROUPS, `v${tree.version}`, tree.date), { level: 9 }));
  share('bash-completion/completions/arctic', completionScript('bash', GROUPS));
  share('zsh/vendor-completions/_arctic', completionScript('zsh', GROUPS));
  share('fish/vendor_completions.d/arctic.fish', completionScript('fish', GROUPS));
  share('doc/arctic/copyright', readFileSync(join(tree.directory, 'LICENSES.txt')));
  share('doc/arctic/changelog.gz', gzipSync(changelogOf(tree), { level: 9 }));
  share(
    'doc/arctic/CHANGELOG.md',
    readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8').replaceAll('](ops/docs/', ']('),
  );
  share('lintian/overrides/arctic', read('lintian-overrides'));
  for (const page of filesOf(join(ROOT, 'ops/docs')).filter((file) => file.endsWith('.md')))
    share(`doc/arctic/${page}`, readFileSync(join(ROOT, 'ops/docs', page)));
}

function stageControl(tree: Tree, stage: string): void {
  const files = filesOf(stage);
  const md5 = (file: string) =>
    createHash('md5')
      .update(readFileSync(join(stage, file)))
      .digest('hex');
  const kibibytes = files.reduce((sum, file) => sum + Math.ceil(statSync(join(stage, file)).size / 1024), 0);
  const control = read('control')
    .replace('@VERSION@', tree.version)
    .replace('@ARCHITECTURE@', ARCHITECTURES[tree.architecture].debian)
    .replace('@SIZE@', String(kibibytes));
  put(join(stage, 'DEBIAN/control'), control);
  put(join(stage, 'DEBIAN/md5sums'), files.map((file) => `${md5(file)}  ${file}\n`).join(''));
  for (const script of ['preinst', 'postinst', 'prerm', 'postrm']) {
    const parts = [read('prelude.sh'), script === 'postrm' ? PURGE_SCRIPT : '', read(`${script}.sh`)];
    put(join(stage, 'DEBIAN', script), parts.join('\n'), 0o755);
  }
}

export function packDeb(tree: Tree, output: string, compression: Compression): string {
  const file = join(output, `arctic_${tree.version}_${ARCHITECTURES[tree.architecture].debian}.deb`);
  const stage = mkdtempSync(join(output, 'stage-'));
  try {
    stageFiles(tree, stage);
    stageControl(tree, stage);
    run(['chmod', '-R', MODES, stage]);
    run(
      ['dpkg-deb', '--root-owner-group', compression === 'fast' ? '-Znone' : '-Zxz', '--build', stage, file],
      {
        env: { ...process.env, SOURCE_DATE_EPOCH: String(epochOf(tree)) },
      },
    );
  } finally {
    rmSync(stage, { recursive: true });
  }
  return file;
}
