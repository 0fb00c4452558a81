/** Outages are dated by the time in which a site was not heard. The witness is the test's own record of what it did. */
import t from 'tap';
import { atDesk } from './desk.ts';

const TOLERANCE_MS = 2_000;

/** The line of london fails for each of `lengths`. */
async function cuts({ acts, now, sleep }, lengths: readonly number[], pauseMs: number) {
  const truth = [];
  for (const length of lengths) {
    const from = now();
    const mend = await acts.cut(['london/wan0']);
    await sleep(length);
    await mend();
    truth.push({ from, until: now() });
    await sleep(pauseMs);
  }
  return truth;
}

const outagesIn = async ({ json }, site: string, since: string) =>
  (await json(site, `history --since ${since}`)).entries.filter(({ kind }) => kind !== 'change');

function matches(t, entries, truth) {
  t.equal(entries.length, truth.length, entries.map(({ text }) => text).join('\n'));
  for (const [at, { from, until }] of truth.entries()) {
    const errors = [Date.parse(entries[at]?.time) - from, Date.parse(entries[at]?.until) - until];
    t.ok(
      errors.every((ms) => Math.abs(ms) <= TOLERANCE_MS),
      `outage ${at} is off by ${errors.join(' and ')} ms`,
    );
  }
}

await t.test('each failure of a line is one outage, and no port is blamed', (t) =>
  atDesk(t, 'full', async (desk) => {
    await desk.addService('web', 'hq', 'london', '10.91.2.10/32');
    await desk.addService('mail', 'rome', 'london', '10.91.2.11/32');
    await desk.sleep(60_000);
    const since = desk.time();
    const truth = await cuts(
      desk,
      [5_000, 8_000, 8_000, 45_000, 8_000, 6_000, 8_000, 8_000, 20_000, 8_000],
      12_000,
    );
    await desk.sleep(60_000);
    for (const site of ['hq', 'london']) {
      const entries = await outagesIn(desk, site, since);
      matches(t, entries, truth);
      for (const one of entries) t.has(one, { sites: [{ name: 'london' }], cause: 'peer-unreachable' });
    }
    await desk.acts.restart('hq');
    await desk.settle();
    matches(t, (await outagesIn(desk, 'hq', since)).slice(0, truth.length), truth);

    const reports = async () =>
      (await outagesIn(desk, 'hq', since)).map(({ time, until, details }) => [time, until, details.length]);
    const before = await reports();
    await desk.json('hq', 'peers update london --name leeds');
    await desk.settle();
    t.same(await reports(), before, 'a rename changes no outage');
  }),
);

await t.test('a closed UDP port is no outage', (t) =>
  atDesk(t, 'full', async (desk) => {
    await desk.addService('web', 'hq', 'london', '10.91.2.10/32');
    await desk.sleep(60_000);
    const since = desk.time();
    const open = await desk.acts.closePorts('london', { udp: true });
    await desk.sleep(90_000);
    await open();
    await desk.sleep(60_000);
    t.same(await desk.json('hq', 'events list --type peer.silence_began'), []);
    t.notOk((await outagesIn(desk, 'hq', since)).some(({ cause }) => cause === 'peer-unreachable'));
  }),
);

await t.test('a power cut is told from a crash, and both are dated by the peer', (t) =>
  atDesk(t, 'full', async (desk) => {
    await desk.addService('web', 'hq', 'london', '10.91.2.10/32');
    await desk.sleep(200_000);
    const since = desk.time();
    const truth = [];
    const host = desk.world.host('london');
    for (const isPowerCut of [true, false]) {
      const from = desk.now();
      await host.kill(isPowerCut);
      await desk.sleep(60_000);
      await (isPowerCut ? host.boot() : Promise.resolve());
      await desk.acts.start('london');
      truth.push({ from, until: desk.now() });
      await desk.sleep(200_000);
    }
    const entries = await outagesIn(desk, 'hq', since);
    matches(t, entries, truth);
    t.match(entries, [{ text: /lost power/ }, { text: /crashed/ }]);
  }),
);
