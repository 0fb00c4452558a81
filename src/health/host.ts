import { existsSync, readFileSync, statfsSync } from 'node:fs';
import { release } from 'node:os';
import { dirname } from 'node:path';
import type { HostFacts } from './facts.ts';
import { isEphemeral, isInContainer } from './volume.ts';

/** linux/capability.h */
const CAP_NET_ADMIN = 12n;

/** Whether this process may change the network: CapEff of proc(5), status. */
export function hasNetAdmin(): boolean {
  try {
    const effective = /^CapEff:\s*([0-9a-f]+)$/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1];
    return effective !== undefined && ((BigInt(`0x${effective}`) >> CAP_NET_ADMIN) & 1n) === 1n;
  } catch {
    return false;
  }
}

/** The nearest directory above that exists. */
const existing = (path: string): string =>
  existsSync(path) || dirname(path) === path ? path : existing(dirname(path));

export function freeBytes(path: string): number | undefined {
  try {
    const { bavail, bsize } = statfsSync(existing(path));
    return bavail * bsize;
  } catch {
    return undefined;
  }
}

/** Of this network namespace; undefined where connections are not tracked. */
function trackedConnections(): HostFacts['tracked'] {
  const read = (name: string) => Number(readFileSync(`/proc/sys/net/netfilter/nf_conntrack_${name}`, 'utf8'));
  try {
    return { count: read('count'), limit: read('max') };
  } catch {
    return undefined;
  }
}

/** What can be told of this host in microseconds. */
export const hostFacts = (dataDir: string): Omit<HostFacts, 'clockSynchronised'> => ({
  platform: process.platform,
  kernelRelease: release(),
  netAdmin: hasNetAdmin(),
  dataDir,
  isInContainer: isInContainer(),
  isDataEphemeral: isEphemeral(existing(dataDir)),
  freeBytes: freeBytes(dataDir),
  tracked: trackedConnections(),
});
