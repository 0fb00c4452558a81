/** Packs a tree as an OCI image, without a container engine: mmdebstrap extracts the base, and umoci writes the layers. */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DEBIAN_ROOT } from '../../src/installation.ts';
import { debianMirror } from '../lab/debian-mirror.ts';
import { epochOf, MODES, releaseName } from './archives.ts';
import { ARCHITECTURES } from './binaries.ts';
import { runInRoot, toolsRoot } from './debian-root.ts';
import { cached, run } from './steps.ts';
import { put, type Tree } from './tree.ts';

/** The libraries of Node, and the programs of bin/arctic. */
const PACKAGES = ['base-files', 'libstdc++6', 'dash', 'coreutils'];

/** One volume holds the data, the settings, the command line's credentials and temporary files. */
const STATE = '/var/lib/arctic';

const CONFIG = [
  ['entrypoint', '/usr/bin/arctic'],
  ...['setup', '--foreground', '--unattended', '--join-file', '/run/secrets/token'].map((word) => [
    'cmd',
    word,
  ]),
  ['env', 'PATH=/usr/bin'],
  ['env', `HOME=${STATE}`],
  ['env', `TMPDIR=${STATE}`],
  ['env', `DATA_DIR=${STATE}/data`],
  ['env', `CONFIG_DIR=${STATE}/config`],
  // The agent then checks that its data is on a volume. The image declares none, because an anonymous one would pass that check.
  ['env', 'container=oci'],
  ['label', 'org.opencontainers.image.title=Arctic'],
  ['label', 'org.opencontainers.image.licenses=Apache-2.0'],
];

/**
 * Nothing runs in the base, so another architecture needs no emulator. Each day's commits get Debian's security fixes anew.
 * Scanners read the packages' versions from status.d.
 */
function baseOf({ architecture, date }: Tree): string {
  const mirror = debianMirror('trixie');
  const record = `mkdir -p "$1/var/lib/dpkg/status.d"; for deb in "$1"/var/cache/apt/archives/*.deb; do
    dpkg-deb --field "$deb" >"$1/var/lib/dpkg/status.d/$(dpkg-deb --field "$deb" Package)"; done`;
  const script = `mmdebstrap --quiet --variant=extract --architectures=${ARCHITECTURES[architecture].debian} \\
      --include=${PACKAGES.join()} --extract-hook='${record}' --skip=check/qemu trixie /base/root \\
      'deb ${mirror}/debian trixie main' 'deb ${mirror}/debian-security trixie-security main'
    cd /base/root
    rm -rf dev/* etc/apt etc/hostname etc/resolv.conf var/cache/apt var/lib/apt usr/share/info usr/share/locale usr/share/man`;
  return join(
    cached(`image-base-${architecture}`, [script, date], (to) =>
      runInRoot(toolsRoot(), script, { '/base': to }),
    ),
    'root',
  );
}

/** Docker's classic image store reads this file instead of the OCI index. */
function writeDockerManifest(layout: string, name: string): void {
  const read = (path: string) => JSON.parse(readFileSync(join(layout, path), 'utf8'));
  const blob = ({ digest }: { digest: string }) => `blobs/${digest.replace(':', '/')}`;
  const { config, layers } = read(blob(read('index.json').manifests[0]));
  const manifest = [{ Config: blob(config), RepoTags: [name], Layers: layers.map(blob) }];
  writeFileSync(join(layout, 'manifest.json'), JSON.stringify(manifest));
}

export function packImage(tree: Tree, output: string): string {
  const file = join(output, `${releaseName(tree)}.oci.tar`);
  // No engine asks a public registry for a name below localhost.
  const name = `localhost/arctic:${tree.version}`;
  const stage = mkdtempSync(join(output, 'stage-'));
  const tar = (directory: string, archive: string, ...options: string[]) =>
    run([
      ...['tar', '--create', `--file=${archive}`, `--directory=${directory}`, '--format=gnu', '--sort=name'],
      ...[`--mtime=@${epochOf(tree)}`, '--owner=0', '--group=0', '--numeric-owner', ...options, '.'],
    ]);
  try {
    const top = join(stage, 'top');
    cpSync(tree.directory, join(top, DEBIAN_ROOT), { recursive: true });
    for (const directory of ['usr/bin', STATE]) mkdirSync(join(top, directory), { recursive: true });
    symlinkSync('../lib/arctic/bin/arctic', join(top, 'usr/bin/arctic'));
    put(join(top, 'etc/passwd'), `root:x:0:0:root:${STATE}:/bin/sh\n`);
    put(join(top, 'etc/group'), 'root:x:0:\n');
    tar(baseOf(tree), join(stage, 'base.tar'));
    tar(top, join(stage, 'top.tar'), `--mode=${MODES}`);
    const created = new Date(tree.date).toISOString();
    const settings = [...CONFIG, ['label', `org.opencontainers.image.version=${tree.version}`]];
    const script = `cd /stage; image='--image layout:${name}'
      umoci init --layout layout
      umoci new $image
      for layer in base top; do umoci raw add-layer $image --history.created ${created} $layer.tar; done
      umoci config $image --no-history --created ${created} --os linux --architecture ${ARCHITECTURES[tree.architecture].debian} \\
        ${settings.map(([key, value]) => `'--config.${key}=${value}'`).join(' ')}
      umoci gc --layout layout`;
    runInRoot(toolsRoot(), script, { '/stage': stage });
    writeDockerManifest(join(stage, 'layout'), name);
    tar(join(stage, 'layout'), file, `--mode=${MODES}`);
  } finally {
    rmSync(stage, { recursive: true });
  }
  return file;
}
