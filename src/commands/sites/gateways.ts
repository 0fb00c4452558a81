/** Which peers may be the gateways of a site, and the events that make them so. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { isHub } from '../../../projections/sites/layout.ts';
import type { PeerView, SiteView, Views } from '../../../projections/views.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { MAX_GATEWAYS } from '../../vocabulary/sites.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import { absenceOf, isMember, requirePeer } from '../peers.ts';
import { invalid } from './lookup.ts';

/** An exit trusts only a full member with the addresses of other sites. */
export function requireHubGateway({ name, role }: PeerView): void {
  if (role === undefined) return;
  throw invalid(
    '/gateways',
    `${name} is a limited member, and cannot be a gateway of the hub, which passes on the addresses of all sites. Make it a full member. Run: arctic peers update ${shellWord(name)} --role full`,
  );
}

function requireFree(views: Views, peer: PeerView): void {
  if (!isMember(peer))
    throw invalid('/gateways', `${peer.name} cannot be a gateway: it ${absenceOf(views, peer)}.`);
  const other = views.sites().get(peer.site_id);
  if (other !== undefined)
    throw invalid(
      '/gateways',
      `${peer.name} is already a gateway of site ${other.name}. ` +
        (other.gateways.length > 1
          ? 'Take it out of that site first.'
          : `A site keeps its last gateway, so first give ${other.name} another one, or run 'arctic sites delete ${shellWord(other.name)}' and declare it again.`),
    );
}

export const networksEvent = (entity: PeerId, networks: readonly string[]): AnyNewEvent => ({
  type: 'peer.client_networks_set',
  entity,
  data: { client_networks: [...networks] },
});

/** The peer stops being a gateway, and keeps only these client networks. */
export const leavingEvents = (peer: PeerId, kept: readonly string[] = []): readonly AnyNewEvent[] => [
  { type: 'peer.site_set', entity: peer, data: { site_id: null } },
  networksEvent(peer, kept),
];

/** The networks are written last, because the last write to any gateway counts for the site. */
export function gatewayEvents(
  views: Views,
  site: SiteView,
  gateways: readonly PeerId[],
  networks: readonly string[],
): readonly AnyNewEvent[] {
  const [first] = gateways;
  if (first === undefined || gateways.length > MAX_GATEWAYS)
    throw invalid(
      '/gateways',
      `site ${site.name} would have ${gateways.length} gateways. A site needs one or two.`,
    );
  const joining = gateways.filter((id) => !site.gateways.includes(id)).map((id) => requirePeer(views, id));
  for (const peer of joining) {
    requireFree(views, peer);
    if (isHub(views.sites().layout, site.id)) requireHubGateway(peer);
  }
  const leaving = views.peers
    .list()
    .filter(({ id, site_id }) => site_id === site.id && !gateways.includes(id));
  return [
    ...leaving.flatMap(({ id }) => leavingEvents(id)),
    ...joining.map(
      ({ id }): AnyNewEvent => ({ type: 'peer.site_set', entity: id, data: { site_id: site.id } }),
    ),
    networksEvent(first, networks),
  ];
}
