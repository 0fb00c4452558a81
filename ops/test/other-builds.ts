/** `other-builds.ts NAME...` builds the releases and the package's architectures with these names, and fetches the package's Node. */
import { RELEASES, releaseCommand } from '../lab/release.ts';
import { hostBinaries, releaseBinaries } from '../package/binaries.ts';

for (const version of RELEASES) if (process.argv.includes(version)) await releaseCommand(version);
hostBinaries();
for (const architecture of ['x64', 'arm64'] as const)
  if (process.argv.includes(architecture)) releaseBinaries(architecture);
