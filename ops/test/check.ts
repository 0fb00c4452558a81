/** `npm run check [-- NAME]`: types, lint, format and the dependency rule. */
import { CHECKS, ROOT } from './checks.ts';

const names = process.argv.slice(2);
const chosen = CHECKS.filter(({ name }) => names.length === 0 || names.includes(name));
if (chosen.length < names.length) {
  process.stderr.write(`The checks are: ${CHECKS.map(({ name }) => `'${name}'`).join(', ')}.\n`);
  process.exit(2);
}
for (const check of chosen) {
  const { passed, skipped, report } = await check.run(ROOT);
  process.stdout.write(
    passed ? `${skipped ? 'skip' : 'ok  '}  ${check.name}: ${report}\n` : `FAIL  ${check.name}\n${report}\n`,
  );
  if (!passed) process.exitCode = 1;
}
