/** The networks that a joining branch gets without a full member's word. Setup and the deciding member apply the same rules. Pure. */

import { prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { seenPart } from '../../src/vocabulary/net/mapping.ts';
import { isWithin, overlaps } from '../../src/vocabulary/net/route-choice.ts';
import type { UsedNetwork } from '../../src/vocabulary/sites.ts';
import { shellWord } from '../../src/vocabulary/text/shell-word.ts';

/** All networks of an office in a private range add up to this prefix at most. Modems and homes everywhere use 192.168.0.0/16. */
const OFFICE_SIZES = { '10.0.0.0/8': 16, '172.16.0.0/12': 16, '192.168.0.0/16': 19, 'fc00::/7': 48 };

/** Why the networks are too large for an office. */
export function oversize(networks: readonly string[]): string | undefined {
  for (const [range, length] of Object.entries(OFFICE_SIZES)) {
    const inside = networks.filter((cidr) => overlaps(cidr, range));
    const outermost = inside.filter((cidr) => !inside.some((one) => one !== cidr && isWithin(cidr, one)));
    const shareOf = (cidr: string): number => 2 ** (length - prefixLength(cidr));
    if (outermost.reduce((sum, cidr) => sum + shareOf(cidr), 0) <= 1) continue;
    const wide = outermost.find((cidr) => shareOf(cidr) > 1);
    const subject = wide ? `${wide} is` : `${outermost.join(', ')} together are`;
    return `${subject} too large: a new branch gets at most a /${length} of ${range}.`;
  }
  return undefined;
}

/** The first used network that no full member could give away, or else the first that overlaps. */
export function rivalAmong(used: readonly UsedNetwork[], cidr: string): UsedNetwork | undefined {
  const rivals = used.filter((one) => overlaps(one.cidr, cidr));
  return rivals.find((one) => !isGrantable(one, cidr)) ?? rivals[0];
}

export const rivalText = ({ cidr: used, owner }: UsedNetwork, cidr: string): string =>
  used === cidr ? `${cidr} is already used by ${owner}.` : `${cidr} overlaps ${used} of ${owner}.`;

const isGrantable = ({ kind, cidr: used }: UsedNetwork, cidr: string): boolean =>
  kind === 'route' || (kind === 'summary' && used !== cidr && isWithin(cidr, used));

/** What follows `--networks` or `--client-networks` in a full member's command. Undefined if a network belongs to another site. */
export function grantWords(used: readonly UsedNetwork[], networks: readonly string[]): string | undefined {
  const covered = new Set<string>();
  for (const cidr of networks.map(seenPart))
    for (const rival of used.filter((one) => overlaps(one.cidr, cidr))) {
      if (!isGrantable(rival, cidr)) return undefined;
      if (rival.kind === 'summary') covered.add(rival.owner);
    }
  return networks.join() + (covered.size > 0 ? ` --covers ${shellWord([...covered].join())}` : '');
}
