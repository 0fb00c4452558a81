/** An invitation lets its host name the networks of its site, once. */

import { namedExits } from '../../../projections/desired/relevant.ts';
import { hubsOf } from '../../../projections/sites/layout.ts';
import { ownedNetworks, ownersIn } from '../../../projections/sites/ownership.ts';
import type { InvitationView, Views } from '../../../projections/views.ts';
import type { PeerId, SiteId } from '../../vocabulary/brand.ts';
import { prefixLength } from '../../vocabulary/net/cidr.ts';
import { MAX_GATEWAYS, type UsedNetwork } from '../../vocabulary/sites.ts';
import type { DecisionContext } from '../decision.ts';
import type { RoleCommand } from '../roles.ts';
import { invalid, requireSite } from './lookup.ts';

/** A setup that fails just before its invitation expires can still be repeated. */
const GRACE_MS = 86_400_000;

interface Invited extends RoleCommand {
  /** The site that gets a second gateway. True for a new site, false for none. */
  readonly site?: string | boolean | undefined;
  readonly client_networks?: readonly string[] | undefined;
  readonly replaces?: string | undefined;
  readonly standby_hub?: boolean | undefined;
}

/** Connected sites invite a new branch by default. An operator who gives a reach means the host to have no more than that. */
export function siteOfInvitation(
  views: Views,
  command: Invited,
): { readonly id: SiteId | null; readonly role: 'full' | 'limited' } | undefined {
  const { layout } = views.sites();
  const isBranch = layout !== undefined && command.reach == null && command.replaces === undefined;
  const named = command.standby_hub ? command.site || true : (command.site ?? isBranch);
  if (named === false) return undefined;
  if (layout === undefined)
    throw invalid(
      '/site',
      "cannot invite a gateway: the sites of this cluster are not connected. First run 'arctic sites connect'.",
    );
  if (command.replaces !== undefined)
    throw invalid(
      '/site',
      'a replacement takes over the site of the old peer. Omit --site and --standby-hub.',
    );
  const site = named === true ? undefined : requireSite(views, named);
  if (site !== undefined && site.gateways.length >= MAX_GATEWAYS)
    throw invalid(
      '/site',
      `site ${site.name} already has two gateways. To replace one, run 'arctic peers invite --replace PEER'.`,
    );
  if (site !== undefined && command.client_networks?.length)
    throw invalid(
      '/client_networks',
      `a gateway of site ${site.name} has the networks of that site. Omit --client-networks.`,
    );
  const standby = views.sites().get(layout.standby_hub_id);
  if (command.standby_hub && (standby ?? site?.gateways[0]))
    throw invalid(
      '/standby_hub',
      standby
        ? `site ${standby.name} is already the standby hub. First run 'arctic sites connect --standby-hub none'.`
        : `site ${site?.name} already has a gateway. To make it the standby hub, run 'arctic sites connect --standby-hub SITE'.`,
    );
  const isHub = command.standby_hub || hubsOf(layout).some((id) => id === site?.id);
  if (isHub && command.role === 'limited')
    throw invalid(
      '/role',
      'a gateway of the hub must be a full member, because it passes on the addresses of all sites. Omit --role.',
    );
  return { id: site?.id ?? null, role: command.role ?? (isHub ? 'full' : 'limited') };
}

/** The invitation with which the peer joined, while it still lets the peer become a gateway. */
export function unusedGrant(views: Views, peer: PeerId, now: number): InvitationView | undefined {
  const invitation = views.admission().invitations.findLast(({ used_by }) => used_by === peer);
  const isOpen = invitation?.site_id !== undefined && now < invitation.expires_at_ms + GRACE_MS;
  return isOpen && !views.sites().hasHad(peer) ? invitation : undefined;
}

/**
 * The networks that a joining host may not take: those of other sites, those on the hub's interfaces, and those that the hub routes
 * elsewhere, by a service or by one of its own `routes`.
 */
export function takenNetworks(
  views: Views,
  { localPeer, networks = [] }: Pick<DecisionContext, 'localPeer' | 'networks'>,
  routes: readonly string[],
  peer?: PeerId,
): readonly UsedNetwork[] {
  const hub = views.sites().get(views.sites().layout?.hub_id);
  const owned = ownedNetworks(ownersIn(views).filter(({ id }) => id !== peer));
  const routed = views.services
    .list()
    .filter(
      (one) => hub?.gateways.includes(one.source_peer_id) && !namedExits(one).some((exit) => exit === peer),
    )
    .flatMap(({ id, name }) =>
      views.routes
        .ofService(id)
        .flatMap(({ dest_cidr: cidr }) =>
          cidr && prefixLength(cidr) > 0 ? { cidr, owner: `service ${name}`, kind: 'route' as const } : [],
        ),
    );
  return [
    ...owned.map(({ cidr, owner }) => ({
      cidr,
      owner: owner.name,
      kind: owner.id === hub?.id ? ('summary' as const) : undefined,
    })),
    ...(hub?.gateways.includes(localPeer) ? networks.map(({ cidr }) => ({ cidr, owner: hub.name })) : []),
    ...routed,
    ...routes.map((cidr) => ({ cidr, owner: `a route at ${hub?.name}`, kind: 'route' as const })),
  ];
}
