/** `other-builds.ts RELEASE...` builds these releases, and the binaries for the package's Node. */
import { RELEASES, releaseCommand } from '../lab/release.ts';
import { hostBinaries } from '../package/binaries.ts';

for (const version of RELEASES) if (process.argv.includes(version)) await releaseCommand(version);
hostBinaries();
