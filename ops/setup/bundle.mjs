// Makes the program that is installed: `bundle.mjs DIRECTORY BUILD` writes the entry cli/main.js and the bundles that it loads.
// An agent has some 1,700 modules. Finding and reading each took most of a start, during which a restarted host has no transport.
// A module in the bundle still runs only when it is first imported, so the command line loads no native code.

import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { buildConsole } from './console.mjs';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const [directory, described] = process.argv.slice(2);
if (described === undefined) throw new Error('usage: node ops/setup/bundle.mjs DIRECTORY BUILD_AS_JSON');
const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
const BUILD = { version, ...JSON.parse(described) };

// Debian 11's Node can parse the entry.
await build({
  absWorkingDir: ROOT,
  entryPoints: ['cli/main.ts'],
  outdir: join(directory, 'cli'),
  bundle: true,
  format: 'esm',
  platform: 'node',
  target: 'node12.22',
  plugins: [
    {
      name: 'load-the-bundle',
      setup: ({ onResolve }) =>
        onResolve({ filter: /^\.\/program\.ts$/ }, () => ({
          path: join(ROOT, 'ops/setup/bundled-program.mjs'),
        })),
    },
  ],
  logLevel: 'warning',
});

/** Writes a script for code-cache.mjs, because Node has no code cache for ES modules. */
async function buildScript(entry, name, plugins = []) {
  const outfile = join(directory, 'cli', name);
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: [entry],
    outfile,
    metafile: true,
    bundle: true,
    format: 'cjs',
    platform: 'node',
    target: 'node26',
    // A script has neither import() nor import.meta.
    supported: { 'dynamic-import': false },
    logOverride: { 'empty-import-meta': 'error' },
    define: {
      ARCTIC_BUILD: JSON.stringify(BUILD),
      'import.meta.url': 'BUNDLE_URL',
      'import.meta.resolve': 'resolveUrl',
    },
    // One function, which is both the value of the file as a script and its export as a module.
    banner: {
      js: `(typeof module === 'object' ? module : {}).exports = function (module, require, BUNDLE_URL) { 'use strict';
const resolveUrl = (name) => require('node:url').pathToFileURL(require.resolve(name)).href;`,
    },
    footer: { js: 'return module.exports; };' },
    // Holds a binary of its own, which it finds beside itself.
    external: ['better-sqlite3'],
    // Its build for Node reads the environment for every token, and prints the file, secrets included, if LOG_STREAM is set.
    alias: { yaml: './node_modules/yaml/browser/index.js' },
    plugins,
    sourcemap: true,
    sourcesContent: false,
    // The notices of the packages within stay with what is distributed.
    legalComments: 'linked',
    logLevel: 'warning',
  });
  // The loader needs ASCII. esbuild escapes other characters, except in comments and regular expressions.
  const escaped = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  const text = readFileSync(outfile, 'utf8')
    .replace(/[\u0080-\uffff]/g, escaped)
    // esbuild wraps each module in an object with one key, its path. After 1,536 such keys V8 stops sharing the hidden classes of
    // all objects that begin with one key. An object without a prototype is a dictionary, and does not count.
    .replace(/= __(?:esm|commonJS)\(\{$/gm, '$& __proto__: null,');
  writeFileSync(outfile, text);
  return metafile;
}

const metafile = await buildScript('ops/setup/bundle-entry.mjs', 'program.cjs');

// Loading the whole bundle takes longer than printing help. Of the lazy imports, help needs only the one that prints an error.
await buildScript('cli/program.ts', 'help.cjs', [
  {
    name: 'without-commands',
    setup: ({ onResolve }) =>
      onResolve({ filter: /./ }, ({ kind, path }) =>
        kind === 'dynamic-import' && path !== './output/output.ts' ? { external: true } : undefined,
      ),
  },
]);

// The agent's thread for questions about the past has a heap of its own, so it loads only their code.
await build({
  absWorkingDir: ROOT,
  entryPoints: ['src/api/past/thread.ts'],
  outfile: join(directory, 'cli', 'past.cjs'),
  bundle: true,
  format: 'cjs',
  platform: 'node',
  target: 'node26',
  charset: 'ascii',
  minifyWhitespace: true,
  define: { ARCTIC_BUILD: JSON.stringify(BUILD), 'import.meta.url': 'BUNDLE_URL' },
  banner: { js: `'use strict'; const BUNDLE_URL = require('node:url').pathToFileURL(__filename).href;` },
  external: ['better-sqlite3'],
  legalComments: 'none',
  logLevel: 'warning',
});

const browser = await buildConsole(ROOT, directory);

// For the list of components in a package.
const packages = Object.keys({ ...metafile.inputs, ...browser.metafile.inputs }).flatMap(
  (path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? [],
);
writeFileSync(
  join(directory, 'build.json'),
  JSON.stringify({ ...BUILD, packages: [...new Set(packages)].sort() }),
);

// Written last: `doctor` and `agent upgrade` find missing and truncated files by this list.
const sizes = readdirSync(directory, { recursive: true })
  .sort()
  .flatMap((name) => {
    const found = statSync(join(directory, name));
    return found.isFile() && !name.endsWith('.map') ? [[`dist/${name}`, found.size]] : [];
  });
writeFileSync(join(directory, 'files.json'), JSON.stringify(Object.fromEntries(sizes)));
