/** Builds the other agents that the slow or long tests run. A compiler beside those tests would take their CPU. */
import { releaseCommand } from '../lab/release.ts';
import { hostBinaries } from '../package/binaries.ts';

await releaseCommand('1.8.0');
if (process.argv.includes('--long')) hostBinaries();
