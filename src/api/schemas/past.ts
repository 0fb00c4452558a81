/** The two halves of the cluster's past, and the timeline that the command line makes of them. */
import { Type } from 'typebox';
import { PeerIdField } from '../../../events/catalogue/fields.ts';
import { ENTRY_KINDS } from '../../../projections/verdict/timeline.ts';
import { Nullable, strict, Time } from './fields.ts';
import { Hubs } from './hubs.ts';
import { AffectedService, BeganBy, IsSiteService, Missing, severity } from './incidents.ts';
import { Problems } from './questions.ts';

const Texts = (description: string) => Type.Array(Type.String(), { description });
const span = { from: Nullable(Time), until: Nullable(Time, { description: 'Null while it lasts.' }) };
const named = { id: Type.String(), name: Type.String({ description: 'The present or last name.' }) };
const thing = {
  ...named,
  ...span,
  names: Type.Optional(
    Type.Array(Type.Object({ name: Type.String(), ...span }, strict), {
      description: 'Every name that it has had, if it was renamed.',
    }),
  ),
};
const Plan = Type.Object(
  {
    from: Nullable(Time),
    entry: PeerIdField,
    exits: Type.Array(PeerIdField, { description: 'The target, then the fallback exits.' }),
    on_failure: Type.Optional(Type.Enum(['direct', 'reject'])),
  },
  strict,
);
const Site = Type.Object(
  {
    ...named,
    is_hub: Type.Boolean(),
    gateway_ids: Type.Array(PeerIdField, { description: 'Former gateways too.' }),
    holders: Type.Array(Type.Object({ id: PeerIdField, ...span }, strict), {
      description: 'The gateways that have held its shared address, oldest first.',
    }),
  },
  strict,
);
const Author = Type.Object(
  { name: Type.String(), host: Type.String(), address: Nullable(Type.String()) },
  strict,
);
const range = {
  since: Time,
  until: Type.With(Time, { description: 'No later than the present, or than the end of a copied log.' }),
};

export const Outline = Type.Object(
  {
    peer_id: PeerIdField,
    is_limited: Type.Boolean({ description: 'True if this host may not query the other members.' }),
    ...range,
    roster: Type.Object(
      {
        members: Type.Array(Type.Object(thing, strict), { description: 'Present and former members.' }),
        services: Type.Array(
          Type.Object({ ...thing, plans: Type.Array(Plan), is_site_service: IsSiteService }, strict),
          {
            description: 'The services of the period. Each plan lasts until the next one.',
          },
        ),
        sites: Type.Optional(Type.Array(Site, { description: 'The present sites.' })),
      },
      strict,
    ),
    foci: Type.Array(
      Type.Object(
        {
          filter: Type.Enum(['service', 'site', 'network']),
          services: Texts('IDs.'),
          members: Texts('IDs.'),
        },
        strict,
      ),
      { description: 'For each filter in the query, the services and members that it selects.' },
    ),
    changes: Type.Array(
      Type.Object(
        {
          time: Time,
          type: Type.String(),
          text: Type.String(),
          details: Texts('The next few events of the same request.'),
          more: Type.Integer({
            minimum: 0,
            description: 'The number of events in the request that `text` leaves out.',
          }),
          author: Author,
          reason: Nullable(Type.String()),
          about: Texts(
            'The IDs of the services and peers that it changed. A bulk change of routes may name only some.',
          ),
        },
        strict,
      ),
      { description: 'One item for each request, oldest first.' },
    ),
    has_older_changes: Type.Boolean({ description: 'True if `limit` has left out changes.' }),
  },
  strict,
);

export const HostRecord = Type.Object(
  {
    ...Type.Pick(Problems, ['conditions', 'periods', 'downtimes']).properties,
    hubs: Type.Pick(Hubs, ['uses', 'periods'], strict),
    notes: Type.Array(
      Type.Object(
        {
          kind: Type.Enum(['change', 'drift', 'repair']),
          time: Time,
          until: span.until,
          type: Type.String(),
          text: Type.String(),
          details: Type.Array(Type.String()),
        },
        strict,
      ),
      { description: "Drift and its repair, upgrades, and changes of the agent's settings." },
    ),
  },
  strict,
);

export const ClusterTimeline = Type.Object(
  {
    ...range,
    entries: Type.Array(
      Type.Object(
        {
          kind: Type.Enum([...ENTRY_KINDS], {
            description:
              '`plaintext`: a change took traffic out of a service, and no route has taken it since. `repair`: drift that ' +
              "the agent repaired. `unknown`: a stretch that a host's log has lost.",
          }),
          time: Time,
          began_by: BeganBy,
          until: span.until,
          severity,
          cause: Type.String({
            description: 'The code of a condition, the cause of a period, or an event type.',
          }),
          text: Type.String(),
          sites: Type.Array(Type.Object(named, strict)),
          services: Type.Array(
            Type.Object(
              {
                ...AffectedService.properties,
                traffic: Nullable(AffectedService.properties.traffic, { description: 'Null for a change.' }),
              },
              strict,
            ),
          ),
          author: Nullable(Author),
          reason: Nullable(Type.String()),
          details: Texts("The further events of a change, or each host's report of an incident."),
        },
        strict,
      ),
      { description: 'Oldest first.' },
    ),
    is_complete: Type.Boolean({ description: 'False if `--limit` has left out older entries.' }),
    missing: Missing,
  },
  strict,
);
