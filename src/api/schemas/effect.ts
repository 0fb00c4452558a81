import { Type } from 'typebox';
import { ServiceIdField } from '../../../events/catalogue/fields.ts';
import { EFFECT_KINDS, type Effect as EffectData } from '../../vocabulary/effect.ts';
import { PROTOCOLS } from '../../vocabulary/net/route-choice.ts';
import { CidrText, Nullable, RouteNumber, strict, Time } from './fields.ts';
import { Route } from './routes.ts';

const count = (description: string) => Type.Integer({ minimum: 0, description });
const Named = Type.Object(
  {
    id: Type.String({ description: 'The name of a peer or service that a compose file adds.' }),
    name: Type.String(),
  },
  strict,
);

const usage = {
  bytes: count('Payload in both directions during the last seven days, including today (UTC).'),
  measured_seconds: count('How much of those seven days was measured.'),
  last_used_at: Nullable(Time, { description: 'Null if no use was measured.' }),
  unused_seconds: count(
    'How long the route has carried no traffic. A gap in the measurements resets this time.',
  ),
};
export const RouteUsage = Type.Object(usage, strict);
export const RoutesUsage = Type.Object(
  { routes: Type.Array(Type.Object({ service_id: ServiceIdField, id: RouteNumber, ...usage }, strict)) },
  strict,
);

export const RouteWithUsage = Type.Object(
  { ...Route.properties, usage: Type.Optional(Nullable(RouteUsage, { description: 'Null: unknown.' })) },
  strict,
);

const flows = {
  source_cidr: CidrText,
  dest_cidr: CidrText,
  protocols: Nullable(
    Type.Array(
      Type.Object({ protocol: Type.Enum([...PROTOCOLS, 'other']), ports: Nullable(Type.String()) }, strict),
    ),
    { description: 'Null: all.' },
  ),
};

export const Fate = Type.Object(
  {
    outcome: Type.Enum(['direct', 'carried', 'refused']),
    hops: Type.Array(
      Type.Object(
        {
          service: Named,
          route: Nullable(RouteNumber, { description: 'Null for a route that a compose file adds.' }),
          exits: Type.Array(Named, { description: 'In order of preference; empty for a stopped service.' }),
          on_failure: Type.Enum(['direct', 'reject']),
          use_standby: Type.Optional(
            Type.Literal(false, {
              description: 'The traffic is rejected while only a standby uplink works.',
            }),
          ),
        },
        strict,
      ),
      { description: "The entry's service, followed by the services of any hubs." },
    ),
    denied_by: Type.Optional(
      Type.Object(
        { id: Nullable(RouteNumber), key: Type.String() },
        {
          ...strict,
          description: 'The access rule that refuses the traffic. A planned or derived rule has no number.',
        },
      ),
    ),
  },
  strict,
);

const FateChange = Type.Object(
  {
    kind: Type.Enum(EFFECT_KINDS, {
      description:
        '`unguarded`: still carried, but no longer with `reject`. `moved`: carried through a different exit. `allowed`: an access rule no longer refuses it on the uplink. `failover`: the fallback exits or `use_standby` change, or `reject` is turned on.',
    }),
    entry: Named,
    ...flows,
    except: Type.Array(Type.Object(flows, strict), {
      description: 'The first 20 ranges that are excluded from this change.',
    }),
    except_count: count('The total number of excluded ranges.'),
    before: Fate,
    after: Fate,
    usage: Type.Optional(
      Nullable(RouteUsage, {
        description:
          'Usage of the whole route that matches the traffic before the change. Only the CLI adds this field. Null if unknown.',
      }),
    ),
  },
  strict,
);

export const Effect = Type.Unsafe<EffectData>(
  Type.Object(
    {
      complete: Type.Boolean({
        description: 'False if the analysis stopped early because too many routes overlap.',
      }),
      counts: Type.Object(
        Object.fromEntries(EFFECT_KINDS.map((kind) => [kind, Type.Integer({ minimum: 0 })])),
        strict,
      ),
      changes: Type.Array(FateChange, {
        description: 'The first 200 changes, most severe first. Each flow appears in only one change.',
      }),
      between_sites: Type.Array(
        Type.Object(
          {
            kind: Type.Enum(EFFECT_KINDS),
            site_count: Type.Integer({ minimum: 1 }),
            common_site: Type.Union([Type.String(), Type.Null()], {
              description: 'A site that is an end of each change.',
            }),
          },
          strict,
        ),
        { description: 'The kinds of change that affect only traffic between sites.' },
      ),
      omitted_gateways: Type.Optional(
        count(
          'Gateways of new branches whose own traffic is neither counted nor listed. None of it was encrypted before.',
        ),
      ),
      direct_paths: Type.Optional(
        Type.Object(
          { ended: Type.Integer(), allowed: Type.Integer() },
          { ...strict, description: 'The numbers of branches that lose or gain the use of direct paths.' },
        ),
      ),
      unknown_networks: Type.Array(Named, {
        description: 'Hosts whose attached networks are unknown. The analysis assumes that they have none.',
      }),
    },
    strict,
  ),
);

export const DryRunAnswer = Type.Object(
  {
    dry_run: Type.Literal(true),
    count: count('Events that the change would append.'),
    services: Type.Optional(
      Type.Object(
        { created: Type.Array(Type.String()), deleted: Type.Array(Type.String()) },
        {
          ...strict,
          description: "The names of the operators' services that the change would create and delete.",
        },
      ),
    ),
    effect: Effect,
  },
  strict,
);
