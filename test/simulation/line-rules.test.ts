/** rules.long.test.ts takes a rule out of the model by replacing its code, so that code must occur exactly once. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { RULES } from './line/rules.ts';

for (const [name, rule] of Object.entries(RULES)) {
  const [file, code] = rule.code;
  const source = readFileSync(new URL(`../../src/native/line/${file}`, import.meta.url), 'utf8');
  t.equal(source.split(code).length - 1, 1, `${file} has the code of "${name}" once`, { code });
}
