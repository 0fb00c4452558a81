/** `other-builds.ts NAME...` builds the last release and the package's architectures with these names, and fetches the package's Node. */
import { LAST_RELEASE, releaseCommand } from '../lab/release.ts';
import { hostBinaries, releaseBinaries } from '../package/binaries.ts';

if (process.argv.includes(LAST_RELEASE)) await releaseCommand(LAST_RELEASE);
hostBinaries();
for (const architecture of ['x64', 'arm64'] as const)
  if (process.argv.includes(architecture)) releaseBinaries(architecture);
