/** `npm run package [-- x64|arm64]`: writes the artifacts of this tree into build/, tested or not. */
import { writeArtifacts } from './artifacts.ts';
import { ARCHITECTURES, type Architecture } from './binaries.ts';
import { say } from './steps.ts';

const isArchitecture = (name: string): name is Architecture => Object.hasOwn(ARCHITECTURES, name);

try {
  const named = process.argv.slice(2);
  const wanted = named.length > 0 ? named : Object.keys(ARCHITECTURES);
  if (!wanted.every(isArchitecture)) throw new Error('usage: npm run package [-- x64|arm64]');
  process.stdout.write(writeArtifacts(wanted));
} catch (error) {
  say(error instanceof Error ? error.message : String(error));
  process.exitCode = 1;
}
