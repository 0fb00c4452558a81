/** Faults of the line between the lab's entry and exit. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Test } from 'tap';
import { compileTool } from '../../../ops/lab/build-tools.ts';
import type { Netns } from '../netns.ts';
import { ENTRY_LINK, EXIT, EXIT_LINK, type Lab, SERVER } from './lab.ts';

export type Line = ReturnType<typeof lineOf>;

export function lineOf(lab: Lab) {
  const ends = [
    [lab.spaces.entry, 'x0'],
    [lab.spaces.exit, 'n0'],
  ] as const;
  const addresses = { entry: ENTRY_LINK, exit: EXIT_LINK };
  let moves = 0;

  /** Applies a rule to the packets that arrive at either end; answers its removal. `line` is 0 or 1 in a lab with two. */
  async function fault(name: string, rule: string, line = '*'): Promise<() => Promise<void>> {
    for (const [space, device] of ends) {
      await space.exec(
        'nft',
        `table inet ${name} { chain line { type filter hook prerouting priority -500; iifname "${device[0]}${line}" ${rule}; }; }`,
      );
    }
    return async () => {
      for (const [space] of ends) await space.exec('nft', `delete table inet ${name}`);
    };
  }

  return {
    fault,
    entry: () => addresses.entry,
    down: () => fault('down', 'drop'),
    kill: (line: 0 | 1) => fault('dead', 'drop', String(line)),
    blockUdp: () => fault('no_udp', 'meta l4proto udp drop'),
    /** Resets the link of one packet in so many, wherever in a frame that is. */
    cut: (every: number) =>
      fault('cut', `tcp flags & (syn | rst) == 0 numgen random mod ${every} 0 reject with tcp reset`),
    async renumber(side: 'entry' | 'exit'): Promise<void> {
      const [space, device] = ends[side === 'entry' ? 0 : 1];
      moves += 1;
      await space.exec('ip', 'address', 'del', `${addresses[side]}/24`, 'dev', device);
      addresses[side] = `10.71.2.${10 + moves}`;
      await space.exec('ip', 'address', 'add', `${addresses[side]}/24`, 'dev', device);
      await (side === 'exit' ? lab.moveExit(addresses.exit) : lab.moveEntry(addresses.entry));
    },
  };
}

type End = readonly [space: Netns, address: string];

async function join(t: Test, [near, far]: readonly [End, End], mbit: number, delayMs: number): Promise<void> {
  const line = [near[0].path, 'long0', far[0].path, 'long0', mbit, delayMs, 0, 0, 40, 1, 1];
  const emulator = spawn(await compileTool('linkemulator'), line.map(String));
  t.teardown(() => emulator.kill());
  await once(emulator.stderr, 'data');
  for (const [[space, own], [, other]] of [
    [near, far],
    [far, near],
  ] as const) {
    await space.exec('ip', 'link', 'set', 'long0', 'up');
    await space.exec('ip', 'address', 'add', own, 'peer', other, 'dev', 'long0');
  }
}

/** Puts an emulated line between the exit and the server, with that delay in each direction. */
export function distance(t: Test, { spaces }: Lab, mbit: number, delayMs: number): Promise<void> {
  return join(
    t,
    [
      [spaces.exit, EXIT.v4],
      [spaces.server, SERVER.v4],
    ],
    mbit,
    delayMs,
  );
}

/** Routes the engines over an emulated line, `long0`, with that delay in each direction. */
export function emulate(t: Test, { spaces }: Lab, mbit: number, delayMs: number): Promise<void> {
  return join(
    t,
    [
      [spaces.entry, ENTRY_LINK],
      [spaces.exit, EXIT_LINK],
    ],
    mbit,
    delayMs,
  );
}

/** The same, with all links dialed anew over it. */
export async function lengthen(t: Test, lab: Lab, mbit: number, delayMs: number): Promise<void> {
  await emulate(t, lab, mbit, delayMs);
  await lab.restart('exit', {});
  await lab.restart('entry', {});
}
