import t from 'tap';
import { evaluate } from '../../../src/health/evaluate.ts';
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

t.test("the remedy for IPv6 forwarding keeps the host's default route", async (t) => {
  const lockedSysctls = [
    { key: 'net.ipv6.conf.eth0.accept_ra', value: '2', observed: '1' },
    { key: 'net.ipv6.conf.svc_1.accept_ra', value: '0', observed: '1' },
    { key: 'net.ipv6.conf.all.forwarding', value: '1', observed: '0', neededFor: 'IPv6' },
  ];
  t.match(
    evaluate({ now: 0, lockedSysctls }).findings.find(({ code }) => code === 'sysctl-required')?.remedy,
    "'sysctl -w net.ipv6.conf.eth0.accept_ra=2 net.ipv6.conf.all.forwarding=1'",
  );
});
