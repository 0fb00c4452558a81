import { isInternalInterface } from '../../../projections/desired/site-networks.ts';
import type { Kernel } from '../../kernel/contract.ts';
import type { OwnForwarding } from '../../rules/guard/stray-forwarding.ts';
import type { SysctlMemory } from '../contract.ts';
import { hasNatRule } from '../iptun/forwarding-users.ts';
import { familiesForwardedForUs } from '../iptun/parameters.ts';

const VPN_KINDS = /^(tun|wireguard|ovpn.*|xfrm|vti6?|vxlan|geneve)$/;

/** Undefined on a host that is a router without Arctic. */
export async function readOwnForwarding(
  kernel: Pick<Kernel, 'nft' | 'rt' | 'sysctl' | 'otherFilters'>,
  memory: SysctlMemory,
): Promise<OwnForwarding | undefined> {
  const families = await familiesForwardedForUs(kernel, memory);
  if (families.length === 0) return undefined;
  const links = (await kernel.rt.links()).filter(({ name }) => !name.startsWith('arctun'));
  return {
    families,
    interfaces: links.map(({ name }) => name),
    guests: links.flatMap(({ name, kind = '' }) =>
      isInternalInterface(name) || VPN_KINDS.test(kind) ? name : [],
    ),
    hasNat: await hasNatRule(kernel),
  };
}
