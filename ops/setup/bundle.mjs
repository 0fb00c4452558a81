// Makes the program that is installed: `bundle.mjs DIRECTORY BUILD` writes cli/main.js and its chunks below it. An agent loads
// some 1,700 modules; looking each up and reading it took most of a start, and a start is how long a host whose agent
// was restarted goes without its transport. Commands stay chunks of their own, so that one loads no other's code.

import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { buildConsole } from './console.mjs';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const [directory, described] = process.argv.slice(2);
if (described === undefined) throw new Error('usage: node ops/setup/bundle.mjs DIRECTORY BUILD_AS_JSON');
const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
const BUILD = { version, ...JSON.parse(described) };

/** A lazily imported CommonJS package has only a default export in a bundle, which no type check sees. */
const lazyCommonJs = {
  name: 'lazy-commonjs',
  setup({ onResolve, resolve }) {
    onResolve({ filter: /^[^.]/ }, async ({ path, kind, importer, pluginData, resolveDir }) => {
      if (kind !== 'dynamic-import' || pluginData === lazyCommonJs || path.startsWith('node:'))
        return undefined;
      const found = await resolve(path, { kind, importer, resolveDir, pluginData: lazyCommonJs });
      if (found.errors.length > 0 || found.external || !isCommonJs(found.path)) return found;
      return {
        errors: [
          {
            text: `${path} is CommonJS: re-export what is needed of it from a module of ours, and import that lazily`,
          },
        ],
      };
    });
  },
};

/** By the nearest package.json (https://nodejs.org/api/packages.html#determining-module-system). */
function isCommonJs(file) {
  if (/\.[cm]js$/.test(file)) return file.endsWith('.cjs');
  for (let directory = dirname(file); directory !== dirname(directory); directory = dirname(directory)) {
    const manifest = join(directory, 'package.json');
    if (existsSync(manifest)) return JSON.parse(readFileSync(manifest, 'utf8')).type !== 'module';
  }
  return true;
}

// The entry shares no chunk with the program, and Debian 11's Node can parse it.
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
      name: 'program-stays-outside',
      setup: ({ onResolve }) =>
        onResolve({ filter: /^\.\/program\.ts$/ }, () => ({ path: './program.js', external: true })),
    },
  ],
  logLevel: 'warning',
});

const { metafile } = await build({
  absWorkingDir: ROOT,
  entryPoints: ['cli/program.ts'],
  define: { ARCTIC_BUILD: JSON.stringify(BUILD) },
  metafile: true,
  outdir: join(directory, 'cli'),
  chunkNames: 'chunks/[name]-[hash]',
  bundle: true,
  splitting: true,
  format: 'esm',
  platform: 'node',
  target: 'node20.18',
  // Holds a binary of its own, which it finds beside itself.
  external: ['better-sqlite3'],
  // Its build for Node reads the environment for every token, and prints the file, secrets included, if LOG_STREAM is set.
  alias: { yaml: './node_modules/yaml/browser/index.js' },
  // CommonJS packages in the bundle ask for Node's own modules by require().
  banner: {
    js: "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);",
  },
  plugins: [lazyCommonJs],
  sourcemap: true,
  sourcesContent: false,
  // The notices of the packages within stay with what is distributed.
  legalComments: 'linked',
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
