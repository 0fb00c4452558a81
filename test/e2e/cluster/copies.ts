/** A backup and a disk snapshot of one host. */
import { cpSync, lstatSync, mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import type { LabAgent } from '../../../ops/lab/lab.ts';
import type { Cluster, Site } from '../../cluster/contract.ts';
import { markSnapshot } from '../../cluster/snapshot-mark.ts';

export interface Copy {
  /** No later than either was made. */
  readonly ms: number;
  readonly backup: string;
  readonly snapshot: string;
}

interface Hosts {
  agentAt(site: Site): LabAgent;
  readonly arctic: Cluster['arctic'];
}

/** A snapshot catches all files at one moment, so the agent is frozen meanwhile. */
export async function copyState({ agentAt, arctic }: Hosts, site: Site): Promise<Copy> {
  const ms = Date.now();
  const { host, dataDir, kill } = agentAt(site);
  const directory = mkdtempSync(join(host.directory, 'copy-'));
  const [backup, snapshot] = [join(directory, 'backup.tar.gz'), join(directory, 'data')];
  kill('SIGSTOP');
  cpSync(dataDir, snapshot, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
  markSnapshot(join(host.directory, 'run'), snapshot);
  kill('SIGCONT');
  const { code, stderr } = await arctic(site, 'backup', backup, '--yes');
  if (code !== 0) throw new Error(`the backup of ${site} failed: ${stderr}`);
  return { ms, backup, snapshot };
}
