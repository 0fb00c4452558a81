/** A benchmark that makes hosts imports this first: it installs the programs that they run, or ends with the names of those missing. */
import { requirePrograms } from '../lab/packages.ts';

try {
  requirePrograms({
    ip: 'iproute2',
    ss: 'iproute2',
    nft: 'nftables',
    ping: 'iputils-ping',
    sysctl: 'procps',
    nsenter: 'util-linux',
    gcc: 'gcc',
  });
} catch (error) {
  process.stderr.write(`Error: ${(error as Error).message}\n`);
  process.exit(2);
}
