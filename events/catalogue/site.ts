import { Type } from 'typebox';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import { CidrField, NameField, SiteIdField } from './fields.ts';
import { ReachField } from './role.ts';

const strict = { additionalProperties: false } as const;
export const OptionalSite = Type.Union([SiteIdField, Type.Null()]);
export const BranchReachField = Type.Union([Type.Literal('all'), Type.Literal('hub')], {
  description: '`all`: branches reach each other through the hub. `hub`: they reach only the hub.',
});

/** A site's networks are the client networks of its gateways, so this event has none. */
export const SiteCreated = Type.Object({ name: NameField }, strict);

export const SiteUpdated = Type.Object(
  {
    name: Type.Optional(NameField),
    shared_address: Type.Optional(Type.Union([Type.String({ maxLength: 45 }), Type.Null()])),
  },
  strict,
);

/** They count until the site has its first gateway, and are then written as that peer's client networks. */
export const SiteNetworksDeclared = Type.Object({ declared_networks: ReachField }, strict);

export const SiteLocalNetworksSet = Type.Object({ local_networks: ReachField }, strict);

/** The entity is the site that the networks have left. The last event that names a network counts, whatever its site. */
export const SiteNetworks = Type.Object(
  { networks: Type.Array(CidrField, { minItems: 1, maxItems: 10_000 }) },
  strict,
);

export const SiteDeleted = Type.Object({}, strict);

/** The entity is `sites`. Without a hub, the sites are not connected. */
export const SiteLayoutSet = Type.Object({ hub_id: OptionalSite, branches_reach: BranchReachField }, strict);

/** The entity is `sites`. */
export const SiteStandbyHubSet = Type.Object({ standby_hub_id: OptionalSite }, strict);

export const DirectPathsField = Type.Union([Type.Literal('auto'), Type.Literal('off')], {
  description:
    '`auto`: branches that exchange traffic look for a direct path. `off`: only linked branches have one.',
});

/** The entity is `sites`. Without such an event, direct paths are off. */
export const SiteDirectPathsSet = Type.Object({ direct_paths: DirectPathsField }, strict);

export const SitePairField = Type.Array(SiteIdField, { minItems: 2, maxItems: 2, uniqueItems: true });

/** The entity is `sites`. The last event that names two sites counts, in whatever order it has them. */
export const SiteLinkSet = Type.Object({ site_ids: SitePairField, linked: Type.Boolean() }, strict);

/** The entity is the peer, so concurrent changes never put a peer into two sites. */
export const PeerSiteSet = Type.Object({ site_id: OptionalSite }, strict);

/** The entity is the peer. The latest of these events among the gateways of a site counts. */
export const PeerGatewayActivated = Type.Object({ site_id: SiteIdField }, strict);

/** The entity is `sites`. From this event on, the connections between the sites follow from their table, in every order of arrival. */
export const SiteServicesRetired = Type.Object({}, strict);

/** Only 1.11 writes it. The entity is the service. The value is the far side: the ID of a branch, or `all` for a service to the hub. Null removes the mark. */
export const ServiceSiteLinkSet = Type.Object(
  { site_link: Type.Union([SiteIdField, Type.Literal(ALL_SITES), Type.Null()]) },
  strict,
);

/** Written beside `invitation.created`. Null: the host may create a site of its own. */
export const InvitationSiteAllowed = Type.Object({ site_id: OptionalSite }, strict);

export const CoversField = Type.Array(NameField, {
  maxItems: 1_000,
  description: 'Confirms that the new networks may overlap those of these sites or peers, by name or ID.',
});

/** Written beside `invitation.client_networks_set`, because the admission checks the networks again. */
export const InvitationOverlapsConfirmed = Type.Object({ covers: CoversField }, strict);
