/** Idle links cost little. The witness is the kernel's counter of the entry's interface. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { wakeUps } from '../../../ops/lab/process-counters.ts';
import type { TproxyConfig } from '../../../src/engines/tproxy/contract.ts';
import { readAll, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { connected, echoLab } from './echoes.ts';
import { type Lab, SERVER, startLab } from './lab.ts';
import { emulate, lineOf } from './line.ts';
import { whenQuiet, whenWarm } from './quiet.ts';

t.jobs = 4;

/** Both directions together. */
function countOn(lab: Lab, device: string): { readonly bytes: number; readonly packets: number } {
  const row = readFileSync(`/proc/${lab.entry.pid}/net/dev`, 'utf8').split(`${device}:`)[1] ?? '';
  const figures = row.trim().split(/\s+/);
  const both = (at: number): number => Number(figures[at]) + Number(figures[at + 8]);
  return { bytes: both(0), packets: both(1) };
}

const dialed = async (lab: Lab): Promise<number> => (await lab.entry.stats()).carriers['exit']?.dialed ?? 0;

t.test('idle links stay open with one PING each in 40 s, and no keepalive', async (t) => {
  const lab = await startLab();
  t.teardown(() => lab.stop());
  // A tenth of the default times.
  const times = { pool: { pingEvery: 1_500 }, link: { userTimeout: 3_000 }, silenceTimeout: 6_000 };
  for (const side of ['exit', 'entry'] as const) await lab.restart(side, times);
  await whenWarm(lab);
  const [before, links, begun] = [countOn(lab, 'x0'), await dialed(lab), performance.now()];
  await sleep(7_000);
  const packets = countOn(lab, 'x0').packets - before.packets;
  const rounds = (performance.now() - begun) / 4_000;
  // PING, PONG and ACK on eight links. One link's own turns and neighbour discovery come on top.
  t.ok(packets <= rounds * 8 * 3 + 30, `${packets} packets`);
  t.equal(await dialed(lab), links, 'the exit has closed none');
});

/** A tenth of the default times. */
const IDLE = { pool: { pingEvery: 1_500, idleTimeout: 1_000, idleAfter: 1_500 }, silenceTimeout: 6_000 };

/** Of both directions, as the entry's kernel lists them. */
const openLinks = async ({ spaces }: Lab): Promise<string[]> =>
  (await spaces.entry.exec('ss', '-Htn', 'state', 'established', 'dst', '10.71.2.0/24'))
    .split('\n')
    .flatMap((row) => row.trim().split(/\s+/).slice(2).join() || [])
    .sort();
const whenOpen = (lab: Lab, count: number) =>
  until(async () => (await openLinks(lab)).length === count, `${count} links are open`);

t.test('an idle pool shrinks, serves the next flow at once and grows again', async (t) => {
  const lab = await echoLab(t);
  for (const side of ['exit', 'entry'] as const) await lab.restart(side, IDLE);
  await whenOpen(lab, 2);
  const kept = await openLinks(lab);
  await sleep(7_000);
  t.same(await openLinks(lab), kept, 'the exit has closed none, and has not called back');
  const mend = await lineOf(lab).fault('no_dials', 'tcp flags syn / syn,ack drop');
  await t.resolves(connected(lab), 'the flow needs no dial');
  await mend();
  await t.resolves(whenOpen(lab, 9));
});

t.test('an idle relay sleeps', async (t) => {
  const lab = await echoLab(t, 'kcp');
  await lab.restart('entry', { threads: 4 });
  // A busy thread wakes six times a second, and the first one eleven times.
  let aSecond = Number.POSITIVE_INFINITY;
  for (let looks = 0; looks < 6 && aSecond >= 8; looks += 1) {
    const [before, begun] = [wakeUps(lab.entry.pid, 'arctic-relay'), performance.now()];
    await sleep(4_000);
    aSecond = ((wakeUps(lab.entry.pid, 'arctic-relay') - before) * 1_000) / (performance.now() - begun);
  }
  t.ok(aSecond > 0 && aSecond < 8, `four threads wake ${aSecond.toFixed(1)} times a second`);
});

