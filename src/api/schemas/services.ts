import { Type } from 'typebox';
import { Counted } from '../../../events/catalogue/condition.ts';
import { NameField, PeerIdField, ServiceIdField, SiteIdField } from '../../../events/catalogue/fields.ts';
import { schemaOf, settingSchemas } from '../../../events/catalogue/service.ts';
import { RELEASED_FIELDS, SERVICE_FIELDS, type Setting } from '../../vocabulary/service-settings.ts';
import { CidrText, Nullable, strict, Time, Version } from './fields.ts';
import { Route } from './routes.ts';
import { Pace } from './traffic.ts';
import { Verdict } from './verdict.ts';

export const ReconcileState = Type.Object(
  {
    state: Type.Union([Type.Literal('applied'), Type.Literal('pending'), Type.Literal('failed')]),
    reason: Nullable(Type.String()),
  },
  strict,
);
/** The peer that is asked is the source and reaches no exit: the traffic follows `on_failure`. */
const TargetUnreachable = Type.Object({ since: Time, reason: Type.String() }, strict);
const SkippedExits = Type.Array(
  Type.Object({ peer_id: PeerIdField, since: Time, reason: Type.String() }, strict),
  {
    description: 'The preferred exits that are not in use, each with its fault. Absent if there are none.',
  },
);
/** Over what its flows travel now, as the peer that is asked knows when it is the source. */
const CarriedBy = Type.Object(
  {
    transport: Type.Union([Type.Literal('tcp'), Type.Literal('kcp')]),
    reason: Type.String({ maxLength: 200 }),
    round_trip_ms: Nullable(Type.Number({ minimum: 0 })),
    loss_percent: Nullable(Type.Number({ minimum: 0, maximum: 100 })),
    /** The exit in use; only for a service with fallbacks. */
    peer_id: Type.Optional(PeerIdField),
    skipped: Type.Optional(SkippedExits),
    download: Type.Optional(Pace),
    upload: Type.Optional(Pace),
  },
  strict,
);
const Count = Type.Integer({ minimum: 0 });
/** The IP tunnel to the other end, as the peer that is asked has it; all services with that end share it. */
const TunnelTo = Type.Object(
  {
    peer_id: PeerIdField,
    device: Type.String({ maxLength: 15 }),
    endpoint: Nullable(Type.String({ description: 'Where the peer was last heard from, or is expected.' })),
    aead: Type.String(),
    mtu: Count,
    handshake_age_ms: Nullable(Type.Number({ minimum: 0 })),
    heard_ago_ms: Nullable(Type.Number({ minimum: 0 })),
    bytes_sent: Count,
    bytes_received: Count,
    datagrams_received: Count,
    datagrams_lost: Type.Integer({ minimum: 0, description: 'Datagrams from the peer that did not arrive.' }),
    unreachable: Type.Optional(TargetUnreachable),
    skipped: Type.Optional(SkippedExits),
  },
  strict,
);
/** An address is any short text here: the decision says better what is wrong with it. */
const described = (setting: Setting) =>
  Type.With(setting.kind === 'cidr' ? Nullable(CidrText) : schemaOf(setting), { description: setting.help });
const serviceSettings = Type.Partial(Type.Object(settingSchemas(SERVICE_FIELDS, described))).properties;
const releasedSettings = settingSchemas(RELEASED_FIELDS, described);

export const Service = Type.Object(
  {
    id: ServiceIdField,
    ...serviceSettings,
    ...releasedSettings,
    interface_name: Nullable(Type.String({ maxLength: 15 })),
    interface_ipv4_cidr: Nullable(CidrText),
    interface_ipv6_cidr: Nullable(CidrText),
    connects: Type.Optional(
      Type.Object(
        {
          site_id: SiteIdField,
          to_site_id: SiteIdField,
          to_internet: Type.Optional(
            Type.Literal(true, { description: "It carries the site's internet traffic to the hub." }),
          ),
        },
        {
          ...strict,
          description:
            'Present if this is the connection from one site to another, which no operator has made.',
        },
      ),
    ),
    route_count: Type.Integer({ minimum: 0 }),
    routes: Type.Array(Route),
    created_at: Time,
    updated_at: Time,
    version: Version,
    carried_by: Nullable(CarriedBy),
    tunnel: Nullable(TunnelTo),
    unreachable: Nullable(TargetUnreachable),
    status: Type.Object(
      { network: ReconcileState, firewall: ReconcileState, tproxy: ReconcileState, iptun: ReconcileState },
      strict,
    ),
    deviations: Type.Optional(
      Type.Array(Type.Object({ ...Counted.properties, since: Time }, strict), {
        description:
          'Traffic that the queried host currently sees not being carried, most severe first. Absent if there is none.',
      }),
    ),
    verdict: Verdict,
  },
  strict,
);
export const ServiceParams = Type.Object({ id: ServiceIdField }, strict);
export const CreateServiceBody = Type.Object(
  { ...serviceSettings, target_peer_id: releasedSettings.target_peer_id },
  strict,
);
/** Of requests that change or delete what carries connections. */
export const FlowEffectQuery = Type.Object(
  {
    reset_flows: Type.Optional(
      Type.Boolean({
        description:
          'Reset the established connections of this service or route; by default they continue. ' +
          'Deleting a service, or changing its source or target peer, always resets them.',
      }),
    ),
  },
  strict,
);
export const UpdateServiceBody = Type.Object(serviceSettings, { ...strict, minProperties: 1 });
export const ReverseServiceBody = Type.Object(
  {
    name: Type.Optional(NameField),
    client_cidrs: Type.Optional(
      Type.Array(CidrText, {
        minItems: 1,
        maxItems: 64,
        description:
          "The clients' networks. Default: the source of each route, or else the entry's internal networks. " +
          'Only the entry knows its networks, so send the request to the entry, or use `X-Arctic-Peer`.',
      }),
    ),
  },
  strict,
);
export const ReversedService = Type.Object(
  {
    service: Service,
    created: Type.Boolean({ description: 'False if the service already existed.' }),
    routes_added: Count,
  },
  strict,
);
export const WayBack = Type.Object(
  {
    shares_address: Type.Optional(
      Type.Boolean({
        description:
          "The exit is one of a site's two gateways. The active one checks only a server whose connection has timed out.",
      }),
    ),
    checks: Type.Array(
      Type.Object(
        {
          server: Type.String(),
          network: Type.With(CidrText, { description: 'A client network.' }),
          returns: Type.Boolean({
            description: "True if the server's reply to that network reached this exit.",
          }),
          via: Nullable(Type.String(), { description: "The exit's address in the server's network." }),
        },
        strict,
      ),
      {
        description:
          "Covers only servers that reply to the exit's own address. Empty if the exit found none.",
      },
    ),
  },
  strict,
);
