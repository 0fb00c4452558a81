/** Kernel parameters under /proc/sys, also those of another network namespace. */

import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs';
import { errnoName, type NativeAddon } from '../native/addon.ts';
import { pauseIfDue } from '../scheduling/slices.ts';
import { KernelError, type PlainSysctl } from './contract.ts';

/**
 * `net.ipv4.ip_forward` -> `/proc/sys/net/ipv4/ip_forward`. As in sysctl(8), a dot inside an interface name is written
 * as a slash: `net.ipv4.conf.eth0/100.rp_filter`. Throws KernelError EINVAL for anything that is no key.
 */
export function sysctlPath(key: string): string {
  const parts = key.split('.').map((part) => part.replaceAll('/', '.'));
  if (parts.some((part) => part === '' || part === '.' || part === '..' || part.includes('\0'))) {
    throw new KernelError('EINVAL', 22, `sysctl ${key}`, 'not a kernel parameter');
  }
  return `/proc/sys/${parts.join('/')}`;
}

const READ_ONLY = ['EROFS', 'EACCES', 'EPERM'];
/** The kernel gives a value in one read. Dozens are polled each second, so they share a buffer. */
const room = Buffer.allocUnsafeSlow(65_536);
/** A gateway with few interfaces polls fewer parameters than this. */
const MAX_HELD = 32;

export interface SysctlFiles extends PlainSysctl {
  /** Keeps the files open between reads, until the function it answers is called. Opening one costs more than reading it. */
  holdOpen(): () => void;
}

export function createSysctl(addon: NativeAddon, netnsPath: string | undefined): SysctlFiles {
  let held: Map<string, number> | undefined;
  const textOf = (fd: number): string =>
    room.toString('utf8', 0, readSync(fd, room, 0, room.length, 0)).trim();

  /** The file of a device fails once that device is deleted or renamed, even if another one has its name now. */
  function readHeld(key: string): string | undefined {
    const fd = held?.get(key);
    if (fd === undefined) return undefined;
    try {
      return textOf(fd);
    } catch {
      held?.delete(key);
      closeSync(fd);
      return undefined;
    }
  }

  /** Opens the file; undefined when there is no such key. */
  function open(key: string, flags: number): number | undefined {
    const path = sysctlPath(key);
    const missing = (code: string) => code === 'ENOENT' || code === 'ENOTDIR';
    if (netnsPath !== undefined) {
      const fd = addon.openInNamespace(netnsPath, path, flags);
      if (fd >= 0) return fd;
      if (missing(errnoName(-fd))) return undefined;
      throw new KernelError(errnoName(-fd), -fd, `sysctl ${key}`, 'cannot be opened');
    }
    try {
      return openSync(path, flags);
    } catch (error) {
      const { code = 'EIO', errno = -5 } = error as NodeJS.ErrnoException;
      if (missing(code)) return undefined;
      throw new KernelError(code, -errno, `sysctl ${key}`, 'cannot be opened');
    }
  }

  return {
    read: async (key) => {
      await pauseIfDue();
      const value = readHeld(key);
      if (value !== undefined) return value;
      const fd = open(key, constants.O_RDONLY);
      if (fd === undefined) return undefined;
      if (held !== undefined && held.size < MAX_HELD) held.set(key, fd);
      try {
        return textOf(fd);
      } finally {
        if (!held?.has(key)) closeSync(fd);
      }
    },
    holdOpen() {
      held ??= new Map();
      return () => {
        for (const fd of held?.values() ?? []) closeSync(fd);
        held = undefined;
      };
    },
    isWritable: async (key) => {
      try {
        const fd = open(key, constants.O_WRONLY);
        if (fd !== undefined) closeSync(fd);
        return true;
      } catch (error) {
        if (error instanceof KernelError && READ_ONLY.includes(error.code)) return false;
        throw error;
      }
    },
    write: async (key, value) => {
      const fd = open(key, constants.O_WRONLY);
      if (fd === undefined)
        throw new KernelError('ENOENT', 2, `sysctl ${key}`, 'the kernel has no such parameter');
      try {
        writeSync(fd, value);
      } catch (error) {
        const { code = 'EIO', errno = -5 } = error as NodeJS.ErrnoException;
        throw new KernelError(code, -errno, `sysctl ${key}`, `the kernel refuses ${JSON.stringify(value)}`);
      } finally {
        closeSync(fd);
      }
    },
  };
}
