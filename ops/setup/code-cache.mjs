// @ts-check
// Loads the bundle with V8's code cache, which saves parsing and compiling it at every start. This file is part of
// dist/cli/main.js, so its imports must exist in Node 12.
//
// V8 trusts a cache as it trusts code. It compares only the length of the source, its own version and its flags, and it has no
// checksum. So the file begins with a checksum of ours, and anything that does not match runs from the source instead.
import { closeSync, fstatSync, openSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { Script } from 'node:vm';

const CHECKSUM_BYTES = 4;
const WRITABLE_BY_OTHERS = 0o022;

/** @param {string} bundle */
export const cacheOf = (bundle) => `${bundle}.${process.version}.cache`;

/**
 * Covers the Node binary too, because builds with the same V8 version differ in their patches and options. A CRC finds accidents
 * at a tenth of the cost of SHA-256. The file's permissions keep attackers out.
 * @param {string} bundle
 * @param {Buffer} source
 * @param {Buffer} code
 */
function checksum(bundle, source, code) {
  /** @type {typeof import('node:zlib')} */
  const { crc32 } = createRequire(bundle)('node:zlib');
  const node = JSON.stringify([process.versions, process.arch, statSync(process.execPath).size]);
  return crc32(code, crc32(source, crc32(node)));
}

/**
 * Undefined unless the cache is intact, fits the source and this Node, and is writable only by root or the bundle's owner.
 * @param {string} bundle
 * @param {Buffer} source
 */
function readCache(bundle, source) {
  let fd;
  try {
    fd = openSync(cacheOf(bundle), 'r');
    const { uid, mode } = fstatSync(fd);
    if ((uid !== 0 && uid !== statSync(bundle).uid) || (mode & WRITABLE_BY_OTHERS) !== 0) return undefined;
    const cache = readFileSync(fd);
    const code = cache.subarray(CHECKSUM_BYTES);
    return cache.readUInt32BE(0) === checksum(bundle, source, code) ? code : undefined;
  } catch {
    return undefined;
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

/**
 * The bundle is ASCII. Decoded as Latin-1, it stays outside V8's heap and takes one byte a character.
 * @param {string} filename
 * @param {Buffer} source
 * @param {Buffer | undefined} cachedData
 */
const compile = (filename, source, cachedData) =>
  new Script(source.toString('latin1'), { filename, ...(cachedData && { cachedData }) });

/**
 * @param {string} bundle
 * @param {Function} wrapper The value of the bundle, as bundle.mjs wraps it.
 */
const instantiate = (bundle, wrapper) => wrapper({}, createRequire(bundle), pathToFileURL(bundle).href);

/**
 * Runs the bundle, and returns its exports. Writes nothing.
 * @param {string} bundle
 */
export function loadBundle(bundle) {
  const source = readFileSync(bundle);
  // Node applies source maps only to the modules that it loads itself.
  if (process.sourceMapsEnabled)
    return { exports: instantiate(bundle, createRequire(bundle)(bundle)), isCached: false };
  const script = compile(bundle, source, readCache(bundle, source));
  return {
    exports: instantiate(bundle, script.runInThisContext()),
    isCached: script.cachedDataRejected === false,
  };
}

/**
 * Writes the cache for the Node that runs this.
 * @param {string} bundle
 */
export async function writeCache(bundle) {
  const source = readFileSync(bundle);
  // The cache stores the script's name, and a package must not depend on where it was built.
  const script = compile('program.cjs', source, undefined);
  await instantiate(bundle, script.runInThisContext()).warmUp();
  const code = script.createCachedData();
  const head = Buffer.alloc(CHECKSUM_BYTES);
  head.writeUInt32BE(checksum(bundle, source, code));
  const part = `${cacheOf(bundle)}.part`;
  writeFileSync(part, Buffer.concat([head, code]), { mode: 0o644 });
  renameSync(part, cacheOf(bundle));
}
