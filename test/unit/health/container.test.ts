import t from 'tap';
import { isOffVolumes } from '../../../src/health/volume.ts';

const MOUNTS = String.raw`
700 600 0:60 / / rw,relatime - overlay overlay rw,lowerdir=/l
701 700 8:1 /volumes/state/_data /var/lib/arctic rw,relatime master:1 - ext4 /dev/sda1 rw
702 701 0:61 / /var/lib/arctic/scratch rw - tmpfs tmpfs rw
703 700 8:17 / /srv/a\040b rw - xfs /dev/sdb1 rw
704 700 0:22 /state /host rw - tmpfs tmpfs rw
`;

t.test('only a mount from outside outlives the container', async (t) => {
  for (const path of ['/var/lib/arctic', '/var/lib/arctic/data', '/srv/a b/data', '/host/data'])
    t.notOk(isOffVolumes(path, MOUNTS), path);
  for (const path of ['/opt/tillered', '/var/lib/arctic2', '/var/lib', '/var/lib/arctic/scratch/data'])
    t.ok(isOffVolumes(path, MOUNTS), path);
});
