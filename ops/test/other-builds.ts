/** Builds the other agents that the slow or long tests run. A compiler beside those tests would take their CPU. */
import { RELEASES, releaseCommand } from '../lab/release.ts';
import { hostBinaries } from '../package/binaries.ts';

const releases = process.argv.includes('--long') ? RELEASES : RELEASES.slice(-1);
for (const version of releases) await releaseCommand(version);
hostBinaries();
