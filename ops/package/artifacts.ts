/** Writes the packages, the images, their SBOMs, the signed checksums and the apt repository. */
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packDeb, packTarball, releaseName } from './archives.ts';
import { type Architecture, releaseBinaries } from './binaries.ts';
import { packImage } from './image.ts';
import { writeRepository } from './repository.ts';
import { openSigner } from './signing.ts';
import { filesOf, ROOT, say, sha256 } from './steps.ts';
import { assembleTree } from './tree.ts';

const OUTPUT = join(ROOT, 'build');

/** `moreFiles` is asked after the build, and its files are signed with the others. Returns the checksums. */
export function writeArtifacts(
  architectures: readonly Architecture[],
  moreFiles: () => Readonly<Record<string, string>> = () => ({}),
): string {
  if (process.getuid?.() !== 0 || process.platform !== 'linux' || process.arch !== 'x64')
    throw new Error('packages are compiled in a Debian chroot. Run this as root on Debian for x86-64.');
  process.umask(0o022);
  const signer = openSigner();
  const debs: string[] = [];
  rmSync(OUTPUT, { recursive: true, force: true });
  for (const architecture of architectures) {
    const tree = assembleTree(join(OUTPUT, 'tree'), releaseBinaries(architecture));
    say(`compressing ${releaseName(tree)}`);
    packTarball(tree, OUTPUT, 'small');
    debs.push(packDeb(tree, OUTPUT, 'small'));
    packImage(tree, OUTPUT);
    copyFileSync(join(tree.directory, 'sbom.cdx.json'), join(OUTPUT, `${releaseName(tree)}.cdx.json`));
    rmSync(tree.directory, { recursive: true });
  }
  for (const [name, text] of Object.entries(moreFiles())) writeFileSync(join(OUTPUT, name), text);
  const sums = filesOf(OUTPUT).map((file) => `${sha256(readFileSync(join(OUTPUT, file)))}  ${file}\n`);
  writeFileSync(join(OUTPUT, 'SHA256SUMS'), sums.join(''));
  signer.sign(join(OUTPUT, 'SHA256SUMS'), 'detach-sign', join(OUTPUT, 'SHA256SUMS.asc'));
  writeRepository(join(OUTPUT, 'apt'), debs, signer);
  say(`wrote ${OUTPUT}`);
  return sums.join('');
}
