import { Type } from 'typebox';
import { NameField, PeerIdField, ServiceIdField, SiteIdField } from '../../../events/catalogue/fields.ts';
import {
  BranchReachField,
  CoversField,
  DirectPathsField,
  SitePairField,
} from '../../../events/catalogue/site.ts';
import {
  ADDED_SITE_SETTINGS,
  type AddedSiteSettings,
  LIST_EDITS,
  type ListEdits,
} from '../../vocabulary/site-settings.ts';
import { CidrText, Nullable, settingFields, strict } from './fields.ts';
import { PairWays } from './site-ways.ts';

export const SiteName = Type.With(NameField, {
  description: 'The name or ID of a site.',
  examples: ['paris'],
});
const Networks = Type.Array(CidrText, { maxItems: 1_000, description: 'The networks of the site.' });
const GivenNetworks = Type.Array(
  Type.String({ minLength: 1, maxLength: 200, examples: ['192.168.100.0/24'] }),
  {
    maxItems: 1_000,
    description:
      'The networks of the site. The other sites see `REAL=SEEN` under the second of these prefixes.',
  },
);
const SharedAddress = Nullable(Type.String({ maxLength: 64, examples: ['192.168.100.1'] }), {
  description:
    'The address that keepalived moves between two gateways. Traffic follows the gateway that holds it.',
});

const Added = settingFields<AddedSiteSettings>(ADDED_SITE_SETTINGS);

export const Site = Type.Object(
  {
    id: SiteIdField,
    name: NameField,
    is_hub: Type.Boolean(),
    networks: Networks,
    gateway_ids: Type.Array(PeerIdField),
    gateways: Type.Array(
      Type.Object(
        {
          id: PeerIdField,
          name: Type.String(),
          is_reachable: Type.Boolean({ description: 'As this agent sees it.' }),
          is_active: Type.Boolean({ description: 'It held the shared address last.' }),
        },
        strict,
      ),
    ),
    shared_address: SharedAddress,
    ...Added,
    state: Type.Union(
      [
        Type.Literal('connected'),
        Type.Literal('not_connected'),
        Type.Literal('unreachable'),
        Type.Literal('no_gateway'),
        Type.Literal('waiting'),
      ],
      {
        description:
          '`not_connected`: there is no hub. `unreachable`: no gateway responds, the gateway cannot deliver to its LAN, or this host cannot carry traffic to the site. `waiting`: the site has never had a gateway.',
      },
    ),
    services: Type.Array(Type.Object({ id: ServiceIdField, name: NameField }, strict), {
      description: 'The services that lead to a branch, and its own to the hub. Empty for the hub.',
    }),
  },
  strict,
);
export const SiteWithWays = Type.Object({ ...Site.properties, ways: PairWays }, strict);
/** Without the contact with its gateways. */
export const ConfiguredSite = Type.Object(
  {
    ...Site.properties,
    gateways: Type.Array(Type.Omit(Site.properties.gateways.items, ['is_reachable'], strict)),
    state: Type.Enum(['connected', 'not_connected', 'no_gateway', 'waiting']),
  },
  strict,
);
export const SiteLayout = Type.Object(
  {
    hub_id: SiteIdField,
    hub: NameField,
    branches_reach: BranchReachField,
    direct_paths: DirectPathsField,
    standby_hub_id: Type.Optional(SiteIdField),
    standby_hub: Type.Optional(NameField),
    links: Type.Optional(
      Type.Array(SitePairField, { description: 'The pairs of branches that have a link.' }),
    ),
  },
  strict,
);
export const Sites = Type.Object(
  {
    layout: Nullable(SiteLayout, {
      description: 'Null unless the sites are connected.',
    }),
    sites: Type.Array(Site),
    remembered_networks: Type.Optional(
      Type.Array(
        Type.Object(
          {
            cidr: CidrText,
            packets: Type.Integer({ minimum: 0, description: 'Blocked since the agent started.' }),
          },
          strict,
        ),
        {
          description:
            'The other networks that this host has protected, and keeps off its default routes until they are released.',
        },
      ),
    ),
    blocked_networks: Type.Array(
      Type.Object(
        {
          cidr: CidrText,
          site_id: SiteIdField,
          site: Type.String({ description: 'The site that it has left, which may be deleted.' }),
          packets: Nullable(Type.Integer({ minimum: 0 }), {
            description:
              'Blocked on this host since its agent started. Null if this host does not block the network.',
          }),
        },
        strict,
      ),
      {
        description:
          "The networks that have left a site, or whose site was disconnected. The other sites' gateways keep them off the default route.",
      },
    ),
  },
  strict,
);
export const SiteParams = Type.Object({ id: SiteIdField }, strict);
export const JoinSiteBody = Type.Object(
  {
    networks: Type.Optional(GivenNetworks),
    shared_address: Type.Optional(SharedAddress),
    local_networks: Added.local_networks,
  },
  strict,
);
export const SiteSettings = {
  name: Type.Optional(NameField),
  gateway_ids: Type.Optional(
    Type.Array(PeerIdField, {
      maxItems: 16,
      description:
        'One or two peers. A new site has this host by default. With none, it waits for a gateway.',
    }),
  ),
  ...JoinSiteBody.properties,
  ...Added,
  as: Type.Optional(
    Type.String({
      maxLength: 200,
      description: 'Puts the networks that the request names into this group.',
      examples: ['tills'],
    }),
  ),
};
export const SiteBody = Type.Object(
  { ...SiteSettings, covers: Type.Optional(CoversField) },
  { ...strict, minProperties: 1 },
);
export const UpdateSiteBody = Type.Object(
  {
    ...SiteBody.properties,
    ...settingFields<ListEdits>(LIST_EDITS),
    rename_parts: Type.Optional(
      Type.Boolean({
        description: "With `name`: also rename the site's gateways and services that were named after it.",
      }),
    ),
    take_networks: Type.Optional(
      Type.With(Networks, { description: 'Networks that move here from other sites.' }),
    ),
  },
  { ...strict, minProperties: 1 },
);
const TwoBranches = Type.Array(SiteName, { minItems: 2, maxItems: 2, examples: [['paris', 'rome']] });
export const LinkSitesBody = Type.Object({ sites: TwoBranches }, strict);
export const ConnectSitesBody = Type.Object(
  {
    hub: Type.Optional(
      Nullable(SiteName, {
        description: "Null disconnects the sites. Default: the present hub, or else this host's site.",
      }),
    ),
    branches_reach: Type.Optional(BranchReachField),
    direct_paths: Type.Optional(
      Type.With(DirectPathsField, {
        description:
          'Whether branches look for a direct path by themselves. Default: `auto` when the sites are first connected without `adopt`, and otherwise unchanged.',
      }),
    ),
    standby_hub: Type.Optional(
      Nullable(SiteName, {
        description: 'Passes on the traffic of the sites that cannot reach the hub. Null removes it.',
      }),
    ),
    links: Type.Optional(Type.Array(TwoBranches, { maxItems: 1_000, description: 'Replaces all links.' })),
    adopt: Type.Optional(
      Type.Boolean({
        description:
          'Makes a site of every member with client networks. Their services with `keep_source` get `reject`, and routes to the sites in place of addresses.',
      }),
    ),
  },
  strict,
);
export const SharedAddressBody = Type.Object({ held: Type.Boolean() }, strict);
export const ReleaseNetworksBody = Type.Object(
  {
    networks: Type.With(Networks, {
      minItems: 1,
      description: 'Each must be one of `blocked_networks`, or of the `remembered_networks` of any host.',
    }),
  },
  strict,
);
