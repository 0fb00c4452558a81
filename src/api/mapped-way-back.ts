/** The check of the servers' return routes at a site with mapped networks. A client's dial needs a server's seen address, and this host's own dial the real one. */
import { hostCidr } from '../../projections/desired/local-networks.ts';
import { mappingsOf, secondPrefixes, viewersOf } from '../../projections/sites/mappings.ts';
import type { SiteView } from '../../projections/views.ts';
import { imageOf } from '../vocabulary/net/mapping.ts';
import { checkWayBack } from './way-back.ts';

export function wayBackCheckAt(site: SiteView | undefined, all: readonly SiteView[]): typeof checkWayBack {
  const hidden = mappingsOf(site).filter(({ isSecond }) => !isSecond);
  const seenOf = (cidr: string) => hidden.flatMap(({ real, seen }) => imageOf(cidr, real, seen) ?? []);
  const realOf = (cidr: string) => hidden.flatMap(({ real, seen }) => imageOf(cidr, seen, real) ?? []);
  const moved = (address: string, by: typeof seenOf) => by(hostCidr(address))[0]?.split('/')[0] ?? address;
  // A reply to these clients comes from a second prefix, and the dial has the first.
  const viewers = secondPrefixes(site).flatMap(({ real }) => viewersOf(all, real));

  return async (host, order) => {
    const checks = await checkWayBack(
      {
        neighbours: async () => (await host.neighbours()).map((one) => moved(one, seenOf)),
        answers: (server, source) =>
          host.answers(source ? server : { ...server, address: moved(server.address, realOf) }, source),
      },
      {
        ...order,
        clients: order.clients.filter(
          (cidr) => !viewers.some(({ networks }) => networks.some((one) => one === cidr)),
        ),
        local: order.local.flatMap((one) => [one, ...seenOf(one.cidr).map((cidr) => ({ ...one, cidr }))]),
      },
    );
    return checks.map((one) => ({ ...one, server: moved(one.server, realOf) }));
  };
}
