/** `node --import=tsx test/cluster/rejudge.ts .lab/cluster-NAME/life.json` judges the record of a life by today's rules. `--lies` measures them. */
import { readFileSync } from 'node:fs';
import { courseOf } from './course.ts';
import { sharesOfLies } from './lies.ts';
import { judge } from './rules.ts';

const life = JSON.parse(readFileSync(process.argv[2] ?? '', 'utf8'));
const breaches = Object.entries(judge(life)).filter(([, all]) => all.length > 0);
console.log(
  [
    ...courseOf(life),
    ...breaches.flatMap(([rule, all]) => [`Not true: ${rule}`, ...all.map((one) => `  ${one}`)]),
  ].join('\n'),
);
if (process.argv.includes('--lies'))
  for (const [lie, { passes, withoutFault }] of Object.entries(sharesOfLies(life)))
    console.log(
      `${lie}: passes in ${(100 * passes).toFixed(1)} %, ${(100 * withoutFault).toFixed(1)} % without a fault`,
    );
process.exitCode = breaches.length === 0 ? 0 : 1;
