/** Rules of the old xtables (iptables-legacy), which run beside nf_tables at the same hooks and belong to nobody's transaction. */
import { closeSync, constants, readFileSync } from 'node:fs';
import { type NativeAddon, systemCall } from '../native/addon.ts';
import { readHost32, writeHost32 } from '../native/byte-order.ts';
import { AF_INET, AF_INET6 } from '../native/sockaddr.ts';
import type { NftTable } from './contract.ts';
import { translateLegacyTable } from './xtables-rules.ts';

const FAMILIES = [
  { name: 'ip', domain: AF_INET, level: 0 },
  { name: 'ip6', domain: AF_INET6, level: 41 },
] as const;
type Family = (typeof FAMILIES)[number];

const SOCK_DGRAM = 2;
/** linux/netfilter_ipv4/ip_tables.h, and the same for IPv6: socket options with the offsets in their structures. */
const GET_INFO = { option: 64, bytes: 84, hooks: 32, starts: 36, size: 80 } as const;
const GET_ENTRIES = { option: 65, size: 32, table: 40 } as const;
const ENOENT = 2;

/** The kernel creates a table as soon as any program asks about it, so only those that it lists already may be asked about. */
const listed = (addon: NativeAddon, netnsPath: string | undefined) =>
  FAMILIES.flatMap((family) =>
    (readLines(addon, netnsPath, `${family.name}_tables_names`) ?? []).map((name) => ({ family, name })),
  );

/** The tables that can affect a packet, or cannot be read: `ip mangle`, `ip6 filter`. */
export const legacyTables = (addon: NativeAddon, netnsPath: string | undefined): readonly string[] =>
  listed(addon, netnsPath)
    .filter(({ family, name }) => {
      try {
        return readTable(addon, netnsPath, family, name).chains.some(
          ({ base, rules }) => base?.policy !== 'accept' || rules.length > 0,
        );
      } catch {
        return true;
      }
    })
    .map(({ family, name }) => `${family.name} ${name}`);

export const readLegacyRules = (addon: NativeAddon, netnsPath: string | undefined): readonly NftTable[] =>
  listed(addon, netnsPath).map(({ family, name }) => readTable(addon, netnsPath, family, name));

/** The numbers of the packet queues (NFQUEUE) that a program serves. */
export const servedQueues = (
  addon: NativeAddon,
  netnsPath: string | undefined,
): readonly number[] | undefined =>
  readLines(addon, netnsPath, 'netfilter/nfnetlink_queue')?.map((line) => Number.parseInt(line, 10));

function readTable(
  addon: NativeAddon,
  netnsPath: string | undefined,
  family: Family,
  table: string,
): NftTable {
  const subject = `table ${table} of ${family.name}tables-legacy`;
  const fd = systemCall(
    'socket',
    netnsPath === undefined
      ? addon.socket(family.domain, SOCK_DGRAM, 0)
      : addon.socketInNamespace(netnsPath, family.domain, SOCK_DGRAM, 0),
    subject,
  );
  try {
    const info = Buffer.alloc(GET_INFO.bytes);
    info.write(table);
    systemCall('getsockopt', addon.getsockopt(fd, family.level, GET_INFO.option, info), subject);
    const starts = [0, 1, 2, 3, 4].map((hook) =>
      (readHost32(info, GET_INFO.hooks) >> hook) & 1
        ? readHost32(info, GET_INFO.starts + 4 * hook)
        : undefined,
    );
    const size = readHost32(info, GET_INFO.size);
    const entries = Buffer.alloc(GET_ENTRIES.table + size);
    entries.write(table);
    writeHost32(entries, size, GET_ENTRIES.size);
    systemCall('getsockopt', addon.getsockopt(fd, family.level, GET_ENTRIES.option, entries), subject);
    return translateLegacyTable(family.name, table, starts, entries.subarray(GET_ENTRIES.table));
  } finally {
    addon.close(fd);
  }
}

/** Of a file in /proc/net: none while its module is not loaded, and undefined if it may not be read. */
function readLines(
  addon: NativeAddon,
  netnsPath: string | undefined,
  name: string,
): readonly string[] | undefined {
  const path = `/proc/thread-self/net/${name}`;
  const fd = netnsPath === undefined ? undefined : addon.openInNamespace(netnsPath, path, constants.O_RDONLY);
  if (fd !== undefined && fd < 0) return fd === -ENOENT ? [] : undefined;
  try {
    return readFileSync(fd ?? path, 'utf8')
      .split('\n')
      .filter((line) => line !== '');
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? [] : undefined;
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}