t.test('links in both directions share their proof, and dead ones are still replaced', async (t) => {
  const lab = await echoLab(t);
  for (const side of ['exit', 'entry'] as const) await lab.restart(side, IDLE);
  const [near, far] = (await Promise.all(
    [lab.entry, lab.exit].map((host) => host.call({ verb: 'configured' })),
  )) as [TproxyConfig, TproxyConfig];
  const back = (service: object, peerId: string) => [{ ...service, serviceId: 'back', peerId }];
  await lab.entry.call({ verb: 'configure', config: { ...near, exits: back(far.exits[0], 'exit') } });
  await lab.exit.call({ verb: 'configure', config: { ...far, entries: back(near.entries[0], 'entry') } });
  await sleep(4_000);
  await whenOpen(lab, 4);
  const kept = await openLinks(lab);
  const chain = (hook: string) =>
    `chain ${hook} { type filter hook ${hook} priority -600; ip protocol tcp counter; }`;
  await lab.spaces.entry.exec('nft', `table ip cost { ${chain('input')}; ${chain('output')}; }`);
  const begun = performance.now();
  await sleep(8_000);
  const counts = [...(await lab.spaces.entry.exec('nft', 'list table ip cost')).matchAll(/packets (\d+)/g)];
  const packets = counts.reduce((sum, [, count]) => sum + Number(count), 0);
  // Each end sends a frame every 2 s, and gets TCP's acknowledgement. With PING and PONG it would be three packets.
  t.ok(packets <= 2 * 2 * ((performance.now() - begun) / 2_000 + 1), `${packets} packets`);
  t.same(await openLinks(lab), kept);

  const { dialed: before } = (await lab.entry.stats()).carriers['exit'];
  const ports = kept.flatMap((row) => /^[^,]+:(\d+),.*:61000$/.exec(row)?.[1] ?? []);
  await lineOf(lab).fault('forgotten', `tcp sport { ${ports} } drop`);
  await t.resolves(until(async () => (await dialed(lab)) >= before + 2, 'both links are replaced'));
});

t.test(
  'an exit that refuses is dialed once in each backoff, and the first link fills the pool',
  async (t) => {
    const lab = await startLab();
    t.teardown(() => lab.stop());
    const mend = await lineOf(lab).fault('refusing', 'tcp dport 61000 reject with tcp reset');
    await lab.restart('entry', {});
    await sleep(4_000);
    // Eight at first, and then one after each of 50 ms to 2 s.
    const { failed } = (await lab.entry.stats()).carriers['exit'];
    t.ok(failed > 0 && failed <= 8 + 8, `${failed} dials`);
    await mend();
    await t.resolves(whenWarm(lab));
  },
);

t.test('a new session trains its links only after a bulk flow', async (t) => {
  const TRAINED = 100_000;
  const lab = await startLab();
  t.teardown(() => lab.stop());
  await emulate(t, lab, 100, 5);
  const bytes = (): number => countOn(lab, 'long0').bytes;

  /** Bytes from the step until the pool is warm and the line is quiet. */
  async function costOf(step: () => Promise<unknown>): Promise<number> {
    const before = bytes();
    await step();
    await whenWarm(lab);
    await until(async () => bytes() === (await sleep(500).then(bytes)), 'the line is quiet');
    return bytes() - before;
  }
  async function renew(): Promise<void> {
    const [old, links] = [lab.sessionId(), await dialed(lab)];
    await lab.agree();
    for (const side of ['entry', 'exit'] as const) await lab.retire(side, old, 'renewed');
    await until(async () => (await dialed(lab)) >= links + 8, 'the links are replaced');
  }
  async function fetch(port: number, size: number): Promise<void> {
    await lab.serve(4, port, (socket) => socket.resume().end(Buffer.alloc(size)));
    await readAll(lab.dial(SERVER.v4, port).end());
    await whenQuiet(lab);
  }

  await lab.restart('exit', {});
  t.ok((await costOf(() => lab.restart('entry', {}))) > TRAINED, 'the first links are trained');
  await fetch(5_000, 1_000);
  // No more links are trained within 10 s anyway.
  await sleep(10_000);
  const idle = await costOf(renew);
  t.ok(idle < 20_000, `a renewal at rest costs ${idle} bytes`);
  await fetch(5_001, 1_000_000);
  t.ok((await costOf(renew)) > TRAINED);
});
