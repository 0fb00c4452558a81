/**
 * The boot guard runs before the network, so it must wait for nothing that needs the network. systemd breaks such a cycle by
 * dropping one of its jobs, and that job may be the network.
 */
import { isAbsolute } from 'node:path';
import { outputOf } from './systemd.ts';

/** Types and options of mounts that systemd may order after the network (systemd.mount(5)). */
const LATE_MOUNT =
  /^(nfs|cifs|smb|ceph|gluster|lustre|ocfs|gfs|afs|davfs|orangefs|fuse\.)|_netdev|x-systemd\.(requires|after)/m;

/** `name`: a path or a unit of this host. A unit is late unless it is ordered before the network itself. */
export function mayNeedNetwork(name: string): boolean {
  if (isAbsolute(name))
    return LATE_MOUNT.test(outputOf('findmnt', '--mtab', '-no', 'FSTYPE,OPTIONS', '--target', name));
  const unit = outputOf('systemctl', 'show', '-p', 'LoadState,Before', name);
  return unit.includes('LoadState=loaded') && !unit.includes('network-pre.target');
}
