/** The files of an installed Arctic, at the paths that they have in a clone. Both archives hold this tree. */
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Architecture, Binaries } from './binaries.ts';
import { writeCodeCache } from './code-cache.ts';
import { licenseTexts, npmComponent, sbom, sqliteComponent } from './components.ts';
import { filesOf, ROOT } from './steps.ts';

export interface Tree {
  readonly directory: string;
  readonly architecture: Architecture;
  readonly version: string;
  /** The day of the commit. Every file in an archive has this date. */
  readonly date: string;
}

/** Packages outside the bundle. */
const UNBUNDLED = ['node_modules/better-sqlite3'];

export function put(path: string, content: string | Buffer, mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content, { mode });
}

export function assembleTree(directory: string, binaries: Binaries): Tree {
  const { version, date, packages } = JSON.parse(readFileSync(join(ROOT, 'dist/build.json'), 'utf8'));
  const write = (name: string, content: string | Buffer, mode?: number) =>
    put(join(directory, name), content, mode);
  const copy = (place: string, wanted: RegExp, from = join(ROOT, place)): void => {
    for (const file of filesOf(from))
      if (wanted.test(file)) write(join(place, file), readFileSync(join(from, file)));
  };
  copy('dist', /^(?!\.|(build|files)\.json).*(?<!\.map|\.cache)$/);
  copy('ops/systemd', /./);
  copy('ops/dashboards', /\.(json|yaml)$/);
  copy('ops/schema', /\.json$/);
  for (const path of UNBUNDLED) copy(path, /^(package\.json|lib\/.*|[^/]+\.js)$/);
  copy('node_modules/better-sqlite3/build/Release', /^better_sqlite3\.node$/, binaries.sqlite);
  copy('src/native/build/Release', /^\w+\.node$/, binaries.addons);
  for (const file of binaries.runtime)
    write(`runtime/${basename(file)}`, readFileSync(file), /\.so\.\d+$/.test(file) ? 0o644 : 0o755);
  write('LICENSE', readFileSync(join(ROOT, 'LICENSE')));
  write('bin/arctic', readFileSync(join(ROOT, 'ops/package/arctic.sh')), 0o755);
  write('package.json', `${JSON.stringify({ name: 'arctic', version, type: 'module' }, null, 2)}\n`);
  const sizes = filesOf(directory).map((file) => [file, statSync(join(directory, file)).size]);
  write('dist/files.json', JSON.stringify(Object.fromEntries(sizes)));
  // Not in the list, because an installation without its cache is not broken.
  writeCodeCache(directory, binaries.architecture);

  const product = { ...npmComponent('.'), purl: `pkg:generic/arctic@${version}` };
  const all = [...binaries.components, sqliteComponent(), ...[...UNBUNDLED, ...packages].map(npmComponent)];
  const components = [...new Map(all.map((one) => [one.purl, one])).values()];
  write('sbom.cdx.json', sbom(product, components));
  write('LICENSES.txt', licenseTexts([product, ...components]));
  return { directory, architecture: binaries.architecture, version, date };
}
