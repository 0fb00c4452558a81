/**
 * The branches a and b are close to each other, and the hub hq is far from both. The witnesses are the clients' round trips, the
 * counters of the hub's line, and a capture at the provider.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { seenFromCore, setBetween } from '../../../ops/lab/between.ts';
import type { LinkOptions } from '../../../ops/lab/lab.ts';
import type { Router } from '../../../ops/lab/routers.ts';
import { applied } from '../scenes/barrier.ts';
import { eventually } from '../scenes/cluster.ts';
import { createSites, within } from './site.ts';

const HUB_DELAY_MS = 45;
/** An exchange that passes the hub in either direction crosses its line twice, so a faster one is direct both ways. */
export const DIRECT_MS = 2 * HUB_DELAY_MS;
export const HUB_ROUND_TRIP_MS = 4 * HUB_DELAY_MS;
/** The manual's promise, from the first packet to a direct path. */
export const FORMING_SECONDS = 10;

/** The clock of direct.py, in seconds. */
export const now = () => Number(process.hrtime.bigint()) / 1e9;

/** @param branches the line of each site but the hub. The site `dr` becomes the standby. */
export async function createBranches(
  t: Test,
  branches: Readonly<Record<string, Router | 'open'>>,
  ...connectFlags: string[]
) {
  const names = ['hq', ...Object.keys(branches)];
  const s = await createSites(t, Object.fromEntries(names.map((name) => [name, 'public'])), {
    descriptorStore: true,
    uplinks: { hq: [{ rateMbit: 100, delayMs: HUB_DELAY_MS }] },
    routers: Object.fromEntries(Object.entries(branches).filter(([, line]) => line !== 'open')),
  });
  const { lab } = s;
  const python = (host: string, script: string, ...argv: string[]) =>
    lab.spawn(host, ['python3', '-S', join(import.meta.dirname, script), ...argv]);
  const lanHost = (site: string) => lab.host(s.lanOf(site).host).address;
  async function command(...argv: string[]): Promise<void> {
    const { code, stderr } = await s.arctic('hq', ...argv);
    if (code !== 0) throw new Error(`arctic ${argv.join(' ')}: ${stderr}`);
    await applied(s.members);
  }

  await s.call('hq', 'PUT', '/v1/cluster/admission', { invitation_required: true });
  for (const name of ['a', 'b'].filter((one) => one in branches))
    await s.call('hq', 'PUT', `/v1/peers/${s.idOf(name)}`, { role: 'limited' });
  for (const name of names)
    await s.call('hq', 'POST', '/v1/sites', {
      name,
      gateway_ids: [s.idOf(name)],
      networks: [s.lanOf(name).network, lanHost(name).ipv6.replace(/\w+$/, '/64')],
    });
  await command('sites', 'connect', ...('dr' in branches ? ['--standby-hub', 'dr'] : []), ...connectFlags);
  const capture = python('core', '../cluster/capture.py', ...names.map((name) => lanHost(name).ipv4));
  await capture.prints(/ready/);
  await Promise.all(
    Object.keys(branches).map((name) =>
      within(`${name} reaches the hub`, () =>
        lab.exec(s.lanOf(name).host, ['ping', '-c1', '-W1', s.lanOf('hq').address]),
      ),
    ),
  );

  /** The agents' own account of their paths. It explains a failure, and decides nothing. */
  async function diagnostics() {
    const eventsOf = async (name: string) =>
      (await s.call(name, 'GET', '/v1/events?type=site.way_changed')).events.map((one) =>
        JSON.stringify(one),
      );
    const accounts = names.map(async (name) => [name, await eventsOf(name).catch(String)]);
    return Object.fromEntries(await Promise.all(accounts));
  }

  /** Repeats these exchanges of direct.py between two LANs. */
  function probe(from: string, to: string, kinds = ['ping', 'udp', 'tcp']) {
    const client = python(s.lanOf(from).host, 'direct.py', s.lanOf(to).address, ...kinds);
    /** The finished exchanges that began after a time. A failed one took forever. */
    const record = (kind: string, since = 0) =>
      client
        .output()
        .split('\n')
        .slice(0, -1)
        .map((line) => line.split(' '))
        .filter(([name, at]) => name === kind && Number(at) > since)
        .map(([, at, ms]) => ({ at: Number(at), ms: Number(ms) }));
    /** The milliseconds of the first `count` exchanges after a time. */
    const next = (kind: string, count: number, since = now()) =>
      eventually(
        `${count} times ${kind}`,
        async () => {
          const times = record(kind, since).map(({ ms }) => ms);
          return times.length >= count && times.slice(0, count);
        },
        60_000,
      );
    const begin = async () => {
      await Promise.all(kinds.map((kind) => next(kind, 1, 0)));
      return Math.min(...kinds.map((kind) => record(kind)[0].at));
    };
    return {
      record,
      next,
      stop: () => client.stop(),
      /** Asserts that each kind has a direct round trip in time. The time counts from the first packet by default. */
      async turnsDirect(title: string, since?: number, seconds = FORMING_SECONDS): Promise<boolean> {
        const start = since ?? (await begin());
        const isDirect = ({ at, ms }) => ms < DIRECT_MS && at <= start + seconds;
        const late = () => kinds.filter((kind) => !record(kind, start - 1e-3).some(isDirect));
        while (late().length > 0 && now() < start + seconds + 1) await sleep(100);
        if (late().length === 0) return t.pass(`${title}, after ${(now() - start).toFixed(1)} s`);
        const latest = Object.fromEntries(kinds.map((kind) => [kind, record(kind).slice(-3)]));
        return t.fail(title, { late: late(), latest, events: await diagnostics() });
      },
      /** Asserts that the next exchanges of each kind are all answered, and all through the hub. */
      async staysOnHub(title: string, count: number): Promise<boolean> {
        const times = await Promise.all(kinds.map(async (kind) => [kind, await next(kind, count)] as const));
        const others = times.filter(([, all]) => all.some((ms) => ms < DIRECT_MS || ms === Infinity));
        if (others.length === 0) return t.pass(title);
        return t.fail(title, { times: Object.fromEntries(others), events: await diagnostics() });
      },
    };
  }

  return {
    ...s,
    command,
    probe,
    setBetween: (link: LinkOptions | 'cut') => setBetween(lab, names, ['a', 'b'], link),
    /** The result counts the packets that either branch has sent to the other since now, also to its private address. */
    async countBetween(): Promise<() => Promise<number>> {
      // The scene's branches begin as full members, and the kernel repeats the SYNs of their gossip.
      for (const site of ['a', 'b'])
        await within(`${site} has stopped dialing`, async () => {
          const { stdout } = await lab.exec(site, ['ss', '-Htn', 'state', 'syn-sent']);
          return stdout === '';
        });
      const rules = [
        ['a', 'b'],
        ['b', 'a'],
      ].flatMap(([from, to]) => {
        const [{ device }, { ipv4, ipv6 }] = [from, to].map((site) => seenFromCore(lab, names, site));
        const targets = [`ip daddr { ${ipv4}, ${lab.host(to).address.ipv4} }`, `ip6 daddr ${ipv6}`];
        return targets.map((target) => `iifname ${device} ${target} counter name between;`);
      });
      const chain = `chain lines { type filter hook prerouting priority raw; ${rules.join(' ')} }`;
      await lab.exec('core', ['nft', `table inet witness { counter between {}; ${chain}; }`]);
      return async () =>
        Number(/packets (\d+)/.exec((await lab.exec('core', ['nft', 'list table inet witness'])).stdout)[1]);
    },
    findsNoPlaintext: () =>
      t.strictSame(
        { running: capture.running, output: capture.output() },
        { running: true, output: 'ready\n' },
        'the provider reads nothing',
      ),
  };
}
