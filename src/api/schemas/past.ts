/** The cluster's past: the half that every member knows, the half of one host, and the whole. */

import { Type } from 'typebox';
import { PeerIdField } from '../../../events/catalogue/fields.ts';
import { ENTRY_KINDS } from '../../../projections/verdict/timeline.ts';
import { Nullable, strict, Time } from './fields.ts';
import { Hubs } from './hubs.ts';
import { AffectedService, BeganBy, IsSiteService, Missing, Story, severity } from './incidents.ts';
import { StatusThen } from './members.ts';
import { FlowOutcome, Problems } from './questions.ts';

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
    is_branch: Type.Optional(
      Type.Literal(true, {
        description: 'It has been neither the hub nor the standby hub since the start of the range.',
      }),
    ),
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
    is_complete: Type.Boolean({ description: 'False if older entries are left out.' }),
    missing: Missing,
  },
  strict,
);

const Milliseconds = (description: string) => Type.Number({ minimum: 0, description });

const SitePast = Type.Object(
  {
    ...named,
    gateway_ids: Type.Array(PeerIdField),
    state: Type.Enum(['available', 'down', 'possibly_down', 'unknown'], {
      description: 'At the end of the period.',
    }),
    available_ms: Milliseconds('A member heard it, and it could deliver to its LAN.'),
    down_ms: Milliseconds(
      'Its agent did not run or was starting, no running member heard it, or it could not deliver to its LAN.',
    ),
    possibly_down_ms: Milliseconds('From the last packet of an idle site until its silence was noticed.'),
    unknown_ms: Milliseconds('No record covers this time, or it was still joining.'),
    outage_count: Type.Integer({ minimum: 0 }),
    outages: Type.Array(
      Type.Object({ from: Time, until: span.until, cause: Type.Enum(['unheard', 'lan']) }, strict),
      {
        description: 'The newest 100, oldest first.',
      },
    ),
  },
  strict,
);

export const ClusterPast = Type.Object(
  {
    ...Type.Pick(Outline, ['peer_id', 'roster', 'foci']).properties,
    is_of_one_host: Type.Boolean({ description: "True if only this host's log was read." }),
    ...ClusterTimeline.properties,
    since: Type.With(Time, {
      description: 'Later than asked if the period has too many events. `is_complete` is then false.',
    }),
    incidents: Story.properties.incidents,
    unrouted: Story.properties.unrouted,
    exits: Type.Array(Type.Pick(Hubs.properties.uses.items, ['service_id', 'tcp', 'tunnel'], strict), {
      description: 'The exits in use at the end of the period.',
    }),
    sites: Type.Array(SitePast, { description: 'A host without a site is a site of its own.' }),
    members: Type.Optional(StatusThen.properties.members),
  },
  strict,
);

export const FlowHistory = Type.Object(
  {
    ...Type.Pick(ClusterPast, ['since', 'until']).properties,
    periods: Type.Array(
      Type.Object(
        {
          from: Time,
          until: Nullable(Time, { description: 'Null for the last period.' }),
          outcome: FlowOutcome,
          text: Type.String(),
          change: Nullable(Outline.properties.changes.items, {
            description:
              'The change that began the period. Null at the start, and at the edges of an outage.',
          }),
        },
        strict,
      ),
      {
        description:
          'The newest 1,000, oldest first. A change counts from when the gateway of the client got it.',
      },
    ),
    is_complete: Type.Boolean({ description: 'False if older periods or outages are left out.' }),
    unknown: Type.Array(Type.Object({ site: Type.String(), ms: Type.Number() }, strict), {
      description: 'For this long, this host has no record of whether a site on the way was up.',
    }),
  },
  strict,
);
