/** Each path of KCP has its own socket, and tries another source port after silence. */
import t, { type Test } from 'tap';
import type { FlowView } from '../../../src/engines/tproxy/contract.ts';
import { until } from '../../unit/engines/tproxy/stream-ends.ts';
import { connected, echo, echoLab, reportOn } from '../engines/echoes.ts';
import type { Lab } from '../engines/lab.ts';
import { lineOf } from '../engines/line.ts';

t.jobs = 3;
t.setTimeout(300_000);
const scene = (name: string, run: (t: Test) => Promise<void>) => t.test(name, { timeout: 120_000 }, run);

/** Until a connection gets an answer over KCP. */
async function whenCarried(lab: Lab): Promise<void> {
  const socket = await connected(lab);
  async function isOnKcp(): Promise<boolean> {
    const flows = (await lab.entry.call({ verb: 'flows' })) as readonly FlowView[];
    return flows.every(({ path }) => path?.transport === 'kcp');
  }
  // Only a connection that moves data changes its transport.
  const carries = async () => (await Promise.all([isOnKcp(), echo(socket).then(isOnKcp)])).every(Boolean);
  await until(carries, 'KCP carries', 25);
  socket.end().resume();
}

for (const dialsOut of [false, true])
  scene(`a NAT keeps a dead translation of the ${dialsOut ? 'exit' : 'entry'}'s port`, async (t) => {
    const lab = await echoLab(t, 'kcp', dialsOut);
    await whenCarried(lab);
    await lab.spaces[dialsOut ? 'exit' : 'entry'].exec(
      'nft',
      'table inet stale { chain out { type filter hook postrouting priority 0; udp sport 61000 drop; }; }',
    );
    await t.resolves(whenCarried(lab));
  });

scene("a firewall that passes only the relay's port still works after silence", async (t) => {
  const lab = await echoLab(t, 'kcp');
  await whenCarried(lab);
  const line = lineOf(lab);
  await line.fault('strict', 'udp sport != 61000 counter drop');
  await line.fault('strict', 'udp dport != 61000 drop');
  const mend = await line.fault('quiet', 'udp sport 61000 drop');
  (await connected(lab)).end().resume();
  const hasTried = async () =>
    /packets [1-9]/.test(await lab.spaces.exit.exec('nft', 'list table inet strict'));
  await until(hasTried, 'the entry tries another port', 30);
  await mend();
  await t.resolves(whenCarried(lab));
});

scene('a modem that takes no packets holds up only its own path', async (t) => {
  const lab = await echoLab(t, 'kcp', false, true);
  for (const line of [0, 1] as const) await reportOn(lab.entry, line, 'kcp', ({ phase }) => phase === 'up');
  const socket = await connected(lab);
  await echo(socket, 5_000_000);
  const { entry } = lab.spaces;
  await entry.exec('tc', ...'qdisc add dev x0 root handle 1: tbf rate 1kbit burst 70000 limit 1'.split(' '));
  await entry.exec('tc', ...'qdisc add dev x0 parent 1:1 pfifo limit 10240'.split(' '));
  await entry.exec('ping', ...'-qf -l 100 -c 100 -w 1 -s 1400 10.71.2.2'.split(' ')).catch(() => undefined);
  t.ok(await echo(socket, 5_000_000));
  t.has(await reportOn(lab.entry, 0, 'kcp', ({ phase }) => phase === 'down'), { cause: 'stalled' });
  const listeners = (await lab.entry.stats()).threads.map(() => false);
  const queues = (await entry.exec('ss', '-Hua4n', 'sport = :61000')).trim().split('\n');
  t.same(
    queues.map((row) => Number(row.split(/\s+/)[2]) > 0).sort(),
    [...listeners, false, true],
    'one socket has a queue',
  );
  t.has(await reportOn(lab.entry, 1, 'kcp'), { phase: 'up', carries: true });
});
