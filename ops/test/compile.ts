/**
 * Compiles test files into one directory, where they share what they import. A test loads up to 1,700 modules; looking
 * each up and transforming it took more of a run than most tests themselves.
 */
import { existsSync, readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { dirname, join, relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { isTest } from './sources.ts';

/** Where the tests' own programs (ops/lab/program.ts) are found compiled. */
export const COMPILED_VARIABLE = 'ARCTIC_TEST_COMPILED';

/** `source`: a path from the root. */
export function compiledPath(directory: string, source: string): string {
  return join(directory, source.replace(/\.ts$/, '.js'));
}

/**
 * Rewrites the positions in a failure's text to those in the sources, and drops the frames of packages. Node's own
 * `--enable-source-maps` would load every map in every test, failing or not.
 */
export function withSourcePositions(root: string, text: string): string {
  const maps = new Map<string, SourceMap>();
  return text
    .replaceAll(/fileName: (\S+)\s+lineNumber: (\d+)\s+columnNumber: (\d+)/g, '$1:$2:$3')
    .replaceAll(/([^\s(]+\.js):(\d+):(\d+)/g, (whole, file: string, line: string, column: string) => {
      const path = resolve(root, `${file}.map`);
      if (!existsSync(path)) return whole;
      const map = maps.get(path) ?? new SourceMap(JSON.parse(readFileSync(path, 'utf8')));
      maps.set(path, map);
      const origin = map.findOrigin(Number(line), Number(column));
      if (!('fileName' in origin)) return whole;
      return `${relative(root, resolve(dirname(path), origin.fileName))}:${origin.lineNumber}:${origin.columnNumber}`;
    })
    .replaceAll(/^.*node_modules\/.*:\d+:\d+\)?\n+/gm, '');
}

const ROOT_TEST = /^import t(?:, \{[^}]*\})? from 'tap';/m;

/**
 * A module finds fixtures and programs by its own place, which stays that of the source. A test file's `t` is the subtest that
 * batch.ts has made for it, if any. Neither edit moves a line.
 */
const places: Plugin = {
  name: 'places',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/ }, ({ path }) => {
      if (path.includes('/node_modules/')) return undefined;
      let contents = readFileSync(path, 'utf8');
      if (isTest(path))
        contents = contents.replace(
          ROOT_TEST,
          "import rootTest from 'tap'; const t = globalThis.testOfFile ?? rootTest;",
        );
      const place = `const MODULE_URL = ${JSON.stringify(pathToFileURL(path).href)}, MODULE_DIRECTORY = ${JSON.stringify(dirname(path))};`;
      return {
        loader: 'ts',
        contents: contents.includes('import.meta.') ? `${place} ${contents}` : contents,
      };
    });
  },
};

/** `sources`: paths from `root`. `directory` must be below `root`, too, for the packages left outside. */
export async function compile(root: string, sources: readonly string[], directory: string): Promise<void> {
  await build({
    absWorkingDir: root,
    entryPoints: [...sources],
    outbase: root,
    outdir: directory,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: `node${process.versions.node}`,
    // These hold binaries of their own, which they find beside themselves.
    external: ['@swc/core', 'better-sqlite3', 'esbuild', 'playwright-core'],
    // CommonJS packages in the bundle ask for Node's own modules by require().
    banner: {
      js: "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url); var MODULE_URL = import.meta.url, MODULE_DIRECTORY = import.meta.dirname;",
    },
    define: { 'import.meta.url': 'MODULE_URL', 'import.meta.dirname': 'MODULE_DIRECTORY' },
    plugins: [places],
    sourcemap: true,
    sourcesContent: false,
    logLevel: 'warning',
  });
}
