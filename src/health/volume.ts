import { readFileSync, realpathSync } from 'node:fs';

/** Values of `container` where the root is replaced at each upgrade. Arctic's image sets the first. LXC and nspawn keep their roots. */
const APPLICATION_CONTAINERS = ['oci', 'docker', 'podman'];

export const isInContainer = (): boolean => APPLICATION_CONTAINERS.includes(process.env['container'] ?? '');

/** Pure. Whether a path lies on the root mount or on a tmpfs of its own, by the text of /proc/self/mountinfo. */
export function isOffVolumes(path: string, mountinfo: string): boolean {
  let holder = { point: '', isVolume: false };
  for (const line of mountinfo.split('\n')) {
    const [, root, escaped, type] = /^(?:\S+ ){3}(\S+) (\S+) .* - (\S+) /.exec(line) ?? [];
    const point = escaped?.replace(/\\([0-7]{3})/g, (_, octal) =>
      String.fromCharCode(Number.parseInt(octal, 8)),
    );
    if (point !== undefined && `${path}/`.startsWith(`${point}/`) && point.length >= holder.point.length)
      holder = { point, isVolume: type !== 'tmpfs' || root !== '/' };
  }
  return !holder.isVolume;
}

/** Whether an existing directory ends with the container in which this process runs. */
export function isEphemeral(directory: string): boolean {
  if (!isInContainer()) return false;
  try {
    return isOffVolumes(realpathSync(directory), readFileSync('/proc/self/mountinfo', 'utf8'));
  } catch {
    return false;
  }
}
