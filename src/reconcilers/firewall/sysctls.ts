import type { Kernel } from '../../kernel/contract.ts';
import type { Difference, SysctlMemory } from '../contract.ts';

interface Sysctl {
  readonly key: string;
  readonly value: string;
  readonly why: string;
  /** Stays as long as the agent is installed. */
  readonly lasting?: true;
}

const FWMARK_ACCEPT = 'net.ipv4.tcp_fwmark_accept';
/** Kernel parameters that capture depends on, and why. */
export const SYSCTLS: readonly Sysctl[] = [
  {
    key: FWMARK_ACCEPT,
    value: '1',
    why: 'an accepted connection tells its service by its mark',
  },
  {
    key: 'net.ipv4.tcp_early_demux',
    value: '0',
    why:
      'the kernel drops what it has found a socket for and is to forward (ip_forward.c): where a service ends or rests, a client ' +
      'that takes a port again would get no answer for the minute that the old connection waits here (TIME_WAIT)',
    lasting: true,
  },
];

/** What older versions set, to be given back as it was before them. */
const RETIRED: readonly Sysctl[] = [
  {
    key: 'net.ipv4.conf.all.src_valid_mark',
    value: '0',
    why: 'rules of policy routing do instead; without it wg-quick leaves a host with strict reverse path filtering offline',
  },
];

const memoryKey = (key: string): string => `sysctl.before.${key}`;
const before = (memory: SysctlMemory, key: string): string | undefined =>
  memory.get(memoryKey(key)) || undefined;

/** Whether accepted connections took over no marks before us. */
export const hadUnmarkedSockets = async (
  kernel: Pick<Kernel, 'sysctl'>,
  memory: SysctlMemory,
): Promise<boolean> => (before(memory, FWMARK_ACCEPT) ?? (await kernel.sysctl.read(FWMARK_ACCEPT))) === '0';

/** Whether accepted connections take over no marks, and the agent cannot change that. */
export const keepsSocketsUnmarked = async ({ sysctl }: Pick<Kernel, 'sysctl'>): Promise<boolean> =>
  (await sysctl.read(FWMARK_ACCEPT)) === '0' && !(await sysctl.isWritable(FWMARK_ACCEPT));

export interface ObservedSysctls {
  readonly values: ReadonlyMap<string, string | undefined>;
  readonly retired: readonly Difference[];
}

export async function observeSysctls(
  kernel: Pick<Kernel, 'sysctl'>,
  memory: SysctlMemory,
): Promise<ObservedSysctls> {
  const values = new Map<string, string | undefined>();
  for (const { key } of await kernel.sysctl.attainable('firewall', SYSCTLS))
    values.set(key, await kernel.sysctl.read(key));
  const retired: Difference[] = [];
  for (const { key, value } of RETIRED) {
    const desired = before(memory, key);
    if (
      desired !== undefined &&
      (await kernel.sysctl.read(key)) === value &&
      (await kernel.sysctl.isWritable(key))
    )
      retired.push({ item: `sysctl ${key}`, desired, observed: value });
  }
  return { values, retired };
}

/** Pure. A parameter this kernel does not have is not missed here: the feature probe says what its absence means. */
export const planSysctls = (wanted: boolean, { values, retired }: ObservedSysctls): readonly Difference[] => [
  ...retired,
  ...SYSCTLS.filter(({ key, value }) => {
    const now = values.get(key);
    return wanted && now !== undefined && now !== value;
  }).map(({ key, value }) => ({
    item: `sysctl ${key}`,
    desired: value,
    observed: values.get(key) ?? null,
  })),
];

export async function applySysctls(
  kernel: Pick<Kernel, 'sysctl'>,
  differences: readonly Difference[],
  memory: SysctlMemory,
): Promise<void> {
  for (const { key, value } of SYSCTLS) {
    const difference = differences.find((one) => one.item === `sysctl ${key}`);
    if (difference === undefined) continue;
    if (before(memory, key) === undefined && difference.observed !== null)
      await memory.set(memoryKey(key), difference.observed);
    await kernel.sysctl.write(key, value);
  }
}

/** Puts back what stood before us, where nobody has set something else since. */
async function giveBack(
  kernel: Pick<Kernel, 'sysctl'>,
  memory: SysctlMemory,
  sysctls: readonly Sysctl[],
): Promise<void> {
  for (const { key, value } of sysctls) {
    const found = before(memory, key);
    if (found === undefined) continue;
    if ((await kernel.sysctl.read(key)) === value && (await kernel.sysctl.isWritable(key)))
      await kernel.sysctl.write(key, found);
    await memory.set(memoryKey(key), '');
  }
}

/** Once the rules that do instead are there. */
export const giveBackRetired = (kernel: Pick<Kernel, 'sysctl'>, memory: SysctlMemory): Promise<void> =>
  giveBack(kernel, memory, RETIRED);

export const restoreSysctls = (
  kernel: Pick<Kernel, 'sysctl'>,
  memory: SysctlMemory,
  scope: 'shutdown' | 'uninstall',
): Promise<void> =>
  giveBack(kernel, memory, [
    ...SYSCTLS.filter(({ lasting }) => scope === 'uninstall' || lasting !== true),
    ...RETIRED,
  ]);
