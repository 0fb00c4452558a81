/** The client networks of the cluster, as one entry sees them. Pure. */

import type { PeerId } from '../../src/vocabulary/brand.ts';
import { widerNetworks } from '../../src/vocabulary/net/cidr.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { hiddenAt, hiddenNetworks } from '../sites/mappings.ts';
import { isRankedBySites } from '../sites/table.ts';
import type { PeerView, ServiceView, SitesView } from '../views.ts';
import { type Ends, namedExits } from './relevant.ts';

export interface Declared {
  /** The entry's client networks, which are those of its site, and the real networks behind those. */
  readonly own: readonly string[];
  /** Those of all other sites. */
  readonly others: readonly string[];
  /** Those of `others` that no row of the table of sites puts before the entry's own. Absent: all. */
  readonly unranked?: readonly string[] | undefined;
}

/** The facts of a route's service. */
export interface Terms {
  readonly exits: readonly string[];
  readonly on_failure: 'direct' | 'reject';
  readonly declared: Declared;
  /** A route for all addresses leaves the host's own traffic, such as its DNS queries and DHCP, on the uplink. */
  readonly sparesHost?: boolean;
}

export const UNDECLARED: Declared = { own: [], others: [] };

type Owner = Pick<PeerView, 'id' | 'membership' | 'site_id' | 'client_networks'>;

/** A site keeps its networks without a gateway. Any other peer loses them when it leaves. */
export function declaredAt(peers: readonly Owner[], entry: PeerId, sites: SitesView | undefined): Declared {
  const self = peers.find(({ id }) => id === entry);
  const isOther = ({ id, membership, site_id }: Owner): boolean =>
    site_id === undefined ? membership === 'member' && id !== entry : site_id !== self?.site_id;
  let others: readonly string[] | undefined;
  let unranked: typeof others;
  const site = sites?.get(self?.site_id);
  const isHidden = hiddenAt(site);
  return {
    own: [...(self?.client_networks ?? []), ...hiddenNetworks(site)],
    // A preview asks for every entry of the cluster, and few of them need this.
    get others() {
      others ??= peers
        .filter(isOther)
        .flatMap(({ client_networks = [] }) => client_networks)
        .filter((cidr) => !isHidden(cidr));
      return others;
    },
    get unranked() {
      if (sites === undefined || !isRankedBySites(sites, entry)) return undefined;
      unranked ??= peers
        .filter((one) => one.site_id === undefined && isOther(one))
        .flatMap(({ client_networks = [] }) => client_networks);
      return unranked;
    },
  };
}

/** By each wider prefix. */
const indexes = new WeakMap<Declared, ReadonlyMap<string, readonly { readonly cidr: string }[]>>();

/** The entry's networks that are a smaller part of a destination. One that contains an unranked network says nothing about its own. */
export function declaredWithin(declared: Declared, destination: string): readonly string[] {
  const index =
    indexes.get(declared) ??
    Map.groupBy(
      declared.own.flatMap((cidr) => widerNetworks(cidr).map((prefix) => ({ prefix, cidr }))),
      ({ prefix }): string => prefix,
    );
  indexes.set(declared, index);
  const within = index.get(destination)?.map(({ cidr }) => cidr) ?? [];
  return within.filter(
    (cidr) => !(declared.unranked ?? declared.others).some((other) => isWithin(other, cidr)),
  );
}

export const termsOf = (service: Ends & Pick<ServiceView, 'connects'>, declared: Declared): Terms => ({
  exits: namedExits(service),
  on_failure: service.on_failure,
  declared,
  sparesHost: service.connects?.to_internet === true,
});
