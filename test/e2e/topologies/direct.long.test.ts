/** Each case has its own lab. `DIRECT_CASES=ordinary-random,lossy` runs only these. */
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { changeAddress, forgetMappings } from '../../../ops/lab/routers.ts';
import { eventually } from '../scenes/cluster.ts';
import { createBranches, DIRECT_MS, FORMING_SECONDS, now } from './direct.ts';

const ORDINARY = { a: 'ordinary', b: 'ordinary' } as const;
const KINDS = ['open', 'ordinary', 'carrier', 'random'] as const;
/** Longer than a path takes to form, because an exchange through the hub and its pause take 0.28 s. */
const EXCHANGES = 40;
/** The manual's three minutes, and the time for which both ends keep their rules. */
const QUIET_SECONDS = 230;

const findsPath = (branches) => async (t: Test) => {
  const s = await createBranches(t, branches);
  await s.probe('a', 'b').turnsDirect('traffic is direct');
  s.findsNoPlaintext();
};

const findsNoPath = (branches) => async (t: Test) => {
  const s = await createBranches(t, branches);
  await s.probe('a', 'b').staysOnHub('the hub carries the traffic', EXCHANGES);
  for (const site of s.names)
    t.match(await s.arctic(site, 'status'), { code: 0 }, `status has no problem on ${site}`);
  s.findsNoPlaintext();
};

/** A random port is only of use to a peer that accepts packets from any port. */
const pairs = KINDS.flatMap((a, at) =>
  KINDS.slice(at).map((b) => [
    `${a}-${b}`,
    (b === 'random' && a !== 'open' ? findsNoPath : findsPath)({ a, b }),
  ]),
);

