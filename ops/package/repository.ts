/** A signed apt repository: static files for any web server. */
import { cpSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { ARCHITECTURES } from './binaries.ts';
import { runInRoot, toolsRoot } from './debian-root.ts';
import type { Signer } from './signing.ts';

const SUITE = 'dists/stable';
/** apt complains about a repository that lacks the host's architecture, so each has an index, even an empty one. */
const DEBIAN_ARCHITECTURES = Object.values(ARCHITECTURES)
  .map(({ debian }) => debian)
  .join(' ');
const FIELDS = {
  Origin: 'Arctic',
  Label: 'Arctic',
  Suite: 'stable',
  Codename: 'stable',
  Components: 'main',
  Architectures: DEBIAN_ARCHITECTURES,
};

const INDEX = `cd /apt
  for architecture in ${DEBIAN_ARCHITECTURES}; do
    index=${SUITE}/main/binary-$architecture
    mkdir -p $index
    apt-ftparchive --arch $architecture packages pool >$index/Packages
  done
  rm -f ${SUITE}/*Release
  release=$(apt-ftparchive ${Object.entries(FIELDS)
    .map(([name, value]) => `-o 'APT::FTPArchive::Release::${name}=${value}'`)
    .join(' ')} release ${SUITE})
  echo "$release" >${SUITE}/Release`;

/** Adds the packages to the repository in `directory`. */
export function writeRepository(directory: string, debs: readonly string[], signer: Signer): void {
  for (const deb of debs) cpSync(deb, join(directory, 'pool', basename(deb)));
  runInRoot(toolsRoot(), INDEX, { '/apt': directory });
  signer.sign(join(directory, SUITE, 'Release'), 'clearsign', join(directory, SUITE, 'InRelease'));
  writeFileSync(join(directory, 'arctic.asc'), signer.publicKey);
}
