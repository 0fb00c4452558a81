// @ts-check
// Takes the place of cli/program.ts in dist/cli/main.js.
import { fileURLToPath } from 'node:url';
import { loadBundle } from './code-cache.mjs';

const argv = process.argv.slice(2);
// For these lines `parseArguments` never returns a command, so a bundle without the commands' code can answer them.
const runsNoCommand =
  argv.length === 0 ||
  ['help', '--version', '-v'].includes(argv[0] ?? '') ||
  argv.some((word) => word === '--help' || word === '-h');

const bundle = new URL(runsNoCommand ? 'help.cjs' : 'program.cjs', import.meta.url);
export const { main } = loadBundle(fileURLToPath(bundle)).exports;
