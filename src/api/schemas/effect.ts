import { Type } from 'typebox';
import { ServiceIdField } from '../../../events/catalogue/fields.ts';
import { EFFECT_KINDS, type Effect as EffectData } from '../../../events/effect.ts';
import { PROTOCOLS } from '../../../events/net/route-choice.ts';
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
  bytes: count('Payload in both directions, today and on the six days before (UTC).'),
  measured_seconds: count('The part of those days that was measured.'),
  last_used_at: Nullable(Time, { description: 'Null if no use was measured.' }),
  unused_seconds: count('For so long the route has carried nothing. Time that was not measured ends it.'),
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
        },
        strict,
      ),
      { description: "The entry's service, then those of hubs." },
    ),
  },
  strict,
);

const FateChange = Type.Object(
  {
    kind: Type.Enum(EFFECT_KINDS, {
      description:
        '`unguarded`: still carried, but no longer with `reject`. `moved`: by another exit. `failover`: other fallback exits, or now with `reject`.',
    }),
    entry: Named,
    ...flows,
    except: Type.Array(Type.Object(flows, strict), { description: 'The first 20 parts that do not belong.' }),
    except_count: count('All of those parts.'),
    before: Fate,
    after: Fate,
    usage: Type.Optional(
      Nullable(RouteUsage, {
        description:
          'Of the whole route that takes the traffic before. Only the command line adds it. Null: unknown.',
      }),
    ),
  },
  strict,
);

export const Effect = Type.Unsafe<EffectData>(
  Type.Object(
    {
      complete: Type.Boolean({
        description: 'False if the search was ended, because too many routes overlap.',
      }),
      counts: Type.Object(
        Object.fromEntries(EFFECT_KINDS.map((kind) => [kind, Type.Integer({ minimum: 0 })])),
        strict,
      ),
      changes: Type.Array(FateChange, { description: 'The first 200, gravest first. No flow is in two.' }),
      unknown_networks: Type.Array(Named, {
        description: 'These hosts were taken to have no networks of their own.',
      }),
    },
    strict,
  ),
);

export const DryRunAnswer = Type.Object(
  { dry_run: Type.Literal(true), count: count('Events that the change would append.'), effect: Effect },
  strict,
);
