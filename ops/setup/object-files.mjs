// @ts-check
// Lets a build of the add-ons keep the object files of the build before. make goes by file times, which a copy or an archive may
// set back, so the sources' content decides here which objects are stale.
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/**
 * @typedef {object} Inputs
 * @property {string} toolchain A digest of all that concerns every object: Node, the compiler and its flags.
 * @property {Record<string, string>} sources The digest of each source file, by path.
 */

/** @param {string} build */
const recordOf = (build) => join(build, '.arctic-objects');

/**
 * Call it when make has ended, also after a compiler's error: each object that exists then fits these inputs.
 * @param {string} build
 * @param {Inputs} inputs
 */
export function recordObjects(build, inputs) {
  if (existsSync(build)) writeFileSync(recordOf(build), JSON.stringify(inputs));
}

/**
 * Also deletes the record, so that the build after an interrupted one keeps nothing.
 * @param {string} build
 * @returns {Inputs | undefined}
 */
function takeRecord(build) {
  try {
    return JSON.parse(readFileSync(recordOf(build), 'utf8'));
  } catch {
    return undefined;
  } finally {
    rmSync(recordOf(build), { force: true });
  }
}

/**
 * Leaves in node-gyp's directory `build` only the objects that these inputs would give again.
 * @param {string} build
 * @param {Inputs} inputs
 */
export function removeStaleObjects(build, { toolchain, sources }) {
  const before = takeRecord(build);
  if (before?.toolchain !== toolchain) {
    rmSync(build, { recursive: true, force: true });
    return;
  }
  // By name alone, because a list of dependencies spells a path as the #include does.
  const changed = Object.keys({ ...before.sources, ...sources })
    .filter((path) => before.sources[path] !== sources[path])
    .map((path) => `/${basename(path)}`);
  /** @param {string} object */
  const isStale = (object) => {
    const list = join(build, 'Release/.deps', `${object}.d`);
    const dependencies = existsSync(list) ? readFileSync(list, 'utf8') : undefined;
    return dependencies === undefined || changed.some((name) => dependencies.includes(name));
  };
  for (const file of readdirSync(build, { recursive: true, encoding: 'utf8' }))
    if (file.endsWith('.node') || (file.endsWith('.o') && isStale(file))) rmSync(join(build, file));
}
