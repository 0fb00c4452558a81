/** What the model of a line shows under a steady flow of datagrams. */
import { execFileSync } from 'node:child_process';
import t from 'tap';
import { createBuilder } from '../fuzz/tunnel/build.ts';

const builder = createBuilder();
t.teardown(() => builder.remove());
const program = builder.overAddon(
  'steady',
  ['../../simulation/line/steady.cc'],
  ['gauge', 'repair_plan', '../line/ledger', '../line/model', '../parity/gf256', '../parity/reed_solomon'],
);
const run = (mbps: number, seed: number): { mbps: number; full: number } =>
  JSON.parse(execFileSync(program, [String(mbps), String(seed)], { encoding: 'utf8' }));

for (let seed = 1; seed <= 5; seed += 1)
  t.test(`a line of 50 Mbit/s between hosts that stall, seed ${seed}`, async (t) => {
    const [roomy, full] = [run(42, seed), run(60, seed)];
    t.ok(roomy.mbps > 40 && roomy.mbps <= 50, 'the lower bound is one', roomy);
    t.equal(roomy.full, 0, 'a line with room is not full');
    t.ok(full.full > 0.9, 'a faster flow fills it', full);
  });
