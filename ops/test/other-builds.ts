/** Builds the other agents that the slow or long tests run. A compiler beside those tests would take their CPU. */
import { RELEASES, releaseCommand } from '../lab/release.ts';
import { hostBinaries } from '../package/binaries.ts';

const isLong = process.argv.includes('--long');
for (const version of isLong ? RELEASES : RELEASES.slice(-1)) await releaseCommand(version);
if (isLong) hostBinaries();
