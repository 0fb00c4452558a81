/** Finds the interfaces of a host's own clients and servers. */

import { rolesOf } from '../../../projections/desired/interface-roles.ts';
import type { Rtnetlink } from '../../kernel/contract.ts';
import { addressOf } from '../../reconcilers/network/addresses.ts';
import { overlaps } from '../../vocabulary/net/route-choice.ts';
import { hopsOf, interfacesOf, isOwnLink, readSnapshot } from '../snapshot.ts';
import type { Lan } from './crossings.ts';

/** A network of the site counts only if its route does not lead to an uplink. `toPeers`: names of interfaces. */
export async function readLans(
  rt: Rtnetlink,
  site: readonly string[] | undefined,
  toPeers: readonly string[],
): Promise<readonly Lan[]> {
  const snapshot = await readSnapshot(rt);
  const interfaces = rolesOf(interfacesOf(snapshot, hopsOf(snapshot)), { toPeers, site: site ?? [] }).flatMap(
    (one) => {
      const link = snapshot.links.find(({ name }) => name === one.name);
      return link && !isOwnLink(link) ? { ...one, link } : [];
    },
  );
  if (site === undefined)
    return interfaces.flatMap(({ role, link, networks }) =>
      role === 'lan' || role === 'shared' ? networks.map((cidr) => ({ link, cidr })) : [],
    );
  const lans = await Promise.all(
    site.map(async (cidr) => {
      const attached = interfaces.flatMap(({ link, networks }) =>
        networks.filter((one) => overlaps(one, cidr)).map((one) => ({ link, cidr: one })),
      );
      const oif = (await rt.routeTo(addressOf(cidr)))?.oif;
      const way = interfaces.find(({ link }) => link.index === oif);
      // A mapped network is on its link without an address there.
      const isOnLink = snapshot.routes.some((one) => one.destination === cidr && one.gateway === undefined);
      const isInside = way && way.role !== 'uplink' && (way.role !== 'unclear' || isOnLink);
      return attached.length === 0 && isInside ? [{ link: way.link, cidr }] : attached;
    }),
  );
  return lans.flat();
}