const CASES: Record<string, (t: Test) => Promise<void>> = {
  ...Object.fromEntries(pairs),
  'same-router': findsPath({ a: 'ordinary', b: { beside: 'a' } }),
  'ipv6-ipv6': findsPath({ a: 'ipv6', b: 'ipv6' }),

  async lossy(t) {
    const s = await createBranches(t, ORDINARY);
    const client = s.probe('a', 'b');
    if (!(await client.turnsDirect('a clean path wins'))) return;
    await s.setBetween({ rateMbit: 100, delayMs: 0.5, lossPercent: 30 });
    await sleep(FORMING_SECONDS * 1_000);
    await client.staysOnHub('with 30 % loss it loses to the hub', EXCHANGES);
    s.findsNoPlaintext();
  },

  async off(t) {
    const s = await createBranches(t, ORDINARY, '--direct-paths', 'off');
    const packets = await s.countBetween();
    await s.probe('a', 'b').staysOnHub('the hub carries the traffic', EXCHANGES);
    t.equal(await packets(), 0, 'no packet passes between the branches');
    s.findsNoPlaintext();
  },

  async 'reach-hub'(t) {
    const s = await createBranches(t, ORDINARY, '--branches-reach', 'hub');
    const packets = await s.countBetween();
    const client = s.probe('a', 'b');
    await sleep(FORMING_SECONDS * 1_000);
    for (const kind of ['ping', 'udp', 'tcp'])
      t.strictSame(new Set(client.record(kind).map(({ ms }) => ms)), new Set([Infinity]), `${kind} fails`);
    t.equal(await packets(), 0, 'no packet passes between the branches');
    s.findsNoPlaintext();
  },

  async link(t) {
    const s = await createBranches(t, ORDINARY);
    const packets = await s.countBetween();
    await s.command('sites', 'link', 'a', 'b');
    await sleep(FORMING_SECONDS * 1_000);
    t.ok((await packets()) > 0, 'the idle branches exchange packets');
    const [first] = await s.probe('a', 'b', ['ping']).next('ping', 1, 0);
    t.ok(first < DIRECT_MS, `the first ping is direct, in ${first} ms`);
    s.findsNoPlaintext();
  },

  async standby(t) {
    const s = await createBranches(t, { a: 'ordinary', dr: 'open' });
    await s.probe('a', 'dr').turnsDirect("a branch reaches the standby's LAN directly");
    s.findsNoPlaintext();
  },

  async 'new-address'(t) {
    const s = await createBranches(t, ORDINARY);
    if (!(await s.probe('a', 'b').turnsDirect('traffic is direct'))) return;
    const client = s.probe('a', 'b', ['session']);
    await client.turnsDirect('a connection opens on the path');
    await changeAddress(s.lab, 'a');
    await client.next('session', 10, now());
    const failed = client.record('session').filter(({ ms }) => ms === Infinity);
    t.strictSame(failed, [], 'the connection survives, and its bytes are intact');
    s.findsNoPlaintext();
  },

  async cut(t) {
    const s = await createBranches(t, ORDINARY);
    if (!(await s.probe('a', 'b').turnsDirect('traffic is direct'))) return;
    const client = s.probe('a', 'b', ['session']);
    await client.turnsDirect('a connection opens on the path');
    await s.setBetween('cut');
    const cutAt = now();
    await eventually(
      'the connection ends',
      async () => client.record('session').at(-1).ms === Infinity,
      60_000,
    );
    t.ok(now() - cutAt < 29, `it is reset after ${(now() - cutAt).toFixed(1)} s, before the client gives up`);
    const { stdout } = await s.arctic('hq', 'history', '--since', '1m');
    t.notMatch(stdout, /unreachable/, 'no site was unreachable');
    s.findsNoPlaintext();
  },

  async 'second-link'(t) {
    const s = await createBranches(t, ORDINARY, '--direct-paths', 'off');
    const client = s.probe('a', 'b', ['ping']);
    await s.command('sites', 'link', 'a', 'b');
    await client.turnsDirect('a link needs no setting', now(), 2 * FORMING_SECONDS);
    await s.command('sites', 'unlink', 'a', 'b');
    await forgetMappings(s.lab, 'a');
    await client.staysOnHub('the hub carries the traffic again', 5);
    const since = now();
    await s.command('sites', 'link', 'a', 'b');
    await client.turnsDirect('the link returns', now(), 2 * FORMING_SECONDS);
    const lost = client.record('ping', since).filter(({ ms }) => ms === Infinity);
    t.strictSame(lost, [], 'no packet takes it too early');
  },

  async restarts(t) {
    const s = await createBranches(t, ORDINARY);
    const others = s.probe('a', 'b');
    if (!(await others.turnsDirect('traffic is direct'))) return;
    const client = s.probe('a', 'b', ['session']);
    await client.turnsDirect('a connection opens on the path');
    for (const site of ['a', 'b']) {
      await s.lab.restartAgent(site);
      await client.next('session', 10, now());
      await others.turnsDirect(`the path returns after a restart of ${site}`, now(), 3 * FORMING_SECONDS);
    }
    const since = new Date().toISOString();
    await s.lab.restartAgent('hq', async () => {
      await sleep(FORMING_SECONDS * 1_000);
      await others.turnsDirect('it needs no hub', now(), 2);
    });
    const wasDown = async (asked: string, to: string) => {
      const query = new URLSearchParams({ address: s.lanOf(to).address, from: s.lanOf('a').address, since });
      const { periods } = await s.call(asked, 'GET', `/v1/history/flow?${query}`);
      return periods.some(({ outcome }) => outcome === 'down');
    };
    t.strictSame(
      [await wasDown('a', 'hq'), await wasDown('a', 'b')],
      [true, false],
      'only a flow to the hub was down',
    );
    await eventually("the hub's copy of the record agrees", async () => !(await wasDown('hq', 'b')), 60_000);
    const failed = client.record('session').filter(({ ms }) => ms === Infinity);
    t.strictSame(failed, [], 'the connection survives all three');
    s.findsNoPlaintext();
  },

  ...(process.env['ARCTIC_LONG'] && {
    async quiet(t) {
      const s = await createBranches(t, ORDINARY);
      const client = s.probe('a', 'b');
      if (!(await client.turnsDirect('traffic is direct'))) return;
      await client.stop();
      await sleep(QUIET_SECONDS * 1_000);
      const packets = await s.countBetween();
      await sleep(40_000);
      t.equal(await packets(), 0, 'a quiet pair sends nothing');
      for (const site of ['a', 'b']) {
        const { stdout } = await s.lab.exec(site, ['ip', '-o', 'link']);
        t.equal(stdout.match(/arctun/g)?.length, 1, `${site} has only its tunnel to the hub`);
      }
      await s.probe('b', 'a').turnsDirect('new traffic finds a new path');
    },
  }),
};

for (const name of process.env['DIRECT_CASES']?.split(',') ?? Object.keys(CASES)) {
  if (!(name in CASES)) throw new Error(`no case ${name}, only ${Object.keys(CASES).join(', ')}`);
  t.test(name, { timeout: 480_000 }, CASES[name]);
}
