import { Type } from 'typebox';
import { PeerIdField, RouteKeyField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { ProtocolField } from '../../../events/catalogue/route.ts';
import { ADDED_ROUTE_SETTINGS, type AddedRouteSettings } from '../../vocabulary/route-settings.ts';
import { CidrText, Nullable, Priority, RouteNumber, settingFields, strict, Time, Version } from './fields.ts';
import { SiteName } from './sites.ts';

const AddedFields = settingFields<AddedRouteSettings>(ADDED_ROUTE_SETTINGS, (schema) =>
  Type.Union([
    schema,
    Type.Null({ description: 'Unset, as on a route of an agent that lacks the setting.' }),
  ]),
);
/** An answer has these fields only for a narrowed route. */
export const ChoiceFields = {
  protocol: Type.Optional(
    Nullable(ProtocolField, {
      description: 'The only protocol that the route matches. `icmp` includes ICMPv6.',
    }),
  ),
  ports: Type.Optional(
    Nullable(Type.String({ maxLength: 2_000, examples: ['22,445,8000-8100'] }), {
      description:
        'The only destination ports that the route matches. Without a protocol, they apply to TCP and UDP.',
    }),
  ),
  except_cidrs: Type.Optional(
    Type.Unsafe<readonly string[]>(
      Type.Array(CidrText, {
        maxItems: 1_000,
        description: 'Networks inside the destination that the route excludes.',
      }),
    ),
  ),
};
/** An answer has these fields only for a route that names a site. */
const SiteFields = {
  source_site: Type.Optional(Nullable(SiteName, { description: 'In place of `source_cidr`.' })),
  dest_site: Type.Optional(
    Nullable(SiteName, {
      description: 'In place of `dest_cidr`. `all` is every other site that the entry may reach.',
    }),
  ),
};
export const Route = Type.Object(
  {
    id: RouteNumber,
    service_id: ServiceIdField,
    priority: Priority,
    source_cidr: Nullable(CidrText),
    dest_cidr: Nullable(CidrText),
    ...SiteFields,
    matches: Type.Optional(
      Type.Array(Type.Object({ source_cidr: Nullable(CidrText), dest_cidr: Nullable(CidrText) }, strict), {
        description: 'The networks that its sites stand for now.',
      }),
    ),
    ...ChoiceFields,
    ...AddedFields,
    created_at: Time,
    version: Version,
  },
  strict,
);
export const RouteName = Type.Union([RouteNumber, RouteKeyField], {
  description: "The route's number, or the ID from an AMBIGUOUS error.",
});
export const RouteParams = Type.Object({ id: ServiceIdField, route_id: RouteName }, strict);
const RouteMatch = {
  source_cidr: Type.Optional(Nullable(CidrText)),
  dest_cidr: Type.Optional(Nullable(CidrText)),
  ...SiteFields,
  ...ChoiceFields,
  ...AddedFields,
};
export const AddRoutesBody = Type.Object(
  {
    routes: Type.Array(Type.Object({ priority: Priority, ...RouteMatch }, strict), {
      minItems: 1,
      maxItems: 10_000,
    }),
  },
  strict,
);
export const UpdateRouteBody = Type.Object(
  { priority: Type.Optional(Priority), ...RouteMatch },
  { ...strict, minProperties: 1 },
);
export const RoutesAdded = Type.Object(
  { route_ids: Type.Array(RouteNumber), count: Type.Integer({ minimum: 1 }) },
  strict,
);
export const NewRoutes = Type.Array(Type.Object({ priority: Priority, ...RouteMatch }, strict), {
  maxItems: 10_000,
});
const LocalNetwork = Type.Object(
  {
    interface: Type.String(),
    address: Type.String({ description: "The host's own address in the network." }),
    cidr: CidrText,
    leads_to: Type.Array(PeerIdField, {
      description: 'The peers that the host reaches over this interface.',
    }),
    is_uplink: Type.Optional(
      Type.Literal(true, {
        description: 'The interface is a declared uplink, has a default route, or leads to an exit.',
      }),
    ),
    next_hops: Type.Optional(
      Type.Array(Type.String(), {
        description: 'The routers and exits in the network that the host sends to.',
      }),
    ),
    is_main: Type.Optional(
      Type.Literal(true, {
        description: "It counts as the site's LAN while the host has no client networks.",
      }),
    ),
  },
  strict,
);
export const LocalNetworks = Type.Object({ networks: Type.Array(LocalNetwork) }, strict);
