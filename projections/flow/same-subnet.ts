/** Finds the flows that the far gateway drops because two sites have the same subnet (rules/guard/mapping.ts). Pure. */
import { familyOf } from '../../src/vocabulary/net/cidr.ts';
import { imageOf } from '../../src/vocabulary/net/mapping.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { shellWord } from '../../src/vocabulary/text/shell-word.ts';
import type { Question } from '../lookup.ts';
import { secondPrefixes, unaddressed, viewersOf } from '../sites/mappings.ts';
import type { SiteView } from '../views.ts';

/** Without a source, the flow stands for every client of the site `own`. */
export function sameSubnetText(
  own: SiteView,
  far: SiteView,
  { source, destination }: Pick<Question, 'source' | 'destination'>,
): string | undefined {
  for (const { real, seen } of secondPrefixes(far)) {
    const first = imageOf(destination, seen, real)?.split('/')[0];
    if (first && viewersOf([own], real).length === 0)
      return `only sites with the subnet ${real} can use its second prefix ${seen}. Connect to ${first}`;
  }
  const parts = unaddressed(far, own);
  const clients = source ? [source] : own.networks.filter((one) => familyOf(one) === familyOf(destination));
  const taken = clients.map((client) => parts.find((part) => isWithin(client, part)));
  const [part] = taken;
  if (part === undefined || taken.includes(undefined)) return undefined;
  const fix = `arctic sites update ${shellWord(own.name)} --add-networks ${part}=PREFIX`;
  return `site ${far.name} has the subnet ${part} too, so it drops this client. To give the network a second prefix, run '${fix}'`;
}
