/** A hop drops long packets without ICMP. The links fit their segments to it, in both directions. test/simulation/path.test.ts judges the delays. */
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { until } from '../../unit/engines/tproxy/stream-ends.ts';
import { connected, echo, echoLab, reportOn } from './echoes.ts';
import type { Lab } from './lab.ts';
import { lengthen, lineOf } from './line.ts';
import { whenWarm } from './quiet.ts';

t.jobs = 3;
t.setTimeout(300_000);
const scene = (name: string, run: (t: Test) => Promise<void>) => t.test(name, { timeout: 120_000 }, run);

/** For the packets that arrive at that end of the first line. Answers the removal. */
async function narrow(
  { spaces }: Lab,
  at: 'entry' | 'exit',
  bytes: number,
  device = at === 'entry' ? 'x0' : 'n0',
) {
  // Or several segments cross the line as one packet.
  await spaces.entry.exec('ip', 'link', 'set', 'x0', 'gso_max_segs', '1');
  await spaces.exit.exec('ip', 'link', 'set', 'n0', 'gso_max_segs', '1');
  await spaces[at].exec(
    'nft',
    `table inet narrow { chain in { type filter hook prerouting priority -500; iifname ${device} meta length > ${bytes} drop; }; }`,
  );
  return () => spaces[at].exec('nft', 'delete table inet narrow');
}

/** The segment sizes of the exit's links, as its kernel has them. */
async function segments({ spaces }: Lab): Promise<number[]> {
  const links = await spaces.exit.exec(
    'ss',
    '-Htni',
    'state',
    'established',
    '( sport = :61000 or dport = :61000 )',
  );
  return [...links.matchAll(/ mss:(\d+)/g)].map(([, mss]) => Number(mss));
}

for (const [at, bytes, dialsOut] of [
  ['exit', 1_420, false],
  ['entry', 1_420, false],
  ['entry', 1_000, false],
  ['exit', 1_420, true],
  ['entry', 1_420, true],
] as const)
  scene(`${bytes} bytes reach the ${at}${dialsOut ? ', and the exit calls back' : ''}`, async (t) => {
    const lab = await echoLab(t, 'tcp', dialsOut);
    const socket = await connected(lab);
    await narrow(lab, at, bytes);
    t.ok(await echo(socket, 300_000), 'an open connection continues');
    t.ok(await echo(await connected(lab), 300_000), 'and so does the next one');
  });

scene('small packets in the other direction do not hide it', async (t) => {
  const lab = await echoLab(t, 'tcp');
  const socket = await connected(lab);
  await narrow(lab, 'entry', 1_420);
  let received = 0;
  socket.on('data', ({ length }) => (received += length)).write(Buffer.alloc(20_000));
  const typing = setInterval(() => socket.write('x'), 100);
  t.teardown(() => clearInterval(typing));
  await t.resolves(until(() => received > 20_000, 'the echo comes', 60));
});

scene('a long path is measured before its first transfer, and the size rises again', async (t) => {
  const lab = await echoLab(t, 'tcp');
  const widen = await narrow(lab, 'entry', 1_420, '"long0"');
  await lengthen(t, lab, 100, 5);
  await lab.restart('entry', { pool: { pingEvery: 1_500 } });
  const allAre = (holds: (mss: number) => boolean) => async () => {
    const sizes = await segments(lab);
    return sizes.length >= 8 && sizes.every(holds);
  };
  await until(
    allAre((mss) => mss < 1_280),
    'the links are narrow',
    30,
  );
  const socket = await connected(lab);
  await widen();
  await until(
    async () => (await segments(lab)).filter((mss) => mss > 1_400).length >= 8,
    'they are wide',
    40,
  );
  t.ok(await echo(socket, 100_000), 'an open connection keeps working');
});

scene('the report names the size, and a path that passes only handshakes is down', async (t) => {
  const lab = await echoLab(t, 'tcp', false, true);
  const mend = await lineOf(lab).kill(1);
  await lab.restart('entry', {});
  await whenWarm(lab);
  await sleep(1_000);
  const socket = await connected(lab);
  await narrow(lab, 'exit', 1_420);
  await echo(socket, 300_000);
  t.has(await reportOn(lab.entry, 0, 'tcp', (one) => 'narrowedTo' in one), {
    phase: 'up',
    narrowedTo: 1_280,
  });
  await narrow(lab, 'entry', 300);
  const echoed = echo(socket, 300_000);
  await mend();
  t.ok(await echoed, 'the flow takes the other line');
  t.has(await reportOn(lab.entry, 0, 'tcp', ({ phase }) => phase === 'down'), {
    cause: 'size',
    carries: false,
  });
});
