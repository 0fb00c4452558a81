/**
 * The time of `arctic compose diff` for a chain of shops, from the command's start to its end.
 *
 *   node --import=tsx ops/bench/compose.ts
 */
import './lab-programs.ts';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createCluster } from '../../test/e2e/scenes/cluster.ts';
import { arcticCommand } from '../lab/agent.ts';
import { describeMachine } from './machine.ts';
import { spread } from './statistics.ts';

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';

const ROUNDS = 3;
const DIFFERENT = 7;

const cluster = await createCluster({ agents: ['hq', 'dr'] });
try {
  console.log(describeMachine());
  const { agent, token } = cluster.member(0);
  const file = join(cluster.lab.directory, 'cluster.yaml');

  async function compose(
    verb: readonly string[],
    shops: number,
    expected: number,
    hasPeers = false,
  ): Promise<number> {
    const lines = Array.from({ length: shops }, (_, at) => {
      const network = `10.${100 + (at >> 8)}.${at & 255}`;
      return `  - { name: shop${at}, networks: [${network}.0/24], groups: [tills=${network}.64/26] }`;
    });
    const text = [
      `version: v1\npeers:\n  - { name: hq, address: "${agent.address}" }`,
      // These ports of the lab's own host are closed, so the plan waits for no answer.
      ...(hasPeers ? lines : []).map(
        (_, at) => `  - { name: shop${at}, address: "127.0.0.1:${20_000 + at}" }`,
      ),
      'sites:\n  - { name: hq, hub: true, networks: [10.0.0.0/24] }',
      ...lines,
      'access: [{ action: deny, from: tills, to: all }, { action: allow, from: tills, to: hq, ports: 443 }]',
    ];
    writeFileSync(file, text.join('\n'));
    const argv = [...arcticCommand(), 'compose', ...verb, file, '--url', agent.url, '--token', token];
    const begun = performance.now();
    const { code, stderr } = await cluster.lab.exec('hq', argv, { check: false, timeout: 300_000 });
    if (code !== expected) throw new Error(`compose ${verb[0]} ended with ${code}: ${stderr.slice(-2_000)}`);
    return (performance.now() - begun) / 1_000;
  }

  async function timeDiff(what: string, shops: number, hasPeers = false): Promise<void> {
    const seconds: number[] = [];
    while (seconds.length < ROUNDS) seconds.push(await compose(['diff'], shops, DIFFERENT, hasPeers));
    console.log(`${what}: ${spread(seconds)} s`);
  }

  await timeDiff('500 new sites', 500);
  await timeDiff('5,000 new sites', 5_000);
  await timeDiff('500 new sites with new peers', 500, true);
  console.log(`apply of 499 sites: ${(await compose(['apply', '--yes'], 499, 0)).toFixed(2)} s`);
  await timeDiff('the 500th site', 500);
} finally {
  await cluster.lab.destroy();
}
