/** Joins the stored facts of sites with their gateways. Pure. */
import type { Cidr } from '../../events/brand.ts';
import { groupBy } from '../../events/group-by.ts';
import type { PeerView, SiteLayout, SiteRecord, SitesView } from '../views.ts';

type Gateway = Pick<PeerView, 'id' | 'membership' | 'site_id' | 'client_networks'>;

export const hasDeparted = ({ membership }: Pick<PeerView, 'membership'>): boolean =>
  membership === 'left' || membership === 'removed';

/** `past` answers for deleted sites and former gateways. */
export function sitesView(
  records: readonly SiteRecord[],
  layout: SiteLayout | undefined,
  peers: readonly Gateway[],
  past?: Pick<SitesView, 'nameOf' | 'hasHad'>,
): SitesView {
  const bySite = groupBy(records.length === 0 ? [] : peers, ({ site_id }) => site_id);
  const all = records.map(({ id, name, shared_address }) => {
    const gateways = bySite.get(id) ?? [];
    return {
      id,
      name,
      shared_address,
      gateways: gateways.filter((peer) => !hasDeparted(peer)).map((peer) => peer.id),
      networks: (gateways[0]?.client_networks ?? []) as readonly Cidr[],
    };
  });
  const byId = new Map(all.map((site) => [site.id as string | undefined, site]));
  return {
    all,
    layout: byId.has(layout?.hub_id) ? layout : undefined,
    get: (id) => byId.get(id),
    nameOf: (id) => byId.get(id)?.name ?? past?.nameOf(id),
    hasHad: (peer) => past?.hasHad(peer) ?? false,
  };
}
