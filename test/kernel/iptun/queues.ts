/** A call beside a bulk flow, under a bandwidth limit and on a line with a long queue. udptool's own records are the witness. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Test } from 'tap';
import { compileTool } from '../../../ops/lab/build-tools.ts';
import { eventually } from '../../e2e/scenes/cluster.ts';
import { INSIDE, type LabOptions, makeLab, PORT } from './lab.ts';
import { comesThrough } from './traffic.ts';

const tool = await compileTool('udptool');

interface Figures {
  readonly sent: number;
  readonly received: number;
  /** Packets that arrived behind a later one of their flow. */
  readonly late: number;
  readonly p50_us: number;
}

export async function startTraffic(t: Test, options: LabOptions) {
  const lab = await makeLab(t, options);
  const { a, b } = lab.spaces;
  const server = spawn('ip', [...b.prefix, tool, 'serve', '7700']);
  t.teardown(() => server.kill());
  await once(server.stderr, 'data');
  await comesThrough(a, INSIDE.b.v4);
  const words = (verb: string, ...numbers: number[]) => [verb, INSIDE.b.v4, '7700', ...numbers.map(String)];
  /** Packets of 1,250 bytes, 10,000 bits each. */
  const stream = (mbit: number, seconds: number, flows = 1) =>
    words('flood', 1_222, seconds, mbit * 100, flows);
  const run = async (argv: readonly string[]): Promise<Figures> => JSON.parse(await a.exec(tool, ...argv));
  const peer = async (side: 'a' | 'b') => (await lab.hosts[side].stats()).peers[0];
  return {
    lab,
    peer,
    send: (mbit: number, seconds: number, flows = 1) => run(stream(mbit, seconds, flows)),
    call: () => run(words('echo', 160, 0.5, 10_000)),
    /** Sends until the test ends or the result is called. */
    flood(mbit: number): () => void {
      const child = spawn('ip', [...a.prefix, tool, ...stream(mbit, 600)]);
      t.teardown(() => child.kill());
      return () => child.kill();
    },
    dropped: async () => (await peer('a'))?.dropped ?? { limit: 0, line: 0 },
  };
}

export async function checkFullLine(t: Test): Promise<void> {
  const line = { mbit: 10, delayMs: 10, queueMs: 1_500 };
  const { lab, call, dropped, flood, peer, send } = await startTraffic(t, { line });
  const stop = flood(20);
  await eventually('the tunnel drops the excess', async () => (await dropped()).line > 1_000, 60_000);
  const isQuick = async () => {
    const { sent, received, p50_us } = await call();
    return received === sent && p50_us < 200_000;
  };
  t.ok(await eventually('a call is far quicker than the full queue of the line', isQuick, 60_000));

  // A stall of the emulator looks like another user of the line, beside whom the tunnel holds nothing back for a while.
  const sparesVideo = async () => {
    const [video, bulk] = await Promise.all([send(3, 1), send(24, 1, 3)]);
    return video.received === video.sent && video.late + bulk.late === 0 && bulk;
  };
  const bulk = await eventually('a video call above its fair share loses nothing', sparesVideo, 60_000);
  t.ok(
    bulk.received > 0 && bulk.received < bulk.sent,
    `${bulk.received} of ${bulk.sent} bulk packets, in order`,
  );

  const { exec } = lab.spaces.a;
  await exec(
    'nft',
    `add table ip cut; add chain ip cut in { type filter hook input priority 0; }
       add rule ip cut in udp dport ${PORT} drop`,
  );
  const passesAll = async () => {
    const before = await peer('a');
    const goal = ((await peer('b'))?.received.packets ?? 0) + 200;
    await eventually('packets arrive', async () => ((await peer('b'))?.received.packets ?? 0) > goal);
    return (await dropped()).line === before?.dropped.line;
  };
  t.ok(await eventually('without receipts the tunnel holds nothing back', passesAll, 60_000));
  await exec('nft', 'delete table ip cut');

  stop();
  let last: number | undefined;
  const rests = async () => {
    const before = last;
    last = (await peer('a'))?.sent.datagrams;
    return last === before;
  };
  t.ok(await eventually('the probes end with the traffic', rests));
}
