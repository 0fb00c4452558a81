/**
 * Replaces the firewall's table on the real kernel, in a namespace of its own, beside `nft -f` with the same table.
 *
 *   node --import=tsx ops/bench/firewall.ts [rounds]
 */
import './lab-programs.ts';
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { type Bench, makeBench } from './firewall-host.ts';
import { describeMachine } from './machine.ts';
import { median, spread } from './statistics.ts';

const ROUNDS = Number(process.argv[2] ?? 7);
const run = promisify(execFile);
const MOST_OUTPUT = 256 * 1024 * 1024;

async function timed(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return performance.now() - began;
}

const ratio = (ours: readonly number[], theirs: readonly number[]): string =>
  (median(ours) / median(theirs)).toFixed(4);

/** The longest gap of the event loop during `work`, ms. */
async function longestStall(work: () => Promise<unknown>): Promise<number> {
  const delay = monitorEventLoopDelay({ resolution: 1 });
  delay.enable();
  await sleep(20);
  delay.reset();
  await work();
  await sleep(20);
  delay.disable();
  return delay.max / 1e6;
}

/** Our table under another name as a script for `nft -f`: what 1.0.6 lists but cannot read is put in words it knows. */
async function nftScript({ netns }: Bench): Promise<string> {
  const text = await run('nsenter', [`--net=${netns.path}`, 'nft', 'list', 'table', 'inet', 'arctic'], {
    maxBuffer: MOST_OUTPUT,
  });
  const octets = (mask: string): string =>
    [24, 16, 8, 0].map((shift) => (Number(mask) >>> shift) & 255).join('.');
  return `table inet peer {}\ndelete table inet peer\n${text.stdout
    // nft lists iptables' NFQUEUE as its own `queue`, which the kernel may lack.
    .replace(/^.* queue .*\n/gm, '')
    .replace('table inet arctic {', 'table inet peer {')
    .replace(/@nh,128,32 & (0x[0-9a-f]{8}) map/g, (_, mask: string) => `ip daddr and ${octets(mask)} map`)
    .replace(/((?:meta|ct) mark) (0x[0-9a-f]+)\/12/g, '$1 and 0xfff00000 == $2')}`;
}

/** Replacements before the first that counts: an agent in service has had this code compiled long ago. */
const WARM_UP = 10;

async function replaceRows(directory: string): Promise<void> {
  for (const routes of [1_000, 10_000, 100_000]) {
    const bench = await makeBench(routes);
    try {
      const script = join(directory, `${routes}.nft`);
      writeFileSync(script, await nftScript(bench));
      const held = await bench.kernel.nft.readTable('inet', 'arctic');
      if (held.table === undefined) throw new Error('no table');
      const { table } = held;
      const ours: number[] = [];
      const theirs: number[] = [];
      const rounds = routes === 100_000 ? Math.min(3, ROUNDS) : ROUNDS;
      let stall = 0;
      for (let round = 0; routes <= 10_000 && round < WARM_UP; round += 1)
        await bench.kernel.nft.replaceTable(table);
      for (let round = 0; round < rounds; round += 1) {
        stall = Math.max(
          stall,
          await longestStall(async () => {
            ours.push(await timed(() => bench.kernel.nft.replaceTable(table)));
          }),
        );
        theirs.push(await timed(() => run('nsenter', [`--net=${bench.netns.path}`, 'nft', '-f', script])));
      }
      console.log(
        `replace ${routes} routes, ms: ${spread(ours)}; nft -f ${spread(theirs)}; ratio ${ratio(ours, theirs)}; ` +
          `event loop kept at most ${stall.toFixed(1)}`,
      );
    } finally {
      await bench.stop();
    }
  }
}

console.log(describeMachine());
const directory = mkdtempSync(join(tmpdir(), 'arctic-bench-'));
try {
  await replaceRows(directory);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
