import { Type } from 'typebox';
import { ConditionEnded } from '../../../events/catalogue/condition.ts';
import { PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { ProtocolField } from '../../../events/catalogue/route.ts';
import { FLOW_OUTCOMES } from '../../vocabulary/verdict.ts';
import { AccessRule } from './access.ts';
import { ClusterStatus } from './cluster.ts';
import { RepairedFields } from './drift.ts';
import { EffectiveAt, LateChanges, ListedEvent, OriginName, Summary } from './events.ts';
import { CidrText, Nullable, Priority, Reason, RouteNumber, strict, Time } from './fields.ts';
import { ConditionAbout, Incidents, Story } from './incidents.ts';
import { HistoryPeriods, Period } from './periods.ts';
import { ChoiceFields } from './routes.ts';
import { Service } from './services.ts';
import { SiteStates } from './site-states.ts';
import { PairWays, Way } from './site-ways.ts';
import { Verdict } from './verdict.ts';

const Count = Type.Integer({ minimum: 0, description: 'The total number. The list may be shorter.' });

export const Found = Type.Object(
  {
    matches: Type.Array(
      Type.Object(
        {
          kind: Type.Union([
            Type.Literal('service'),
            Type.Literal('route'),
            Type.Literal('peer'),
            Type.Literal('credential'),
          ]),
          id: Type.String(),
          name: Type.String(),
          former_name: Type.Optional(
            Type.String({ description: 'The requested name, if the resource has since been renamed.' }),
          ),
          gone: Type.Boolean({
            description: 'True if the resource was deleted or revoked, or is no longer a member.',
          }),
        },
        strict,
      ),
      { description: 'Current names come before former names, and existing resources before deleted ones.' },
    ),
    suggestion: Nullable(Type.String({ description: 'A similar name, if nothing matches.' })),
  },
  strict,
);

const LifeEvent = Type.Object(
  {
    ...Summary.properties,
    origin_name: OriginName,
    reason: Reason,
    effective_at: EffectiveAt,
    lost: Type.Optional(ListedEvent.properties.lost),
    overridden: Type.Optional(ListedEvent.properties.overridden),
  },
  strict,
);
const AuthoredRule = Type.Object({ ...AccessRule.properties, added: Nullable(LifeEvent) }, strict);
const ruled = {
  denied_by: Type.Optional(
    Type.Array(AuthoredRule, {
      description: 'The first of the `deny` rules that took parts of this access away.',
    }),
  ),
  denied_by_count: Type.Optional(Count),
  allowed_by: Type.Optional(
    Type.With(AuthoredRule, { description: 'The `allow` rule that opened this access.' }),
  ),
};
const path = {
  service_id: ServiceIdField,
  service: Type.String(),
  route_id: RouteNumber,
  source_cidr: Nullable(CidrText),
  dest_cidr: Nullable(CidrText),
  ...ChoiceFields,
  source_peer: Type.String(),
  target_peer: Type.String(),
  fallback_peers: Type.Optional(Type.Array(Type.String())),
};

const Invited = Type.Object(
  { peer: Type.String(), event: LifeEvent },
  {
    ...strict,
    description:
      'Present if a branch opened the access: its name, and the invitation or admission that let it join.',
  },
);

export const History = Type.Object(
  {
    ...Found.properties,
    host: Type.String({ description: 'Name of the responding peer.' }),
    network: Nullable(CidrText),
    events: Type.Array(LifeEvent, { description: 'Oldest first.' }),
    event_count: Count,
    access: Type.Array(
      Type.Object(
        {
          ...path,
          ...ruled,
          opened: LifeEvent,
          invited: Type.Optional(Invited),
          closed: Nullable(LifeEvent),
        },
        strict,
      ),
      {
        description:
          'For a network: the periods in which a route led to it and the access rules let traffic pass, by when the changes took effect on this host.',
      },
    ),
    access_count: Count,
    ...HistoryPeriods.properties,
    late: Nullable(LateChanges),
  },
  strict,
);

export const FlowOutcome = Type.Enum([...FLOW_OUTCOMES], {
  description:
    '`denied`: an access rule, a blocked network or an unknown client. `down`: a gateway on the way is down. `unrouted`: Arctic does not carry it.',
});

const Flow = Type.Object(
  {
    entry_id: PeerIdField,
    entry: Type.String({ description: "The gateway of the client's site, or else the responding peer." }),
    from_site: Nullable(Type.String({ description: 'The site that has the client.' })),
    to_site: Nullable(Type.String({ description: 'The site that has the address.' })),
    outcome: FlowOutcome,
    text: Type.String(),
    way: Type.Optional(Way),
  },
  {
    ...strict,
    description:
      'The result for the client, by the configuration and the members that are down. The routes are those of its entry.',
  },
);

const Routing = Type.Object(
  {
    flow: Type.Optional(Flow),
    route: Nullable(
      Type.Object(
        {
          ...path,
          priority: Priority,
          events: Type.Array(LifeEvent, {
            description: 'The creation and the last change of the route and of its service.',
          }),
        },
        strict,
      ),
    ),
    others: Type.Array(
      Type.Object(
        {
          ...path,
          reason: Type.Union([
            Type.Literal('outranked'),
            Type.Literal('other_source'),
            Type.Literal('other_host'),
            Type.Literal('local'),
            Type.Literal('other_traffic'),
            Type.Literal('excepted'),
          ]),
        },
        strict,
      ),
      { description: 'Other routes to the address, and why they do not apply.' },
    ),
    other_count: Count,
    access: Type.Optional(
      Type.Object(
        {
          denied: Type.Boolean(),
          rule: Nullable(AuthoredRule, {
            description:
              'The rule that decides. Null if no `deny` matches, or if a route is the exception to it.',
          }),
          overrides: Nullable(AccessRule, {
            description: 'The `deny` that an `allow` or a route overrides.',
          }),
          logged_by: Type.Optional(
            Type.With(AccessRule, { description: 'The log-only rule that would deny the traffic.' }),
          ),
          others: Type.Array(AccessRule, {
            description:
              'Rules that may decide otherwise for a source, protocol or port that the request omits.',
          }),
          other_count: Count,
        },
        { ...strict, description: 'Present if access rules apply to the traffic.' },
      ),
    ),
  },
  strict,
);

const ServiceBrief = Type.Omit(Service, ['routes'], strict);

export const Which = Type.Object(
  {
    host: Type.String({ description: 'Name of the responding peer.' }),
    address: Type.String(),
    from: Nullable(Type.String()),
    protocol: Type.Optional(ProtocolField),
    port: Type.Optional(Type.Integer()),
    at: Nullable(Type.String({ description: 'The requested position or time.' })),
    past: Nullable(Routing, {
      description: 'The result under the configuration that this host had applied at that time.',
    }),
    late: Nullable(LateChanges),
    period: Nullable(Period, {
      description: 'With `at`: set if the service of the route was not carried then.',
    }),
    verdict: Type.With(Verdict, {
      description: 'The verdict for this traffic at the end of `at`, or now if `at` is not set.',
    }),
    now: Routing,
    service: Nullable(ServiceBrief, { description: 'The service that matches the traffic now.' }),
    local: Nullable(
      Type.String({ description: 'Why the traffic stays on this host or its own network, if it does.' }),
    ),
    onward: Nullable(
      Type.Union([
        Type.Literal('delivered'),
        Type.Literal('carried'),
        Type.Literal('leads_back'),
        Type.Literal('kept'),
        Type.Literal('bypassed'),
        Type.Literal('refused'),
      ]),
      { description: 'With `via`: whether this host forwards the traffic, or why not.' },
    ),
    next: Nullable(Type.Object({ hub: Type.String(), hub_id: PeerIdField, via: PeerIdField }, strict), {
      description: 'Set if the exit has its own route for the traffic. Query the exit with this `via`.',
    }),
  },
  strict,
);

/** `arctic which` also asks each hub on the way. */
export const WhichThroughHubs = Type.Object(
  {
    ...Which.properties,
    chain: Type.Array(
      Type.Object(
        {
          hub: Type.String(),
          way: Type.String({
            description: 'A value of `onward`, or `loop`, or `unknown` if the hub did not respond.',
          }),
          service: Nullable(Type.String({ description: "The hub's own service that matches." })),
          text: Type.String(),
        },
        strict,
      ),
    ),
  },
  strict,
);

export const Activity = Type.Object(
  {
    since: Time,
    changes: Type.Array(
      Type.Object(
        {
          ...LifeEvent.properties,
          similar: Type.Integer({ minimum: 0, description: 'More events of this type in the same request.' }),
        },
        strict,
      ),
      { description: 'Newest first.' },
    ),
    change_count: Count,
    all_counted: Type.Boolean({
      description: 'False: the period has too many events, and `change_count` is a lower bound.',
    }),
    ...RepairedFields,
  },
  strict,
);

export const Problems = Type.Object(
  {
    host: Type.String({ description: 'Name of the responding peer.' }),
    since: Type.Optional(Time),
    at: Time,
    unrecorded: Nullable(
      Type.String({
        description: 'Why the log has no record of the conditions at the start or end of the period.',
      }),
    ),
    conditions: Type.Array(
      Type.Object(
        {
          ...Type.Pick(ConditionEnded, ['code', 'severity', 'subject', 'text', 'times']).properties,
          since: Time,
          until: Nullable(Time, { description: 'Null while ongoing.' }),
          began_by: Type.Optional(
            Type.With(Time, {
              description:
                'For a peer that was not heard from `since` until `until`: the outage had begun by then.',
            }),
          ),
          about: ConditionAbout,
        },
        strict,
      ),
      {
        description:
          'The conditions that were active between `since` and `at`, most severe first. Each has its last recorded text.',
      },
    ),
    periods: Type.Array(Period, { description: 'The periods in which services were not carried.' }),
    downtimes: Type.Array(
      Type.Object(
        {
          ...Type.Pick(Period, ['cause', 'from', 'until']).properties,
          is_host_reset: Type.Optional(Type.Literal(true)),
        },
        strict,
      ),
      {
        description: 'The times without a working agent, or without a reliable record.',
      },
    ),
    services: Type.Optional(
      Type.Array(Type.Object({ name: Type.String(), peers: Type.Array(Type.String()) }, strict), {
        description: 'The names of the entry and exits of each affected service.',
      }),
    ),
    incidents: Incidents,
    story: Story,
  },
  strict,
);

/** `arctic status` joins three answers. A part that the agent refused is null. */
export const Status = Type.Object(
  {
    cluster: ClusterStatus,
    services: Nullable(Type.Array(ServiceBrief)),
    activity: Nullable(Activity),
    sites: SiteStates,
    ways: PairWays,
    incidents: Incidents,
    story: Story,
  },
  strict,
);
