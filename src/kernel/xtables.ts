/** Rules of the old xtables (iptables-legacy), which run beside nf_tables at the same hooks and belong to nobody's transaction. */
import { closeSync, constants, openSync, readFileSync } from 'node:fs';
import type { NativeAddon } from '../native/addon.ts';
import { readHost32, readHostInt32, writeHost32 } from '../native/byte-order.ts';
import { AF_INET, AF_INET6 } from '../native/sockaddr.ts';

const FAMILIES = [
  { name: 'ip', domain: AF_INET, level: 0, entryBytes: 112 },
  { name: 'ip6', domain: AF_INET6, level: 41, entryBytes: 168 },
] as const;
type Family = (typeof FAMILIES)[number];

const SOCK_DGRAM = 2;
/** linux/netfilter_ipv4/ip_tables.h, and the same for IPv6: socket options with the offsets in their structures. */
const GET_INFO = { option: 64, bytes: 84, hooks: 32, policies: 56, entries: 76, size: 80 } as const;
const GET_ENTRIES = { option: 65, size: 32, table: 40 } as const;
/** Offset of the verdict in struct xt_standard_target, which follows an entry, and its value for ACCEPT. */
const VERDICT = 32;
const ACCEPT = -2;

/**
 * The tables that can affect a packet: `ip mangle`, `ip6 filter`. The kernel creates a table as soon as any program asks about
 * it, so an empty one means nothing, and only those that it lists already may be asked about.
 */
export function legacyTables(addon: NativeAddon, netnsPath: string | undefined): readonly string[] {
  return FAMILIES.flatMap((family) =>
    readNames(addon, netnsPath, `/proc/thread-self/net/${family.name}_tables_names`)
      .split('\n')
      .filter((table) => table !== '' && !isEmpty(addon, netnsPath, family, table))
      .map((table) => `${family.name} ${table}`),
  );
}

/** Whether the table has no rule and every policy is ACCEPT. False when the kernel does not tell. */
function isEmpty(addon: NativeAddon, netnsPath: string | undefined, family: Family, table: string): boolean {
  const fd =
    netnsPath === undefined
      ? addon.socket(family.domain, SOCK_DGRAM, 0)
      : addon.socketInNamespace(netnsPath, family.domain, SOCK_DGRAM, 0);
  if (fd < 0) return false;
  try {
    const info = Buffer.alloc(GET_INFO.bytes);
    info.write(table);
    if (addon.getsockopt(fd, family.level, GET_INFO.option, info) < 0) return false;
    const hooks = [0, 1, 2, 3, 4].filter((hook) => (readHost32(info, GET_INFO.hooks) >> hook) & 1);
    // One entry for the policy of each hook, and one that ends the table.
    if (readHost32(info, GET_INFO.entries) > hooks.length + 1) return false;
    const size = readHost32(info, GET_INFO.size);
    const entries = Buffer.alloc(GET_ENTRIES.table + size);
    entries.write(table);
    writeHost32(entries, size, GET_ENTRIES.size);
    if (addon.getsockopt(fd, family.level, GET_ENTRIES.option, entries) < 0) return false;
    return hooks.every((hook) => {
      const policy = GET_ENTRIES.table + readHost32(info, GET_INFO.policies + 4 * hook);
      return readHostInt32(entries, policy + family.entryBytes + VERDICT) === ACCEPT;
    });
  } finally {
    addon.close(fd);
  }
}

function readNames(addon: NativeAddon, netnsPath: string | undefined, path: string): string {
  let fd: number;
  try {
    fd =
      netnsPath === undefined
        ? openSync(path, constants.O_RDONLY)
        : addon.openInNamespace(netnsPath, path, constants.O_RDONLY);
  } catch {
    return '';
  }
  if (fd < 0) return '';
  try {
    return readFileSync(fd, 'utf8');
  } catch {
    return '';
  } finally {
    closeSync(fd);
  }
}
