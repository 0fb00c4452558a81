/** A rule of the model is needed: its line keeps a bound with the rule, and misses it when the rule is taken out. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { createBuilder } from '../fuzz/relay/build.ts';
import { RULES, type Rule } from './line/rules.ts';
import { createSimulator, figuresOf, parse, type Simulator } from './line/scenarios.ts';

const MODEL = fileURLToPath(new URL('../../src/native/line', import.meta.url));

t.setTimeout(3_600_000);
const builder = createBuilder();
const copies = mkdtempSync(join(tmpdir(), `arctic-${process.pid}-rules-`));
t.teardown(() => {
  builder.remove();
  rmSync(copies, { recursive: true, force: true });
});
const whole = createSimulator(builder);

/** One run is chaotic, so the mean of several counts. A seed alone would not vary a line without loss or jitter. */
function measure(simulator: Simulator, { line, keeps: [figure], runs = 4 }: Rule): number {
  const scenario = parse(line);
  const lines = Array.from({ length: runs }, (_, run) => ({
    ...scenario,
    seed: Number(scenario['seed']) + 1_000 * run,
    rtt: scenario.rtt + (run % 4) + Math.floor(run / 20) / 5,
  }));
  return lines.reduce((sum, one) => sum + figuresOf(simulator.run(one), one)[figure], 0) / lines.length;
}

for (const [index, [name, rule]] of Object.entries(RULES).entries()) {
  t.test(name, async (t) => {
    const [file, code, without] = rule.code;
    const [figure, side, bound] = rule.keeps;
    const copy = join(copies, String(index));
    cpSync(MODEL, copy, { recursive: true });
    const parts = readFileSync(join(copy, file), 'utf8').split(code);
    t.equal(parts.length, 2, `${file} has the rule once`);
    writeFileSync(join(copy, file), parts.join(without));
    const [kept, missed] = [whole, createSimulator(builder, join(copy, 'model.cc'))].map((one) =>
      measure(one, rule),
    );
    const keeps = (value = Number.NaN): boolean => (side === '>' ? value > bound : value < bound);
    t.ok(keeps(kept), `${figure} ${side} ${bound}`, { kept });
    t.notOk(keeps(missed), 'but not without the rule', { missed });
  });
}
