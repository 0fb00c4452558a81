import { type TSchema, Type } from 'typebox';
import { MOST_PRIORITY } from '../../cli/compose/document.ts';
import { nestFields, SERVICE_FIELDS } from '../../cli/compose/spec.ts';
import { AddressField, NameField, PortField } from '../../events/catalogue/fields.ts';
import { ProtocolField } from '../../events/catalogue/route.ts';
import { schemaOf } from '../../events/catalogue/service.ts';
import { PROTOCOLS } from '../../events/net/route-choice.ts';
import type { Setting } from '../../events/service-settings.ts';

const strict = { additionalProperties: false } as const;
/** A `${NAME}` may stand where a number or a boolean is wanted. */
const variable = Type.String({ pattern: '\\$\\{[^}]+\\}' });
const orVariable = <S extends TSchema>(schema: S, description: string) =>
  Type.Union([schema, variable], { description });
const portNumber = (description: string) =>
  Type.Union([PortField, Type.String({ pattern: '^[0-9]+$' }), variable], { description });
const name = (description: string) => Type.String({ ...NameField, maxLength: 200, description });
const cidr = (description: string, examples: readonly string[]) =>
  Type.Union([Type.String({ minLength: 1 }), Type.Null()], { description, examples: [...examples] });

const Port = Type.Union([
  Type.Integer({ minimum: 1, maximum: 65_535 }),
  Type.String({ pattern: '^[0-9, -]+$' }),
  variable,
]);

const Route = Type.Object(
  {
    priority: orVariable(Type.Integer({ minimum: 0, maximum: MOST_PRIORITY }), 'Higher wins among equals.'),
    source_cidr: Type.Optional(cidr('Traffic from this network.', ['10.1.0.0/16', '2001:db8:1::/48'])),
    dest_cidr: Type.Optional(cidr('Traffic to this network.', ['192.168.100.0/24', '2001:db8:2::/48'])),
    protocol: Type.Optional(
      orVariable(
        Type.Union([ProtocolField, Type.Enum(PROTOCOLS.map((one) => one.toUpperCase()))]),
        'Only this protocol.',
      ),
    ),
    ports: Type.Optional(
      Type.Union([Port, Type.Array(Port, { minItems: 1 })], {
        description: 'Only these destination ports of TCP and UDP.',
        examples: [[22, 445, '8000-8100']],
      }),
    ),
    except_cidrs: Type.Optional(
      Type.Union([Type.String({ minLength: 1 }), Type.Array(Type.String({ minLength: 1 }))], {
        description: 'Not to these networks inside the destination.',
        examples: [['192.168.100.64/26']],
      }),
    ),
    include_local: Type.Optional(
      orVariable(Type.Boolean(), "Also capture traffic to the entry's directly connected networks."),
    ),
  },
  { ...strict, description: 'Which traffic takes the service; at least one of the two networks.' },
);

function valueSchema(setting: Setting): TSchema {
  const { help } = setting;
  switch (setting.kind) {
    case 'name':
      return name(
        `${help} Another name means another service, unless --prune finds the old one in its place.`,
      );
    case 'peer':
      return name(`${help} Give its name.`);
    case 'peers':
      return Type.Array(name('Name of a peer.'), { maxItems: setting.max, description: help });
    case 'cidr':
      return cidr(help, [setting.family === 'ipv4' ? '10.1.0.5/24' : '2001:db8:1::5/64']);
    default:
      return orVariable(
        schemaOf(setting),
        `${help} Default: ${setting.field === 'locked' ? 'as it is' : setting.default}.`,
      );
  }
}

const Service = Type.Object(
  {
    ...nestFields<TSchema>(
      SERVICE_FIELDS,
      ({ setting, required }) => (required ? valueSchema(setting) : Type.Optional(valueSchema(setting))),
      (section) => Type.Optional(Type.Object(section, strict)),
    ),
    routes: Type.Optional(Type.Array(Route)),
  },
  {
    ...strict,
    description: 'A path from a source peer to a target peer; it needs an enabled interface or a route.',
  },
);

const Peer = Type.Object(
  {
    name: name('Unique; services refer to it.'),
    address: Type.Union([AddressField, variable], {
      description: 'HOST:PORT by which the other peers reach its API.',
      examples: ['10.0.0.1:8080'],
    }),
    tproxy_port: Type.Optional(
      portNumber('The port that leads to its TPROXY_PORT. Default: as its agent announces.'),
    ),
    tunnel_port: Type.Optional(
      portNumber('The port that leads to its TUNNEL_PORT. Default: as its agent announces.'),
    ),
    api_access: Type.Optional(
      orVariable(
        Type.Union([Type.Literal('open'), Type.Literal('internal')]),
        'internal: its API answers only its own recovery token. Default open.',
      ),
    ),
    role: Type.Optional(
      orVariable(
        Type.Union([Type.Literal('full'), Type.Literal('limited')]),
        'limited: it can change only its own addresses and services. Default: as it is, and full for a new peer.',
      ),
    ),
    reach: Type.Optional(
      Type.Union([Type.String(), Type.Array(Type.String())], {
        description: "The networks to which a limited member's operator may route. Default: as they are.",
      }),
    ),
    uplinks: Type.Optional(
      Type.Union([Type.String(), Type.Array(Type.String())], {
        description:
          'The lines that it uses together, each INTERFACE or INTERFACE@GATEWAY. Default: as they are.',
      }),
    ),
    standby_uplinks: Type.Optional(
      Type.Union([Type.String(), Type.Array(Type.String())], {
        description: 'Metered lines that it uses only while no other uplink works. Default: as they are.',
      }),
    ),
    shared_address: Type.Optional(
      orVariable(
        Type.Boolean(),
        'Another site uses the same private address, so only the name identifies this member. Default false.',
      ),
    ),
  },
  strict,
);

/** `cluster.yaml` v1 for editors: shape and bounds. What one value says of another is checked by `arctic compose validate`. */
export const ClusterFile = Type.Object(
  {
    version: Type.Literal('v1'),
    license: Type.Optional(
      Type.String({
        minLength: 1,
        description: 'License file for peers to bootstrap, relative to this file.',
      }),
    ),
    peers: Type.Array(Peer, { minItems: 1 }),
    services: Type.Optional(Type.Union([Type.Array(Service), Type.Null()])),
  },
  strict,
);

/** The published JSON Schema (2020-12). */
export const clusterSchema = () => ({
  $schema: 'https://json-schema.org/draft/2020-12/schema',
  $id: 'urn:tillered:arctic:schema:cluster:v1',
  title: 'Arctic cluster file, version v1',
  ...ClusterFile,
});
