/** "Callbacks" in ops/docs/carrier-format.md: an exit that only dials out. The kernel's sockets show who has dialed. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import t from 'tap';
import { consume, failure, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { ENTRY_LINK, type Lab, ONLY_OUT, SERVER, startLab } from './lab.ts';
import { whenWarm } from './quiet.ts';

t.setTimeout(600_000);

async function echoes(socket: Socket, length = 100_000): Promise<boolean> {
  const sent = randomBytes(length);
  const chunks: Buffer[] = [];
  socket.end(sent);
  await consume(socket, (chunk) => void chunks.push(chunk));
  return Buffer.concat(chunks).equals(sent);
}

const isCalledBack = async (lab: Lab) => (await lab.entry.stats()).carriers['exit']?.calledBack === true;
/** The exit's NAT may choose the port 61000 too, so the entry's own port tells who has dialed. */
async function links(lab: Lab, dialer: 'entry' | 'exit'): Promise<number> {
  const filter = dialer === 'exit' ? 'sport = :61000' : 'dport = :61000 and sport != :61000';
  return (await lab.spaces.entry.exec('ss', '-Htn', 'state', 'established', filter)).split('\n').length - 1;
}

async function talk(lab: Lab): Promise<{ socket: Socket; lives: () => Promise<boolean> }> {
  const socket = lab.dial(SERVER.v4, 5_000);
  const lives = async () => {
    const word = randomBytes(8).toString('hex');
    socket.write(word);
    return String(await once(socket, 'data')) === word;
  };
  await lives();
  return { socket, lives };
}

for (const [transport, threads] of [
  ['tcp', '4'],
  ['kcp', '1'],
] as const)
  await t.test(`over ${transport}, with ${threads} threads`, { timeout: 200_000 }, async (t) => {
    process.env['RELAY_THREADS'] = threads;
    const lab = await startLab(transport, true);
    t.teardown(() => lab.stop());
    for (const port of [5_000, 8_000]) await lab.serve(4, port, (socket) => socket.pipe(socket));
    await whenWarm(lab);
    if (transport === 'kcp')
      await until(async () => (await lab.entry.stats()).kcp['exit']?.state === 'up', 'KCP is up');
    t.ok(await isCalledBack(lab));
    t.equal(await links(lab, 'entry'), 0, 'the entry has dialed no link');

    const burst = await Promise.all(Array.from({ length: 150 }, () => echoes(lab.dial(SERVER.v4, 5_000))));
    t.ok(burst.every(Boolean), 'more connections than there are warm links');
    const overKcp = async () => ((await lab.entry.stats()).kcp['exit']?.sentBytes ?? 0) > 150 * 100_000;
    if (transport === 'kcp') await t.resolves(until(overKcp, 'they went over KCP'));
    const forbidden = lab.dial(SERVER.v4, 8_000).end('x').resume();
    t.match(await failure(forbidden), /ECONNRESET/, "the exit's routes still decide");

    const { socket, lives } = await talk(lab);
    await lab.spaces.exit.exec('conntrack', '-D', '-d', ENTRY_LINK);
    t.ok(await lives(), 'a connection outlives the state of the NAT');
    await lab.handOver('exit');
    t.ok(await lives(), 'and a restart of the exit');

    if (transport === 'tcp') {
      await lab.spaces.exit.exec('nft', 'delete table inet only_out');
      await lab.spaces.exit.exec('conntrack', '-D', '-d', ENTRY_LINK);
      t.ok(await lives(), 'and the return of a line that can be dialed');
      // The open connection may have resumed on one last link of the exit.
      await until(async () => (await links(lab, 'exit')) <= 1, 'the exit has hung up', 40);
      t.notOk(await isCalledBack(lab));
      await lab.spaces.exit.exec('nft', ONLY_OUT);
      await lab.spaces.exit.exec('conntrack', '-F');
      t.ok(await lives(), 'and the fall back to the other');
      t.ok(await isCalledBack(lab));
    }
    const ended = failure(socket);
    await lab.exit.kill();
    t.match(await ended, /ECONNRESET/, 'a crash of the exit resets it');
  });

for (const [transport, threads] of [
  ['tcp', '4'],
  ['kcp', '1'],
] as const)
  await t.test(
    `over ${transport}, while the ends disagree about uplinks`,
    { timeout: 200_000 },
    async (t) => {
      process.env['RELAY_THREADS'] = threads;
      const lab = await startLab(transport, true, true);
      t.teardown(() => lab.stop());
      await lab.serve(4, 5_000, (socket) => socket.pipe(socket));
      const isUp = async () => (await lab.entry.stats()).carriers['exit']?.phase === 'up';
      await until(isUp, 'the exit calls back', 60);
      const { lives } = await talk(lab);
      for (const [side, uplinks] of [
        ['entry', []],
        ['exit', []],
        ['entry', [2]],
        ['exit', [1]],
        ['exit', [2]],
      ] as const) {
        await lab.declare(side, uplinks);
        const when = `after the ${side} has learned of uplinks [${uplinks}]`;
        t.ok(await echoes(lab.dial(SERVER.v4, 5_000)), `a new connection works ${when}`);
        t.ok(await lives(), 'and so does an open one');
        await t.resolves(until(isUp, 'the exit counts as reached', 60));
      }
      const onFirstLine = () =>
        lab.spaces.entry.exec('ss', '-Htn', 'state', 'established', 'src', ENTRY_LINK);
      await t.resolves(
        until(async () => (await onFirstLine()) === '', 'the undeclared line has no link', 60),
      );
    },
  );

await t.test('an exit dials no entry whose links arrive', { timeout: 60_000 }, async (t) => {
  const lab = await startLab();
  t.teardown(() => lab.stop());
  await whenWarm(lab);
  await until(async () => (await links(lab, 'exit')) === 0, 'the entry has accepted nothing');
  t.notOk(await isCalledBack(lab));
});
