import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Kernel, NftTable } from '../../kernel/contract.ts';
import { listForeignTables } from '../../kernel/nft/foreign.ts';

/** Interfaces of containers, virtual machines and VPNs. */
const ROUTED_KINDS = /^(bridge|openvswitch|tun|wireguard|ovpn.*|ppp|xfrm|vti6?|vxlan|geneve)$/;
const TRANSLATIONS: readonly unknown[] = ['nat', 'masq', 'SNAT', 'DNAT', 'MASQUERADE', 'NETMAP'];
const ENABLES_FORWARDING = /^\s*-?net[./]ipv[46][./](ip_forward|conf[./]all[./]forwarding)\s*=\s*1/m;

const translates = ({ chains }: NftTable): boolean =>
  chains.some(({ rules }) =>
    rules.some(({ expressions }) =>
      expressions.some(({ name, data }) => TRANSLATIONS.includes(name === 'target' ? data?.['name'] : name)),
    ),
  );

function orElse<T>(read: () => T, absent: T): T {
  try {
    return read();
  } catch {
    return absent;
  }
}

export function isConfigured(etc = '/etc'): boolean {
  const files = orElse(() => readdirSync(join(etc, 'sysctl.d')), []).filter((name) => name.endsWith('.conf'));
  return ['sysctl.conf', ...files.map((name) => join('sysctl.d', name))].some((file) =>
    ENABLES_FORWARDING.test(orElse(() => readFileSync(join(etc, file), 'utf8'), '')),
  );
}

export async function hasNatRule(kernel: Pick<Kernel, 'nft' | 'otherFilters'>): Promise<boolean> {
  for (const { family, name } of await listForeignTables(kernel.nft)) {
    const { table } = await kernel.nft.readTable(family, name, { elements: false });
    if (table && translates(table)) return true;
  }
  return (await kernel.otherFilters()).legacy.some(translates);
}

/** Whether another program may rely on forwarding. One that came after the agent found it on, and left no trace in the setting. */
export async function othersForward(
  kernel: Pick<Kernel, 'nft' | 'rt' | 'otherFilters'>,
  etc = '/etc',
): Promise<boolean> {
  const links = (await kernel.rt.links()).filter(({ name }) => !name.startsWith('arctun'));
  if (links.some(({ kind = '' }) => ROUTED_KINDS.test(kind)) || isConfigured(etc)) return true;
  return hasNatRule(kernel);
}
