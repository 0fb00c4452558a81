// @ts-check
// `make-code-cache.mjs BUNDLE` writes the code cache beside the bundle. Run it with the Node that will run the program.
import { resolve } from 'node:path';
import { writeCache } from './code-cache.mjs';

const [bundle] = process.argv.slice(2);
if (bundle === undefined) throw new Error('usage: node ops/setup/make-code-cache.mjs dist/cli/program.cjs');
await writeCache(resolve(bundle));
