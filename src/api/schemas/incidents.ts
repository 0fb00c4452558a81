import { Type } from 'typebox';
import { About } from '../../vocabulary/about.ts';
import { Nullable, strict, Time } from './fields.ts';

export const BeganBy = Type.Optional(
  Type.With(Time, {
    description: 'For the outage of an idle site: it began after the time given, and by this time.',
  }),
);

export const ConditionAbout = Type.Optional(
  Nullable(About, { description: 'Null unless the subject is a peer, a service or a site.' }),
);

const part = {
  cause: Type.String({ description: 'The code of a condition, or the cause of a period.' }),
  text: Type.String(),
  from: Nullable(Time, { description: 'Null if the host does not know the time.' }),
  until: Nullable(Time, { description: 'Null while ongoing.' }),
};

export const severity = Type.Enum(['critical', 'warning', 'info']);

export const Incidents = Type.Optional(
  Type.Array(
    Type.Object(
      {
        ...part,
        severity,
        consequences: Type.Array(Type.Object(part, strict)),
      },
      strict,
    ),
    { description: 'The conditions and periods, grouped by root cause.' },
  ),
);

export const IsSiteService = Type.Optional(
  Type.Literal(true, { description: 'Set for a service that Arctic keeps between two sites.' }),
);

export const AffectedService = Type.Object(
  {
    id: Type.String(),
    name: Type.String(),
    traffic: Type.Enum(['direct', 'refused', 'failed', 'unknown', 'fallback']),
    partial: Type.Boolean({
      description: 'True if `traffic` applies to only some connections or protocols.',
    }),
    inferred: Type.Boolean({
      description: 'True if the entry did not respond, so `traffic` is inferred from `on_failure`.',
    }),
    is_site_service: IsSiteService,
  },
  strict,
);

export const ClusterIncident = Type.Object(
  {
    ...part,
    severity,
    sites: Type.Array(Type.String(), {
      description: 'The members that have the problem or, if those are unknown, the members that report it.',
    }),
    site_ids: Type.Array(Type.String(), { description: 'The IDs of `sites`.' }),
    summary: Type.String({ description: '`text` without the detail.' }),
    began_by: BeganBy,
    detail: Nullable(Type.String()),
    services: Type.Array(AffectedService),
    consequences: Type.Array(Type.Object({ host: Type.String(), ...part }, strict)),
  },
  strict,
);

export const Missing = Type.Array(
  Type.Object(
    {
      peer_id: Type.String(),
      host: Type.String(),
      error: Type.String(),
      explained: Type.Boolean({ description: 'An incident says that the member is unreachable.' }),
    },
    strict,
  ),
  { description: 'The members that did not respond, or whose record ends early.' },
);

export const Story = Type.Optional(
  Type.Object(
    {
      incidents: Type.Array(ClusterIncident, { description: 'Oldest first.' }),
      unrouted: Type.Array(ClusterIncident, {
        description:
          'The traffic that a change in the period took out of a service, and that no route has taken since.',
      }),
      missing: Missing,
    },
    { ...strict, description: 'The incidents of all queried members, merged by site and root cause.' },
  ),
);
