/** The exit's verdict on invented firewalls, against the kernel's on a real client. */
import type { Test } from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { programPath } from '../../../ops/lab/packages.ts';
import { createOwnServices } from '../../../src/host/firewall/own-services.ts';
import { createKernel } from '../../../src/kernel/kernel.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import { dial, outcome, serve } from '../tcp-ends.ts';
import { ADDRESSES, inventFirewall, PORTS } from './rulesets.ts';

export async function compareWithKernel(t: Test, seeds: number): Promise<void> {
  const lab = await createLab();
  const path = (host: string): string => namespacePath(lab.host(host).namespace);
  const kernel = createKernel({ netnsPath: path('exit') });
  t.teardown(() => kernel.stop().finally(() => lab.destroy()));
  await kernel.start();
  const sh = (script: string) => lab.exec('exit', ['sh', '-ec', script]);
  // An agent's rules turn conntrack on.
  await sh("nft 'table inet arctic { chain in { type filter hook input priority 0; ct state new; }; }'");
  for (const port of PORTS)
    for (const any of ['0.0.0.0', '::']) await serve(path('exit'), any, port, (socket) => socket.end('open'));
  for (const address of ADDRESSES) t.equal(await outcome(dial(path('client'), address, 20)), 'open');

  const judge = createOwnServices({ kernel, clock: systemClock });
  const counts = { open: 0, closed: 0, unknown: 0 };
  // No connection may meet the conntrack entry of an earlier one.
  let sourcePort = 1_024;
  async function mistakeAt(address: string, port: number): Promise<readonly string[]> {
    const client = {
      address: lab.host('client').address[address.includes(':') ? 'ipv6' : 'ipv4'],
      port: ++sourcePort,
    };
    const refusal = await judge({
      client,
      destination: { address, port },
      entryAddress: lab.host('entry').address.ipv4,
    });
    const verdict = refusal === undefined ? 'open' : refusal.verdict === 'unknown' ? 'unknown' : 'closed';
    counts[verdict] += 1;
    if (verdict === 'unknown') return [];
    const seen = await outcome(
      dial(path('client'), address, port, { sourcePort: client.port }),
      refusal ? 80 : 5_000,
    );
    return (seen === 'open') === (verdict === 'open')
      ? []
      : [`${address} port ${port}: ${seen}, but judged ${refusal?.rule ?? 'open'}`];
  }
  for (let seed = 1; seed <= seeds; seed += 1) {
    // The emulated kernels have no iptables.
    const { load, remove } = inventFirewall(seed, programPath('iptables-nft') !== undefined);
    await sh(load);
    const mistakes = await Promise.all(
      ADDRESSES.flatMap((address) => PORTS.map((port) => mistakeAt(address, port))),
    );
    t.equal(mistakes.flat()[0], undefined, `seed ${seed}`, { load });
    await sh(remove);
  }
  t.ok(counts.unknown < Math.min(counts.open, counts.closed), JSON.stringify(counts));
}
