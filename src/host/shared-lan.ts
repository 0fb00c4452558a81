/** Finds the LAN of a site's shared address, and who answers this gateway there. */

import { hasNeighbors } from '../../projections/desired/interface-roles.ts';
import { hostCidr } from '../../projections/desired/local-networks.ts';
import type { Address, Kernel } from '../kernel/contract.ts';
import { bitsOf, cidrOfBits } from '../vocabulary/net/cidr.ts';
import { isWithin } from '../vocabulary/net/route-choice.ts';
import { canonicalIp } from '../vocabulary/net/uplinks.ts';
import type { HostSnapshot } from './snapshot.ts';

/** `partner`: another host answers for the shared address. `hosts`: only other addresses answer. */
export type LanAnswer = 'partner' | 'hosts' | 'nobody';

/** Each probe asks this many of the latest neighbors, and as many of the others. Switches limit ARP to 15 packets a second by default. */
const ASKED = 3;

export const ipOf = ({ cidr }: Address): string | undefined => canonicalIp(cidr.slice(0, cidr.indexOf('/')));
const contains = ({ cidr }: Address, address: string): boolean =>
  hasNeighbors(cidr) && isWithin(hostCidr(address), cidrOfBits(bitsOf(cidr)));

/** This host's address in the LAN of the shared address. That is the shared address itself only if the host has no other one there. */
export function addressBeside({ addresses }: HostSnapshot, shared: string): Address | undefined {
  const inLan = addresses.filter((one) => contains(one, shared));
  return inLan.find((one) => ipOf(one) !== shared) ?? inLan[0];
}

export function createLanSurvey(kernel: Pick<Kernel, 'neighbors' | 'probeLan'>) {
  let round = 0;
  return async (snapshot: HostSnapshot, shared: string): Promise<LanAnswer> => {
    const own = addressBeside(snapshot, shared);
    const mac = snapshot.links.find(({ index }) => index === own?.linkIndex)?.mac;
    if (own === undefined || mac === undefined) return 'nobody';
    const known = (await kernel.neighbors(own.linkIndex)).filter(
      (one) => one !== shared && contains(own, one),
    );
    const others = known.slice(ASKED).sort();
    const first = others.length === 0 ? 0 : (ASKED * round++) % others.length;
    const answered = await kernel.probeLan({
      linkIndex: own.linkIndex,
      mac,
      // A question from the shared address would make the hosts use this gateway as their router.
      source: ipOf(own) === shared ? undefined : ipOf(own),
      targets: [shared, ...known.slice(0, ASKED), ...others.slice(first, first + ASKED)],
    });
    if (answered.includes(shared)) return 'partner';
    return answered.length > 0 ? 'hosts' : 'nobody';
  };
}
