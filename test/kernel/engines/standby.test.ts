/** A standby at rest, with a turn of 1.5 s in place of a minute. The witness is the kernel's counter of its interface. */
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import type { TproxyConfig } from '../../../src/engines/tproxy/contract.ts';
import { connected, echo, echoLab, reportOn } from './echoes.ts';
import type { Lab } from './lab.ts';
import { lineOf } from './line.ts';

t.jobs = 3;
t.setTimeout(300_000);
const scene = (name: string, run: (t: Test) => Promise<void>) => t.test(name, { timeout: 120_000 }, run);

const TURN_MS = 1_500;
const TURNS = 12;
/** 2.5 MB a day. */
const BYTES_PER_TURN = 2_500_000 / 1_440;

async function declare(lab: Lab, change: (paths: Paths) => Paths): Promise<void> {
  for (const host of [lab.exit, lab.entry]) {
    const config = (await host.call({ verb: 'configured' })) as TproxyConfig;
    const peers = config.peers.map((peer) => ({ ...peer, paths: change(peer.paths ?? []) }));
    await host.call({ verb: 'configure', config: { ...config, peers } });
  }
}
type Paths = NonNullable<TproxyConfig['peers'][number]['paths']>;

/** The second line is a standby that two more paths share. */
async function resting(t: Test, transport: 'tcp' | 'kcp', dialsOut: boolean): Promise<Lab> {
  const lab = await echoLab(t, transport, dialsOut, true);
  for (const side of ['exit', 'entry'] as const) {
    await lab.spaces[side].exec(
      'sysctl',
      '-qw',
      `net.ipv6.conf.${side === 'exit' ? 'n1' : 'x1'}.disable_ipv6=1`,
    );
    await lab.restart(side, {
      silenceTimeout: TURN_MS,
      pool: { pingEvery: TURN_MS / 4, idleTimeout: TURN_MS },
    });
  }
  await declare(lab, (paths) => paths.map((path, at) => ({ ...path, standby: at === 1, sharers: 3 })));
  await sleep(6_000);
  return lab;
}

/** Of IP packets in both directions, for all three paths. */
async function bytesPerTurn({ spaces }: Lab): Promise<number> {
  const chain = (hook: string, way: string) =>
    `chain ${hook} { type filter hook ${hook} priority -600; ${way}ifname x1 counter; }`;
  await spaces.entry.exec(
    'nft',
    `table ip cost { ${chain('prerouting', 'i')}; ${chain('postrouting', 'o')}; }`,
  );
  await sleep(TURNS * TURN_MS);
  const counts = [...(await spaces.entry.exec('nft', 'list table ip cost')).matchAll(/bytes (\d+)/g)];
  return (3 * counts.reduce((sum, [, bytes]) => sum + Number(bytes), 0)) / TURNS;
}

for (const [transport, dialsOut] of [
  ['tcp', false],
  ['kcp', false],
  ['kcp', true],
] as const)
  scene(
    `${transport}${dialsOut ? ', the exit calls back' : ''}: it keeps its budget, and takes over`,
    async (t) => {
      const lab = await resting(t, transport, dialsOut);
      const socket = await connected(lab);
      const bytes = await bytesPerTurn(lab);
      t.ok(bytes > 0 && bytes <= BYTES_PER_TURN, `${bytes} bytes a turn`);
      for (const host of [lab.entry, lab.exit])
        t.has(await reportOn(host, 1, 'tcp'), { phase: 'up', carries: false });
      await echo(socket);
      await lineOf(lab).kill(0);
      t.ok(await echo(socket));
      await t.resolves(reportOn(lab.entry, 1, transport, ({ carries }) => carries));
    },
  );

scene('both ends find a dead one, and its return', async (t) => {
  const lab = await resting(t, 'kcp', false);
  const mend = await lineOf(lab).kill(1);
  for (const host of [lab.entry, lab.exit])
    t.has(await reportOn(host, 1, 'tcp', ({ phase }) => phase === 'down'), { cause: 'silent' });
  await mend();
  for (const host of [lab.entry, lab.exit])
    await t.resolves(reportOn(host, 1, 'tcp', ({ phase }) => phase === 'up'));
});

scene('it does not carry when a wrong declaration is taken back', async (t) => {
  const lab = await resting(t, 'tcp', false);
  const [ofExit, config] = (await Promise.all(
    [lab.exit, lab.entry].map((host) => host.call({ verb: 'configured' })),
  )) as [TproxyConfig, TproxyConfig];
  const mend = await lineOf(lab).kill(0);
  // At both ends, or the exit would call back on the standby, which then rightly carries.
  await declare(lab, (paths) => paths.slice(0, 1));
  await reportOn(lab.entry, 0, 'tcp', ({ phase }) => phase !== 'up');
  await reportOn(lab.entry, 0, 'tcp', ({ phase }) => phase === 'down');
  await sleep(3_300);
  await lab.exit.call({ verb: 'configure', config: ofExit });
  await mend();
  await lab.entry.call({ verb: 'configure', config });
  const seen = new Set<boolean | undefined>();
  for (let looks = 0; looks < 40; looks += 1, await sleep(100))
    seen.add((await reportOn(lab.entry, 1, 'tcp'))?.carries);
  t.same([...seen], [false]);
});

for (const dialsOut of [false, true])
  scene(
    `${dialsOut ? 'a calling' : 'an'} exit that moves to a path with old failures is not down at once`,
    async (t) => {
      const lab = await echoLab(t, 'tcp', dialsOut, true);
      const isDown = async () => Object.values((await lab.entry.stats()).carriers)[0]?.phase === 'down';
      const socket = await connected(lab);
      await lineOf(lab).kill(1);
      while (((await reportOn(lab.entry, 1, 'tcp'))?.failingFor ?? 0) < 12_000) {
        await echo(socket);
        await sleep(200);
      }
      const moved = performance.now();
      await declare(lab, (paths) => paths.slice(1));
      while (!(await isDown())) await sleep(20);
      const ms = performance.now() - moved;
      // 5 s, counted from the relay's last beat.
      t.ok(ms >= 4_500, `down after ${ms.toFixed(0)} ms`);
    },
  );
