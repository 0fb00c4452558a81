/** Invented firewalls on a real exit: each port is tried through a route, and again directly. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { ADDRESSES, inventFirewall, PORTS } from '../../kernel/firewalls/rulesets.ts';
import { dial, outcome } from '../../kernel/tcp-ends.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';

/** The relay keeps a verdict for 100 ms. */
const VERDICT_EXPIRY_MS = 250;

/** The ports that are open through the route although the kernel closes them. */
export async function openedPorts(t: Test, seeds: number): Promise<readonly string[]> {
  const { lab, member } = await createCluster({
    forwardRules: 'skip',
  });
  t.teardown(() => lab.destroy());
  const { sh, ask, serve, route, path } = siteOf(lab, member(0), member(1));
  for (const port of PORTS) await serve('exit', port);
  // Routes for a whole network, and for exactly one address.
  await route(['10.91.2.2/32', '10.91.3.0/24', 'fd91:2::2/128', 'fd91:3::/64']);
  for (const address of ADDRESSES)
    await eventually('the route carries', async () => (await ask(address, 20)) === address);

  async function underEach(work: (seed: number) => Promise<unknown>): Promise<void> {
    for (let seed = 1; seed <= seeds; seed += 1) {
      const { load, remove } = inventFirewall(seed, true);
      await sh('exit', load);
      await work(seed);
      await sh('exit', remove);
    }
  }
  const ends = ADDRESSES.flatMap((address) => PORTS.map((port) => ({ address, port })));
  const carried = new Map<number, typeof ends>();
  await underEach(async (seed) => {
    // A busy exit may still owe verdicts on the last firewall, and those hold from their arrival.
    await callerOf(member(1))('GET', '/v1/cluster/status');
    await sleep(VERDICT_EXPIRY_MS);
    const answers = await Promise.all(ends.map(({ address, port }) => ask(address, port, 'client', 600)));
    carried.set(
      seed,
      ends.filter(({ address }, at) => answers[at] === address),
    );
  });
  const count = [...carried.values()].flat().length;
  t.ok(
    count > 0 && count < seeds * ends.length,
    `${count} of ${seeds * ends.length} ports are open through the route`,
  );

  await member(0).agent.stop();
  const { ipv4, ipv6 } = lab.host('client').address;
  const opened: string[] = [];
  let sourcePort = 1_024;
  await underEach((seed) =>
    Promise.all(
      (carried.get(seed) ?? []).map(async ({ address, port }) => {
        const seen = await outcome(dial(path('client'), address, port, { sourcePort: ++sourcePort }), 4_000);
        if (seen !== ipv4 && seen !== ipv6)
          opened.push(`seed ${seed}, ${address} port ${port}: directly ${seen}`);
      }),
    ),
  );
  return opened;
}
