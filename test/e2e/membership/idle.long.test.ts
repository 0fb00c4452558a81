/** The cost of an idle pair with default settings. The witnesses are the kernel's counters of its line, its disk and its threads. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { addService, openSilent } from '../../../ops/bench/tcp-lab.ts';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { watchLine } from '../../../ops/lab/line-counters.ts';
import { wakeUps } from '../../../ops/lab/process-counters.ts';
import { releaseCommand, releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, type TestCluster } from '../scenes/cluster.ts';

/** The last figure is the limit in MB a day. A silent connection keeps the pools full, and costs a PING every 5 s. */
const SCENES = [
  ['tcp', 0, 5],
  ['kcp', 0, 6],
  ['auto', 0, 6],
  ['tcp', 1, 13],
  ['kcp', 1, 15],
] as const;
/** Gossip, the tunnel and the pools are idle a minute after the last change or connection. */
const SETTLE_MS = 90_000;
const SECONDS = 200;
const DAYS = SECONDS / 86_400;
t.jobs = SCENES.length + 2;
t.setTimeout(1_800_000);

async function addBothDirections(cluster: TestCluster, transport: string): Promise<void> {
  const [client, server] = ['client', 'server'].map((name) => cluster.lab.host(name).address.ipv4);
  await addService(cluster, transport, server);
  const call = callerOf(cluster.member(0));
  const [id] = /svc_\w+/.exec(await call('GET', '/v1/services')) ?? [];
  await call('POST', `/v1/services/${id}/reverse`, { client_cidrs: [`${client}/32`] });
}

for (const [transport, connections, limit] of SCENES) {
  const name = `${transport} in each direction, with ${connections} silent connections`;
  t.test(name, { timeout: 500_000 }, async (t) => {
    const cluster = await createCluster({ link: { rateMbit: 30, delayMs: 30 } });
    const { lab } = cluster;
    t.teardown(() => lab.destroy());
    await addBothDirections(cluster, transport);
    const speak = await openSilent(lab, connections);
    const counters = await watchLine(lab, 'entry');
    const { pid } = cluster.member(0).agent.process;
    await sleep(SETTLE_MS);
    const [start, woken] = [counters(), wakeUps(pid)];
    await sleep(SECONDS * 1_000);
    const end = counters();
    const aDay = (end.sent + end.received - start.sent - start.received) / DAYS / 1e6;
    t.ok(aDay <= limit, `${aDay.toFixed(1)} MB a day`);
    const aSecond = (wakeUps(pid) - woken) / SECONDS;
    if (connections === 0) t.ok(aSecond <= 10, `${aSecond.toFixed(1)} wake-ups a second`);
    await t.resolves(speak(), 'the connections still work');
  });
}

for (const release of releasesToTest())
  t.test(`${release} keeps an idle peer's links, and records nothing`, { timeout: 900_000 }, async (t) => {
    const older = await releaseCommand(release);
    const cluster = await createCluster({
      programOf: async ({ name }) => (name === 'exit' ? older : arcticCommand()),
    });
    const { lab } = cluster;
    t.teardown(() => lab.destroy());
    await addBothDirections(cluster, 'auto');
    const state = async () => ({
      links: (await lab.exec('entry', ['ss', '-Htn', 'state', 'established', 'dport', '=', ':61000'])).stdout
        .match(/\S+:\d+/g)
        ?.sort(),
      events: await Promise.all(cluster.members.map((member) => callerOf(member)('GET', '/v1/events'))),
    });
    await sleep(SETTLE_MS);
    const before = await state();
    t.equal(before.links?.length, 2 * 2, 'the entry has two links');
    await sleep(SECONDS * 1_000);
    t.same(await state(), before);
  });

t.test('the disk rests, and a crash is still dated to 10 s', { timeout: 500_000 }, async (t) => {
  const sh = (...words: string[]) => execFileSync(words[0], words.slice(1), { encoding: 'utf8' }).trim();
  const directory = mkdtempSync(join(tmpdir(), 'arctic-flash-'));
  const [image, volume] = [join(directory, 'image'), join(directory, 'volume')];
  mkdirSync(volume);
  sh('mkfs.ext4', '-q', '-b', '4096', '-E', 'lazy_itable_init=0,lazy_journal_init=0', image, '300M');
  sh('mount', '-o', 'loop', image, volume);
  const env = { DATA_DIR: join(volume, 'data') };
  const cluster = await createCluster({ envOf: async ({ name }) => (name === 'entry' ? env : {}) });
  const { lab } = cluster;
  t.teardown(async () => {
    await lab.destroy();
    sh('umount', '-l', volume);
    rmSync(directory, { recursive: true });
  });
  await addService(cluster, 'auto', lab.host('server').address.ipv4);
  const device = basename(sh('findmnt', '-no', 'SOURCE', volume));
  // Documentation/block/stat.rst: written sectors.
  const sectors = () => Number(readFileSync(`/sys/block/${device}/stat`, 'utf8').trim().split(/\s+/)[6]);

  await sleep(SETTLE_MS);
  // The measurements are saved when an hour ends. test/unit/measurements/budget.test.ts counts that.
  const hourLeftMs = 3_600_000 - (Date.now() % 3_600_000);
  if (hourLeftMs < (SECONDS + 30) * 1_000) await sleep(hourLeftMs + 5_000);
  sh('sync', '-f', volume);
  await sleep(6_000);
  const before = sectors();
  await sleep(SECONDS * 1_000);
  t.equal(sectors() - before, 0, 'no sector is written');

  const { agent, token } = cluster.member(0);
  const killedAt = Date.now();
  agent.kill('SIGKILL');
  await agent.process.ended;
  const next = await lab.startAgent('entry', { env });
  const { text } = await next.request('GET', '/v1/events?type=agent.crashed', { token });
  const early = killedAt - Date.parse(/"last_alive_at":"([^"]+)"/.exec(text)?.[1] ?? '');
  t.ok(early >= 0 && early <= 10_500, `the crash is dated ${early} ms early`);
});
