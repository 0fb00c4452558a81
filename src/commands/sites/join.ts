/** A host that has just joined the cluster becomes a gateway. A full member decides this for a limited one. */

import { isId } from '../../../events/text/describe.ts';
import { isPrivate } from '../../../projections/desired/site-networks.ts';
import { grantWords, oversize, rivalAmong, rivalText } from '../../../projections/sites/claim.ts';
import type { InvitationView, PeerView } from '../../../projections/views.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId, SiteId } from '../../vocabulary/brand.ts';
import { ALL_SITES } from '../../vocabulary/sites.ts';
import { freeName, shapeOf } from '../../vocabulary/text/free-name.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import { requireSiteNetworks } from '../client-networks.ts';
import type { DecisionContext } from '../decision.ts';
import { limitedRefusal } from '../gate.ts';
import { requirePeer } from '../peers.ts';
import type { Transaction } from '../staged-views.ts';
import { takenNetworks, unusedGrant } from './grant.ts';
import { invalid, requireSite } from './lookup.ts';
import { withSeenPrefixes } from './mappings.ts';
import { setStandbyHub } from './second-paths.ts';
import type { SiteSettings } from './settings.ts';
import { createSite, updateSite } from './sites.ts';

type Settings = Pick<SiteSettings, 'networks' | 'shared_address' | 'local_networks'>;

/**
 * Changes nothing for a gateway, so that setup can be repeated. Run it in `changingSites`.
 * @param hubRoutes the private networks in the hub's routing tables
 */
export function* joinSite(
  transaction: Transaction,
  id: PeerId,
  settings: Settings,
  context: DecisionContext,
  hubRoutes: readonly string[],
): Work<SiteId> {
  const { views } = transaction;
  const peer = requirePeer(views, id);
  if (peer.site_id !== undefined) return peer.site_id;
  const grant = unusedGrant(views, id, context.now);
  const site = yield* becomeGateway(transaction, peer, grant, settings, context, hubRoutes);
  // An operator may have chosen another standby, or limited this host, since the invitation.
  if (grant?.standby_hub && peer.role === undefined && views.sites().layout?.standby_hub_id === undefined)
    yield* setStandbyHub(transaction, site);
  return site;
}

function* becomeGateway(
  transaction: Transaction,
  peer: PeerView,
  grant: InvitationView | undefined,
  settings: Settings,
  context: DecisionContext,
  hubRoutes: readonly string[],
): Work<SiteId> {
  const [{ views }, { id }] = [transaction, peer];
  if (grant?.site_id != null) {
    const site = requireSite(views, grant.site_id);
    const shared_address = site.shared_address ?? settings.shared_address;
    return yield* updateSite(
      transaction,
      site.id,
      { gateway_ids: [...site.gateways, id], shared_address },
      context,
    );
  }

  const granted = peer.client_networks ?? [];
  const given = settings.networks ?? granted;
  const networks = requireSiteNetworks(withSeenPrefixes({ networks: given }).networks, '/networks');
  const names = new Set([ALL_SITES, ...views.sites().all.map(({ name }) => shapeOf(name))]);
  const name = freeName(peer.name, (one) => isId(one) || names.has(shapeOf(one)));
  const taken = takenNetworks(views, context, hubRoutes, id);
  const words = grantWords(taken, given);
  const command = `arctic sites create ${shellWord(name)} --gateways ${shellWord(peer.name)} --networks ${words ?? given.join()}`;
  const refuse = (why: string) => limitedRefusal(views, id, why, command);
  const refuseClaim = (fault: string) =>
    invalid(
      '/networks',
      `cannot create site ${name}: ${fault} Nothing was changed. ` +
        (words === undefined
          ? 'Leave that network out, or give it an unused prefix with --networks REAL=SEEN.'
          : `If the networks are right, run '${command}' on a full member.`),
    );
  if (peer.role === 'limited' && grant === undefined)
    throw refuse('has no invitation that still lets it create a site');
  const claimed = networks.filter((one) => !granted.includes(one));
  for (const cidr of claimed) {
    if (peer.role === 'limited' && grant?.client_networks)
      throw refuse(`may name only the networks of its invitation, which excludes ${cidr}`);
    if (peer.role === 'limited' && !isPrivate(cidr))
      throw refuse(`may name only private networks, which excludes ${cidr}`);
    const rival = rivalAmong(taken, cidr);
    if (rival !== undefined) throw refuseClaim(rivalText(rival, cidr));
  }
  const excess = oversize(claimed);
  if (excess !== undefined) throw refuseClaim(excess);
  const { local_networks = [], shared_address } = settings;
  return yield* createSite(
    transaction,
    { name, gateway_ids: [id], networks: given, local_networks, shared_address },
    context,
  );
}
