/** The direction of `#include` between the folders of `src/native`. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** A folder may include its own files and those of earlier rows. */
const LAYERS = [
  ['base'],
  ['crypto', 'line', 'parity', 'path'],
  ['kcp', 'tunnel'],
  ['relay/wire'],
  ['relay/config'],
  ['relay/core'],
  ['relay/link'],
  ['relay/flow'],
  ['relay/peer'],
  ['relay/ends'],
  ['relay'],
];

const layerOf = (folder: string): number => LAYERS.findIndex((row) => row.includes(folder));

export function wrongIncludes(root: string): string[] {
  const native = join(root, 'src', 'native');
  if (!existsSync(native)) return [];
  const files = readdirSync(native, { recursive: true, encoding: 'utf8' });
  return files
    .filter((file) => /^(?!build\/).+\/.+\.(cc|h)$/.test(file))
    .flatMap((file) => {
      const from = dirname(file);
      if (layerOf(from) < 0) return [`includes-run-downward: ops/test/includes.ts has no row for ${from}`];
      return [...readFileSync(join(native, file), 'utf8').matchAll(/^#include "(.+)"/gm)]
        .map(([, path = '']) => join(from, path))
        .filter((to) => dirname(to) !== from && layerOf(dirname(to)) >= layerOf(from))
        .map((to) => `includes-run-downward: src/native/${file} -> src/native/${to}`);
    });
}
