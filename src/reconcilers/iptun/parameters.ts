import type { IpFamily, Kernel, WantedSysctl } from '../../kernel/contract.ts';
import type { Difference, SysctlMemory } from '../contract.ts';
import { isConfigured, othersForward } from './forwarding-users.ts';

export interface Parameter extends WantedSysctl {
  /** Of a device that goes with us: nothing to put back. */
  readonly passing: boolean;
}

const FORWARD_IPV4 = 'net.ipv4.ip_forward';
const FORWARD_IPV6 = 'net.ipv6.conf.all.forwarding';
const REDIRECTS = 'net.ipv4.conf.all.accept_redirects';
const SEND_REDIRECTS = '.send_redirects';
/**
 * Seconds for which a TCP connection remembers its least round trip; the kernel's default is 300. BBR sizes its window by that value,
 * so links would stay slow for minutes on a path that has become longer. No socket option resets it, and both ends of a service need it.
 */
const RTT_MEMORY: Parameter = { key: 'net.ipv4.tcp_min_rtt_wlen', value: '5', passing: false };
const IPV6 = 'IPv6 in the IP tunnel';
const KEPT = 'iptun.parameters';
const BOOT = 'iptun.boot';
const BOOT_ID = 'kernel.random.boot_id';
const memoryKey = (key: string): string => `iptun.before.${key}`;

/** A dot in an interface name is written as a slash (sysctl(8)). */
const keyName = (name: string): string => name.replaceAll('.', '/');

/**
 * Kernel parameters that the tunnels need, of those that exist. Forwarding: a tunnel carries what this host routes. An
 * interface that learns its IPv6 routes from a router goes on doing so although we forward. Reverse path filtering would look
 * for the way back in the main table, which does not know the tunnel. Redirects: where the gateway is in the clients' network, one
 * sent while the service rests would have them go past it for five minutes more.
 */
export async function neededParameters(
  kernel: Pick<Kernel, 'sysctl'>,
  needs: {
    /** Whether any service carries it. */
    readonly ipv6: boolean;
    /** That are switched on. */
    readonly families: readonly IpFamily[];
    readonly devices: readonly string[];
    readonly links: readonly string[];
    /** Those of them that clients with routes may come in by. */
    readonly arrivals: readonly string[];
  },
): Promise<readonly Parameter[]> {
  const parameters: Parameter[] = [
    { key: FORWARD_IPV4, value: '1', passing: false, neededFor: 'the IP tunnel' },
    RTT_MEMORY,
  ];
  // Sent where either `all` or the interface's own says so.
  for (const name of needs.arrivals.length === 0 ? [] : ['all', ...needs.arrivals.map(keyName)])
    parameters.push({ key: `net.ipv4.conf.${name}${SEND_REDIRECTS}`, value: '0', passing: false });
  if (needs.ipv6 && needs.families.includes('ipv6')) {
    for (const link of needs.links) {
      const key = `net.ipv6.conf.${keyName(link)}.accept_ra`;
      if ((await kernel.sysctl.read(key)) === '1') parameters.push({ key, value: '2', passing: false });
    }
    parameters.push({ key: FORWARD_IPV6, value: '1', passing: false, neededFor: IPV6 });
  }
  // A host that has IPv6, but not on new devices: without it no route would lead into ours.
  if (needs.families.includes('ipv6'))
    for (const device of needs.devices)
      parameters.push({
        key: `net.ipv6.conf.${keyName(device)}.disable_ipv6`,
        value: '0',
        passing: true,
        inherits: 'net.ipv6.conf.default.disable_ipv6',
        neededFor: needs.ipv6 ? IPV6 : undefined,
      });
  // The stricter of `all` and the device's own is in force; a loose filter is as far as it goes down from there.
  const all = await kernel.sysctl.read('net.ipv4.conf.all.rp_filter');
  for (const device of needs.devices)
    parameters.push({
      key: `net.ipv4.conf.${keyName(device)}.rp_filter`,
      value: all === undefined || all === '0' ? '0' : '2',
      passing: true,
    });
  return parameters;
}

export async function differingParameters(
  kernel: Pick<Kernel, 'sysctl'>,
  wanted: readonly Parameter[],
  newLinks: readonly string[] = [],
): Promise<readonly Difference[]> {
  const differences: Difference[] = [];
  for (const { key, value } of wanted) {
    const now = await kernel.sysctl.read(key);
    if (now === undefined || now === value) continue;
    const isNew = newLinks.some((name) => key.includes(`.conf.${keyName(name)}.`));
    differences.push({ item: `sysctl ${key}`, desired: value, observed: now, ...(isNew && { isNew }) });
  }
  return differences;
}

/**
 * What the kernel sets along with forwarding, and sets to something else when that is switched off again: hosts that are hardened
 * believe no redirects, and systemd-networkd has single interfaces forward.
 */
