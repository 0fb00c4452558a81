import { type TSchema, Type } from 'typebox';
import { RULE_KEYS } from '../../cli/compose/access/spec.ts';
import { nestFields, PEER_ROWS, SERVICE_FIELDS, SITE_KEYS } from '../../cli/compose/spec.ts';
import { NameField } from '../../events/catalogue/fields.ts';
import { schemaOf } from '../../events/catalogue/service.ts';
import { PROTOCOLS } from '../../src/vocabulary/net/route-choice.ts';
import { ROUTE_SETTINGS } from '../../src/vocabulary/route-settings.ts';
import type { Row } from '../../src/vocabulary/setting.ts';

const strict = { additionalProperties: false } as const;
/** A `${NAME}` may stand where a number or a boolean is wanted. */
const VARIABLE = '\\$\\{[^}]+\\}';
const variable = Type.String({ pattern: VARIABLE });
const orVariable = <S extends TSchema>(schema: S, description: string) =>
  Type.Union([schema, variable], { description });
const name = (description: string) => Type.String({ ...NameField, maxLength: 200, description });

const Port = Type.Union([
  Type.Integer({ minimum: 1, maximum: 65_535 }),
  Type.String({ pattern: '^[0-9, -]+$' }),
  variable,
]);

/** An absent setting of a peer stays as it is, and so do a lock and `on_failure`. */
const stays = (row: Row) =>
  ['locked', 'on_failure'].includes(row.field) ||
  (PEER_ROWS.some((one) => one === row) && !row.required && row.field !== 'api_access');

const fieldsOf = (rows: readonly Row[]) =>
  Object.fromEntries(
    rows.map((row) => [row.field, row.required ? valueSchema(row) : Type.Optional(valueSchema(row))]),
  );

const Route = Type.Object(fieldsOf(ROUTE_SETTINGS), {
  ...strict,
  description: 'Which traffic takes the service; a source, a destination or both.',
});

const AccessRule = Type.Object(
  {
    ...fieldsOf(RULE_KEYS),
    expires: Type.Optional(
      Type.String({ description: 'The time at which the rule ends, such as 2027-01-31T18:00Z.' }),
    ),
    reason: Type.Optional(Type.String({ description: 'Why the rule exists. Default: as it is.' })),
  },
  strict,
);

function valueSchema(setting: Row): TSchema {
  const { field } = setting;
  const usual = stays(setting) ? 'as it is' : String(setting.default ?? '');
  const help = usual === '' ? setting.help : `${setting.help} Default: ${usual}.`;
  switch (setting.kind) {
    case 'name':
      return name(
        'key' in setting
          ? `${help} Another name means another service, unless --prune finds the old one in its place.`
          : help,
      );
    case 'peer':
      return name(`${help} Give its name.`);
    case 'site':
      return name(help);
    case 'peers':
      return Type.Array(name('Name of a peer.'), { maxItems: setting.max, description: help });
    case 'cidr':
      return Type.Union([Type.String({ minLength: 1 }), Type.Null()], { description: help });
    case 'list':
    case 'networks': {
      const item = field === 'ports' ? Port : Type.String();
      return Type.Union([item, Type.Array(item, field === 'ports' ? { minItems: 1 } : {})], {
        description: help,
      });
    }
    case 'integer':
      return Type.Union([schemaOf(setting), Type.String({ pattern: `^[0-9]+$|${VARIABLE}` })], {
        description: help,
      });
    default: {
      const capitals = field === 'protocol' ? [Type.Enum(PROTOCOLS.map((one) => one.toUpperCase()))] : [];
      return Type.Union([schemaOf(setting), ...capitals, variable], {
        description: help,
      });
    }
  }
}

const Service = Type.Object(
  {
    ...nestFields<TSchema>(
      SERVICE_FIELDS,
      ({ setting, required }) => (required ? valueSchema(setting) : Type.Optional(valueSchema(setting))),
      (section) => Type.Optional(Type.Object(section, strict)),
    ),
    narrowed: Type.Optional(
      orVariable(
        Type.Boolean(),
        'It connects a branch and the hub with the listed routes only, and gets no route to the whole far side. Default false.',
      ),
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
    ...fieldsOf(PEER_ROWS),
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
    sites: Type.Optional(
      Type.Union([Type.Array(Type.Object(fieldsOf(SITE_KEYS), strict)), Type.Null()], {
        description: 'The offices and their networks. A file without this key changes no site.',
      }),
    ),
    branches_reach: Type.Optional(
      orVariable(
        Type.Enum(['all', 'hub']),
        'Whether branches reach all sites, or only the hub. Default: all.',
      ),
    ),
    direct_paths: Type.Optional(
      orVariable(
        Type.Enum(['auto', 'off']),
        "Whether branches look for a direct path by themselves. A file without the key keeps the cluster's value.",
      ),
    ),
    access: Type.Optional(
      Type.Union([Type.Array(AccessRule), Type.Null()], {
        description: 'Who may reach what. A file without this key changes no rule.',
      }),
    ),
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
