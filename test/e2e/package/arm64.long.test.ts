/** The arm64 release, with the libraries of Debian 11, under QEMU. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { IN_NEW_NETWORK_QUOTED } from '../../../ops/lab/sysctl-baseline.ts';
import { ARCHITECTURES, compilerRoot, releaseBinaries } from '../../../ops/package/binaries.ts';
import { debianRoot, runInRoot } from '../../../ops/package/debian-root.ts';
import { cached } from '../../../ops/package/steps.ts';
import { assembleTree, put } from '../../../ops/package/tree.ts';
import { unprotected } from '../../unit/setup/protections.ts';

const DOWNLOAD = `cd /kernel
  dpkg --add-architecture arm64; apt-get update
  image=$(apt-cache depends linux-image-cloud-arm64:arm64 | grep -o 'linux-image-[0-9].*')
  apt-get download "$image" busybox-static:arm64
  for file in *.deb; do dpkg-deb --extract "$file" .; done`;

const emulator = debianRoot(12, ['qemu-system-arm', 'qemu-user', 'cpio']);
const guest = mkdtempSync(join(tmpdir(), 'arctic-arm64-'));
t.teardown(() => rmSync(guest, { recursive: true }));
const mounts = {
  '/guest': guest,
  '/kernel': cached('kernel-arm64', DOWNLOAD, (directory) =>
    runInRoot(emulator, DOWNLOAD, { '/kernel': directory }),
  ),
  '/libraries': join(compilerRoot(), ARCHITECTURES.arm64.libraries),
};
assembleTree(join(guest, 'arctic'), releaseBinaries('arm64'));
put(join(guest, 'init'), readFileSync(join(import.meta.dirname, 'arm64-init.sh')), 0o755);
const inGuestDirectory = (script: string) => runInRoot(emulator, `cd /guest; ${script}`, mounts);
inGuestDirectory(
  'cp -a /kernel/bin /kernel/lib .; cp -a /libraries/*.so* lib; rm lib/libatomic* lib/lib*san*',
);
const LONG = { timeout: 1_800_000 };

t.test('the binaries are hardened', async (t) => {
  t.strictSame(unprotected(join(guest, 'arctic')), []);
});

t.test('user-mode emulation loads the program and its binaries', LONG, async (t) => {
  const arctic =
    'qemu-aarch64 -L /guest -E LD_LIBRARY_PATH=arctic/runtime arctic/runtime/node arctic/dist/cli/main.js';
  t.match(inGuestDirectory(`${arctic} version`), 'linux arm64');
  const { areas } = JSON.parse(inGuestDirectory(`${IN_NEW_NETWORK_QUOTED} ${arctic} doctor --json || true`));
  t.equal(areas.find(({ area }: { area: string }) => area === 'installation').state, 'ok');
});

// User-mode QEMU has no netlink sockets for nftables, so the agent needs an emulated kernel too.
if (process.env['ARCTIC_LONG'] === '1')
  t.test('two agents carry traffic on an emulated machine', LONG, async (t) => {
    // With -icount the guest's clock counts instructions, so time limits hold however slow the emulation is.
    const output = inGuestDirectory(`find init arctic bin lib | cpio --quiet -o -H newc >initramfs
    timeout 1500 qemu-system-aarch64 -M virt -cpu cortex-a72 -m 2048 -nodefaults -no-reboot -display none -serial stdio \\
      -icount shift=0,sleep=off -kernel /kernel/boot/vmlinuz-* -initrd initramfs \\
      -append 'console=ttyAMA0 quiet panic=-1 mitigations=off cryptomgr.notests init_on_alloc=0 norandmaps'`);
    t.match(output, /^TCP is carried.*^ICMP is carried/ms);
  });
