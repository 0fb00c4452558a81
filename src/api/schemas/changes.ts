import { type Static, type TProperties, Type } from 'typebox';
import { NameField, PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { AccessRuleBody, AccessRuleName } from './access.ts';
import { Effect } from './effect.ts';
import { strict } from './fields.ts';
import { UpdatePeerBody } from './peers.ts';
import { NewRoutes, RouteName, UpdateRouteBody } from './routes.ts';
import { CreateServiceBody, UpdateServiceBody } from './services.ts';
import { ConnectSitesBody, SiteName, SiteSettings } from './sites.ts';

const changeOf = <K extends string, P extends TProperties>(kind: K, fields: P) =>
  Type.Object({ kind: Type.Literal(kind), ...fields }, strict);
const { covers, ...PeerSettings } = UpdatePeerBody.properties;
export const Change = Type.Union([
  changeOf('update_peer', { id: PeerIdField, ...PeerSettings }),
  changeOf('create_service', {
    ...CreateServiceBody.properties,
    routes: Type.Optional(NewRoutes),
    connects_sites: Type.Optional(
      Type.Boolean({
        description:
          'Changes the connection between the sites of these two peers, in place of creating a service. `routes` must have its route to the far side.',
      }),
    ),
  }),
  changeOf('update_service', { id: ServiceIdField, ...UpdateServiceBody.properties }),
  changeOf('delete_service', { id: ServiceIdField }),
  changeOf('add_routes', {
    service_id: Type.String({
      ...NameField,
      description: 'The ID, or the name of a service that an earlier change creates.',
    }),
    routes: NewRoutes,
  }),
  changeOf('update_route', { service_id: ServiceIdField, id: RouteName, ...UpdateRouteBody.properties }),
  changeOf('delete_route', { service_id: ServiceIdField, id: RouteName }),
  changeOf('create_site', SiteSettings),
  changeOf('update_site', { id: SiteName, ...SiteSettings }),
  changeOf('delete_site', { id: SiteName }),
  changeOf('connect_sites', ConnectSitesBody.properties),
  changeOf('add_access_rule', AccessRuleBody.properties),
  changeOf('delete_access_rule', { id: AccessRuleName }),
]);
export type ChangeBody = Static<typeof Change>;
export const ChangesBody = Type.Object(
  {
    changes: Type.Array(Change, { minItems: 1, maxItems: 10_000 }),
    covers,
    keep_services: Type.Optional(
      Type.Boolean({
        description:
          'A deleted site leaves the routes that name it, and a route to 0.0.0.0/0 gets none to ::/0, because the caller changes them itself.',
      }),
    ),
  },
  strict,
);
export const ChangesAnswer = Type.Object(
  {
    count: Type.Integer({ minimum: 0, description: 'Events that were appended, in one transaction.' }),
    services: Type.Array(Type.Object({ id: ServiceIdField, name: NameField }, strict), {
      description: 'The created services, in the order of the changes.',
    }),
  },
  strict,
);
export const PlanBody = Type.Object(
  {
    ...ChangesBody.properties,
    changes: Type.Array(Change, { maxItems: 200_000 }),
    joining: Type.Optional(
      Type.Array(Type.Object({ id: PeerIdField, name: NameField }, strict), {
        maxItems: 10_000,
        description:
          'Hosts that will join first, as full members. Choose an unused ID for each, by which the changes name it.',
      }),
    ),
  },
  strict,
);
export type PlanBody = Static<typeof PlanBody>;
export const PlanAnswer = Type.Object(
  {
    effect: Type.Optional(Effect),
    refusal: Type.Optional(
      Type.Object(
        { code: Type.String(), message: Type.String() },
        {
          ...strict,
          description: 'Why the agent would refuse the changes. There is no effect then.',
        },
      ),
    ),
  },
  strict,
);
export type PlanAnswer = Static<typeof PlanAnswer>;
