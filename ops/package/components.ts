/** The list of third-party components in a package: as a CycloneDX SBOM, and as license texts. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Component } from './binaries.ts';
import { ROOT } from './steps.ts';

/** `path` is the package's directory, from the root of the clone. */
export function npmComponent(path: string): Component {
  const directory = join(ROOT, path);
  const { name, version, license } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  const texts = readdirSync(directory).filter((file) => /^(licen[sc]e|notice)/i.test(file));
  return {
    name,
    version,
    purl: `pkg:npm/${name.replace('@', '%40')}@${version}`,
    license: license ?? 'NOASSERTION',
    licenseFiles: texts.sort().map((file) => join(directory, file)),
  };
}

export function sqliteComponent(): Component {
  const header = join(ROOT, 'node_modules/better-sqlite3/deps/sqlite3/sqlite3.h');
  const version = /#define SQLITE_VERSION +"(.+)"/.exec(readFileSync(header, 'utf8'))?.[1];
  if (version === undefined) throw new Error(`${header} states no version`);
  return {
    name: 'sqlite',
    version,
    purl: `pkg:generic/sqlite@${version}`,
    license: 'blessing',
    licenseFiles: [],
  };
}

/** Has no serial number and no timestamp, which would differ between builds. */
export function sbom(product: Component, components: readonly Component[]): string {
  const entry = (type: string, { name, version, purl, license }: Component) => ({
    type,
    name,
    version,
    purl,
    licenses: [{ expression: license }],
  });
  const document = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    version: 1,
    metadata: { component: entry('application', product) },
    components: components.map((component) => entry('library', component)),
  };
  return `${JSON.stringify(document, null, 2)}\n`;
}

export const licenseTexts = (components: readonly Component[]): string =>
  components
    .flatMap(({ name, version, license, licenseFiles }) => [
      `==== ${name} ${version}: ${license}\n`,
      ...licenseFiles.map((file) => readFileSync(file, 'utf8')),
    ])
    .join('\n');
