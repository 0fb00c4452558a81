/** Finds the interfaces of a host's own clients and servers. */
import { overlaps } from '../../../events/net/route-choice.ts';
import { isInternalInterface, isPrivate } from '../../../projections/desired/site-networks.ts';
import type { Link, Rtnetlink } from '../../kernel/contract.ts';
import { networkOf } from '../../kernel/rt/cidr.ts';
import { addressOf } from '../../reconcilers/network/addresses.ts';
import type { Lan } from './crossings.ts';

/** A site's network that only the default route leads to is left out, unless the site also has the network of that interface. */
export async function readLans(
  rt: Rtnetlink,
  site: readonly string[] | undefined,
  toPeers: readonly Link[],
): Promise<readonly Lan[]> {
  const links = await rt.links();
  const defaults = await rt.routes({ where: (length) => length === 0 });
  const outer = [...defaults.map(({ oif }) => oif), ...toPeers.map(({ index }) => index)];
  const attached = (await rt.addresses()).flatMap(({ cidr, linkIndex }) => {
    const link = links.find(({ index }) => index === linkIndex);
    return link?.up && !isInternalInterface(link.name) && isPrivate(networkOf(cidr))
      ? { link, cidr: networkOf(cidr) as string }
      : [];
  });
  const inner = attached.filter(({ link }) => !outer.includes(link.index));
  if (site === undefined) return inner.length > 0 ? inner : attached;
  const own = attached.filter(({ cidr }) => site.some((one) => overlaps(one, cidr)));
  const routed = await Promise.all(
    site
      .filter((cidr) => !own.some((lan) => overlaps(lan.cidr, cidr)))
      .map(async (cidr) => {
        const oif = (await rt.routeTo(addressOf(cidr)))?.oif;
        const link = links.find(({ index }) => index === oif);
        return link && (!outer.includes(oif) || own.some((lan) => lan.link === link)) ? [{ link, cidr }] : [];
      }),
  );
  return [...own, ...routed.flat()];
}
