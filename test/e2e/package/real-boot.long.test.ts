/** Debian 12 boots in QEMU, from its own kernel and initrd. Unlike a container, it starts the boot guard on a read-only root. */
import { copyFileSync, existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { requirePrograms } from '../../../ops/lab/packages.ts';
import { packDeb } from '../../../ops/package/archives.ts';
import { debianRoot, runInRoot } from '../../../ops/package/debian-root.ts';
import { run } from '../../../ops/package/steps.ts';
import { assembleTree } from '../../../ops/package/tree.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { cloneBinaries } from './releases.ts';

const PACKAGES = ['linux-image-cloud-amd64', 'systemd-sysv', 'udev', 'dbus', 'iproute2', 'nftables'];

/**
 * An ordinary boot remounts the root while the guard starts. Here the root stays read-only, so the guard always loses that race. The
 * witness stands for the network manager.
 */
const PREPARE = `dpkg -i /mnt/arctic_*_amd64.deb
  mkdir -p /etc/arctic /opt/tillered /etc/systemd/system/arctic-guard.service.d; cp /mnt/guard.json /etc/arctic
  echo '/dev/vda / ext4 ro 0 0' >/etc/fstab
  printf '[Service]\\nTimeoutSec=600\\n' >/etc/systemd/system/arctic-guard.service.d/emulator.conf
  cat >/etc/systemd/system/witness.service <<END
[Unit]
DefaultDependencies=no
After=network-pre.target
Before=network.target
SuccessAction=poweroff-immediate
FailureAction=poweroff-immediate
[Service]
Type=oneshot
ExecStart=sh -c 'findmnt -no OPTIONS /; systemctl show -p ExecMainStatus arctic-guard; nft list tables; sleep 1'
StandardOutput=tty
TTYPath=/dev/ttyS0
END
  systemctl enable arctic; systemctl disable nftables; systemctl add-wants multi-user.target witness`;

t.test('the boot guard on a read-only root', { timeout: 1_800_000 }, async (t) => {
  requirePrograms({ 'qemu-system-x86_64': 'qemu-system-x86', mke2fs: 'e2fsprogs' });
  const { lab, member } = await createCluster();
  t.teardown(() => lab.destroy());
  const [shared, root] = [join(lab.directory, 'shared'), join(lab.directory, 'root')];
  mkdirSync(shared);

  const call = callerOf(member(0));
  const service = { target_peer_id: member(1).identity.peer_id, on_failure: 'reject' };
  const { id } = JSON.parse(await call('POST', '/v1/services', service));
  await call('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 1, dest_cidr: '10.0.0.0/8' }] });
  const saved = join(member(0).agent.configDir, 'guard.json');
  await eventually('the guard is saved', async () => existsSync(saved));
  copyFileSync(saved, join(shared, 'guard.json'));
  await Promise.all(lab.agents.map((agent) => agent.stop()));

  const tree = assembleTree(join(lab.directory, 'tree'), cloneBinaries());
  packDeb(tree, shared, 'fast');
  run(['cp', '-a', debianRoot(12, PACKAGES), root]);
  const bootAfter = (script: string): string => {
    runInRoot(root, script, { '/mnt': shared });
    const boot = `mke2fs -qF -t ext4 -d root disk 2G
      timeout 700 qemu-system-x86_64 -nodefaults -no-reboot -display none -serial stdio -m 1024 -cpu max \\
        -drive file=disk,format=raw,if=virtio -kernel root/boot/vmlinuz-* -initrd root/boot/initrd.img-* \\
        -append 'root=/dev/vda ro console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests' </dev/null`;
    return run(['sh', '-ec', boot], { cwd: lab.directory });
  };

  t.match(
    bootAfter(PREPARE),
    /ro,.*ExecMainStatus=0.*table inet arctic_guard/s,
    'the table is there before the network',
  );
});
