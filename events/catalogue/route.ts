import { Type } from 'typebox';
import { MOST_IN_CHOICE } from '../../src/vocabulary/net/route-choice.ts';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import { CidrField, PeerIdField, RouteKeyField, ServiceIdField, SiteIdField } from './fields.ts';
import { OptionalSite } from './site.ts';

const Priority = Type.Integer({ minimum: 0, maximum: 65_535 });
const OptionalCidr = Type.Union([CidrField, Type.Null()]);

/** The entity is the route's key. `number` is the id people see; two hosts may propose one number at once (see views). */
export const RouteAdded = Type.Object(
  {
    service_id: ServiceIdField,
    number: Type.Integer({ minimum: 1 }),
    priority: Priority,
    source_cidr: OptionalCidr,
    dest_cidr: OptionalCidr,
  },
  { additionalProperties: false },
);

export const RouteUpdated = Type.Object(
  {
    service_id: ServiceIdField,
    priority: Type.Optional(Priority),
    source_cidr: Type.Optional(OptionalCidr),
    dest_cidr: Type.Optional(OptionalCidr),
  },
  { additionalProperties: false },
);

export const ProtocolField = Type.Union([Type.Literal('tcp'), Type.Literal('udp'), Type.Literal('icmp')]);

/** An event writes all three, so concurrent changes never add up to a choice that nobody made. */
const choice = {
  protocol: Type.Union([ProtocolField, Type.Null()]),
  ports: Type.Union([Type.String({ maxLength: MOST_IN_CHOICE * '65534-65535,'.length }), Type.Null()]),
  except_cidrs: Type.Array(CidrField, { maxItems: MOST_IN_CHOICE }),
};

/** In place of `route.added`. A key never changes between plain and narrowed: another route takes its place. */
export const RouteNarrowAdded = Type.Object(
  { ...RouteAdded.properties, ...choice },
  { additionalProperties: false },
);

/** In place of `route.added`. A change of its traffic replaces the route. */
export const RouteSiteAdded = Type.Object(
  {
    ...RouteNarrowAdded.properties,
    source_site_id: OptionalSite,
    dest_site_id: Type.Union([SiteIdField, Type.Literal(ALL_SITES), Type.Null()]),
  },
  { additionalProperties: false },
);

/** The entity is a service ID. The connection from this gateway to that site takes the ID, with its settings and its added routes. */
export const ServiceConnectionSet = Type.Object(
  {
    gateway_id: PeerIdField,
    site_id: SiteIdField,
    to_site_id: SiteIdField,
    /** Its routes to the far side. Only a release before 2.0 could narrow them. They hide the stored routes with the same keys. */
    routes: Type.Array(
      Type.Object(
        {
          key: RouteKeyField,
          number: RouteAdded.properties.number,
          source_cidr: OptionalCidr,
          source_site_id: OptionalSite,
          protocol: choice.protocol,
          ports: choice.ports,
          include_local: Type.Boolean(),
        },
        { additionalProperties: false },
      ),
      { maxItems: 10_000 },
    ),
  },
  { additionalProperties: false },
);

export const RouteChoiceSet = Type.Object(
  { service_id: ServiceIdField, ...choice },
  { additionalProperties: false },
);

/** In place of `service.flows_reset`, which would also end connections that the narrowed route did not carry. */
export const ServiceChosenFlowsReset = Type.Object(
  { source_cidr: OptionalCidr, dest_cidr: OptionalCidr, ...choice },
  { additionalProperties: false },
);

export const RouteDeleted = Type.Object({ service_id: ServiceIdField }, { additionalProperties: false });

export const MOST_ROUTES_AN_EVENT = 1_000;

/**
 * Whether these routes also capture the entry's own networks. Null takes the statement back: the route then captures them, as
 * every route of v1.4 does. The entity is `routes:SERVICE_ID`, so no route or service gets another version.
 */
export const RouteIncludeLocalSet = Type.Object(
  {
    service_id: ServiceIdField,
    routes: Type.Array(RouteKeyField, { minItems: 1, maxItems: MOST_ROUTES_AN_EVENT }),
    include_local: Type.Union([Type.Boolean(), Type.Null()]),
  },
  { additionalProperties: false },
);

/** The same for the entry's client networks, which every route before 1.10 captures. */
export const RouteIncludeSiteSet = Type.Object(
  {
    service_id: ServiceIdField,
    routes: RouteIncludeLocalSet.properties.routes,
    include_site: Type.Union([Type.Boolean(), Type.Null()]),
  },
  { additionalProperties: false },
);

/** The same for one shared setting, which is a further field as in `SettingsSet`. */
export const RouteSettingsSet = Type.Object({
  service_id: ServiceIdField,
  routes: RouteIncludeLocalSet.properties.routes,
});
