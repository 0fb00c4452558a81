/** `node --import=tsx ops/lab/remove.ts NAME`: removes one lab that `--keep` left standing. */
import { keptLabs, removeLab } from './namespaces.ts';

const [name] = process.argv.slice(2);
const kept = keptLabs();
const lab = kept.find(({ prefix }) => prefix === name);
if (lab === undefined) {
  const fault = name === undefined ? 'Name the lab to remove' : `No kept lab is named ${name}`;
  process.stderr.write(`${fault}. Kept labs: ${kept.map(({ prefix }) => prefix).join(', ') || 'none'}.\n`);
  process.exitCode = 2;
} else {
  removeLab(lab);
  process.stdout.write(`removed ${lab.prefix}\n`);
}