async function setAlong(kernel: Pick<Kernel, 'sysctl' | 'rt'>, key: string): Promise<readonly string[]> {
  const family = key === FORWARD_IPV4 ? 'ipv4' : 'ipv6';
  if (key !== FORWARD_IPV4 && key !== FORWARD_IPV6) return [];
  const found: string[] = [];
  for (const name of ['default', ...(await kernel.rt.links()).map((link) => keyName(link.name))]) {
    const forwarding = `net.${family}.conf.${name}.forwarding`;
    if ((await kernel.sysctl.read(forwarding)) === '1') found.push(forwarding);
  }
  if (family === 'ipv4' && (await kernel.sysctl.read(REDIRECTS)) === '0') found.push(REDIRECTS);
  return found;
}

export async function setParameters(
  kernel: Pick<Kernel, 'sysctl' | 'rt'>,
  wanted: readonly Parameter[],
  memory: SysctlMemory,
): Promise<void> {
  await forgetOtherBoot(kernel, memory);
  for (const { key, value, passing } of wanted) {
    const now = await kernel.sysctl.read(key);
    if (now === undefined || now === value) continue;
    if (!passing && (memory.get(memoryKey(key)) ?? '') === '')
      for (const each of [...(await setAlong(kernel, key)), key]) {
        await memory.set(memoryKey(each), (await kernel.sysctl.read(each)) ?? '');
        await memory.set(KEPT, [...keptKeys(memory), each].join(' '));
      }
    await kernel.sysctl.write(key, value);
  }
}

/** The families in which this host would forward nothing without Arctic. */
export async function familiesForwardedForUs(
  kernel: Pick<Kernel, 'sysctl' | 'rt'>,
  memory: SysctlMemory,
): Promise<readonly IpFamily[]> {
  const isThisBoot = memory.get(BOOT) === ((await kernel.sysctl.read(BOOT_ID)) ?? '');
  const changed = isThisBoot ? keptKeys(memory) : [];
  const families: IpFamily[] = [];
  for (const [family, key] of [
    ['ipv4', FORWARD_IPV4],
    ['ipv6', FORWARD_IPV6],
  ] as const) {
    const isOff = (await kernel.sysctl.read(key)) === '0';
    if (!isOff && !changed.includes(key)) continue;
    const along = isOff ? await setAlong(kernel, key) : changed.filter((one) => one !== key);
    if (!along.some((one) => one.startsWith(`net.${family}.`) && one.endsWith('.forwarding')))
      families.push(family);
  }
  return families.length === 0 || isConfigured() ? [] : families;
}

/** A host that forwards by itself when it starts is a router by now, whatever it was before us. */
async function forgetOtherBoot(kernel: Pick<Kernel, 'sysctl'>, memory: SysctlMemory): Promise<void> {
  const boot = (await kernel.sysctl.read(BOOT_ID)) ?? '';
  const before = memory.get(BOOT);
  if (before === boot) return;
  if (before !== undefined) await forget(memory);
  await memory.set(BOOT, boot);
}

async function forget(memory: SysctlMemory): Promise<void> {
  for (const key of keptKeys(memory)) await memory.set(memoryKey(key), '');
  await memory.set(KEPT, '');
}

/** Restores the earlier values, unless another program has changed them since. Forwarding stays on while others may rely on it. */
export async function restoreParameters(
  kernel: Pick<Kernel, 'sysctl' | 'rt' | 'nft' | 'otherFilters'>,
  memory: SysctlMemory,
): Promise<void> {
  if (keptKeys(memory).length === 0) return;
  // In a container, the unit and a shell may see different boot ids. A reboot would have reset this parameter.
  const isThisBoot =
    keptKeys(memory).includes(RTT_MEMORY.key) &&
    (await kernel.sysctl.read(RTT_MEMORY.key)) === RTT_MEMORY.value;
  if (!isThisBoot) await forgetOtherBoot(kernel, memory);
  const isNeeded = await othersForward(kernel);
  for (const key of keptKeys(memory).reverse()) {
    const before = memory.get(memoryKey(key)) ?? '';
    const isTcp = key === RTT_MEMORY.key;
    const ours = isTcp ? RTT_MEMORY.value : key.endsWith('.accept_ra') ? '2' : before === '0' ? '1' : '0';
    const stays = isNeeded && !isTcp && !key.endsWith(SEND_REDIRECTS);
    if (
      before !== '' &&
      !stays &&
      (await kernel.sysctl.read(key)) === ours &&
      (await kernel.sysctl.isWritable(key))
    )
      await kernel.sysctl.write(key, before);
  }
  await forget(memory);
}

const keptKeys = (memory: SysctlMemory): string[] =>
  (memory.get(KEPT) ?? '').split(' ').filter((key) => key !== '');
