/** The named groups of networks. Each site lists its part of them as `NAME=CIDR`. Pure. */
import { GROUP_NAME } from '../../src/vocabulary/access.ts';
import type { Cidr } from '../../src/vocabulary/brand.ts';
import { isCidr } from '../../src/vocabulary/net/cidr.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';

export interface GroupMember {
  readonly name: string;
  readonly cidr: Cidr;
}

interface Site {
  readonly networks: readonly string[];
  readonly groups?: readonly string[] | undefined;
}

const ITEM = new RegExp(`^(${GROUP_NAME})=(.+)$`);

/** A network that has left the site is in none of its groups, also after concurrent changes. */
export const membersAt = ({ networks, groups = [] }: Site): readonly GroupMember[] =>
  groups.flatMap((item) => {
    const [, name, cidr = ''] = ITEM.exec(item) ?? [];
    return name && isCidr(cidr) && networks.some((one) => isWithin(cidr, one))
      ? { name, cidr: cidr as Cidr }
      : [];
  });

export const groupNames = (sites: readonly Site[]): readonly string[] => [
  ...new Set(sites.flatMap(membersAt).map(({ name }) => name)),
];
