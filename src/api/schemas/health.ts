import { Type } from 'typebox';
import { strict, Time } from './fields.ts';

export const LogLevelBody = Type.Object(
  {
    level: Type.Union([Type.Literal('trace'), Type.Literal('debug'), Type.Literal('info')]),
    seconds: Type.Integer({
      minimum: 1,
      maximum: 3_600,
      description: 'The log level returns to its configured value after this time.',
    }),
  },
  strict,
);
export const LogLevelAnswer = Type.Object({ level: Type.String(), until: Time }, strict);
export const Health = Type.Object({ status: Type.Literal('ok'), timestamp: Time }, strict);
/** Other parameters are ignored: probes add their own. */
export const ReadinessQuery = Type.Object({
  exits: Type.Optional(
    Type.Boolean({
      description: 'Also fail while a service that enters at this host cannot reach any of its exits.',
    }),
  ),
  pair: Type.Optional(
    Type.Boolean({
      description:
        "Also fail while the site's other gateway should have the shared address: it reaches more sites, or this one reaches none. On a host that is not one of two gateways, the same as `exits`.",
    }),
  ),
});
export const Readiness = Type.Object(
  {
    status: Type.Union([Type.Literal('ok'), Type.Literal('unavailable')]),
    timestamp: Time,
    checks: Type.Array(
      Type.Object({ name: Type.String(), ok: Type.Boolean(), detail: Type.String() }, strict),
    ),
  },
  strict,
);
export const MetricsTargets = Type.Array(
  Type.Object(
    {
      targets: Type.Array(Type.String(), { description: "This agent's address, as given in the request." }),
      labels: Type.Record(Type.String(), Type.String(), {
        description:
          "`instance` is the member's name. Use `__meta_arctic_peer_id` and `__meta_arctic_role` for relabeling.",
      }),
    },
    strict,
  ),
);
