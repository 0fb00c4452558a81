/** The guest's only file system, which the kernel unpacks into memory. */
import { spawnSync } from 'node:child_process';
import { closeSync, constants, openSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export const filesBelow = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));

/** The shared libraries that these binaries load, the loader included. */
export const librariesOf = (binaries: readonly string[]): string[] =>
  spawnSync('ldd', binaries, { encoding: 'utf8' }).stdout.match(/\/.*(?= \(0x)/g) ?? [];

/**
 * Writes a cpio archive in the format "newc" (the kernel's Documentation/driver-api/early-userspace/buffer-format.rst).
 * `files`: for each path in the guest, the file of this host to put there.
 */
export function writeInitramfs(path: string, files: ReadonlyMap<string, string>): void {
  const fd = openSync(path, 'w');
  const aligned = (bytes: Buffer) => [bytes, Buffer.alloc(-bytes.length & 3)];
  function add(name: string, type: number, content: Buffer = Buffer.alloc(0)): void {
    // Inode, mode, owner, group, links, time, length, four device numbers, length of the name, checksum.
    const fields = [0, type | 0o755, 0, 0, 1, 0, content.length, 0, 0, 0, 0, Buffer.byteLength(name) + 1, 0];
    const header = `070701${fields.map((field) => field.toString(16).padStart(8, '0')).join('')}${name}\0`;
    writeFileSync(fd, Buffer.concat([...aligned(Buffer.from(header)), ...aligned(content)]));
  }
  const directories = new Set(['/']);
  function addDirectory(name: string): void {
    if (directories.has(name)) return;
    directories.add(name);
    addDirectory(dirname(name));
    add(name, constants.S_IFDIR);
  }
  try {
    for (const [name, source] of files) {
      addDirectory(dirname(name));
      add(name, constants.S_IFREG, readFileSync(source));
    }
    add('TRAILER!!!', 0);
  } finally {
    closeSync(fd);
  }
}
