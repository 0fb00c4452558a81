/** Makes the code cache of a package. Only the package's own Node can do that, so another architecture's Node is emulated. */
import { join } from 'node:path';
import { ARCHITECTURES, type Architecture } from './binaries.ts';
import { debianRoot, runInRoot } from './debian-root.ts';
import { ROOT, run } from './steps.ts';

/**
 * The flags make the cache reproducible: its bytes depend on V8's hash seed and on the timing of garbage collection. The
 * package's Node accepts the cache without these flags, and then draws its own seed.
 */
const script = (tree: string, setup: string, emulator = ''): string =>
  `LD_LIBRARY_PATH="${tree}/runtime" ${emulator} "${tree}/runtime/node" --random-seed=1 --predictable \\
    "${setup}/make-code-cache.mjs" "${tree}/dist/cli/program.cjs"`;

export function writeCodeCache(tree: string, architecture: Architecture): void {
  const setup = join(ROOT, 'ops/setup');
  if (architecture === process.arch) {
    // Flags in NODE_OPTIONS would give a cache that fits no host.
    run(['sh', '-ec', script('$1', '$2'), 'sh', tree, setup], { env: { PATH: process.env['PATH'] } });
    return;
  }
  const { debian, triplet } = ARCHITECTURES[architecture];
  const emulator = `qemu-${triplet.split('-')[0]} -L /usr/${triplet}`;
  runInRoot(
    debianRoot(12, ['qemu-user', `libstdc++6-${debian}-cross`]),
    script('/tree', '/setup', emulator),
    {
      '/tree': tree,
      '/setup': setup,
    },
  );
}
