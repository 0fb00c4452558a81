/** The present state of the cluster, and the reports of the members from which an agent builds it. */

import { Type } from 'typebox';
import { PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { LicenseState } from '../../../events/catalogue/license.ts';
import { HealthCondition, RemedyStep } from './cluster.ts';
import { RepairedFields } from './drift.ts';
import { Nullable, strict, Time } from './fields.ts';
import { ClusterIncident, Incidents, Missing, Story } from './incidents.ts';
import { WaitingHost } from './invitations.ts';
import { Path, UplinkHealth } from './paths.ts';
import { OverUplinks, Peer } from './peers.ts';
import { SiteStates } from './site-states.ts';
import { PairWays, ReportedWay } from './site-ways.ts';
import { Resumption } from './traffic.ts';
import { Verdict } from './verdict.ts';

const Text = Nullable(Type.String());

/** The peers to which a host has paths over uplinks, or uses other ports. */
const ReportedPeers = Type.Array(
  Type.Object({
    id: Type.String(),
    state: Type.String(),
    ...Type.Pick(Peer, ['name', 'fallbacks']).properties,
    paths: Type.Optional(Type.Array(Type.Pick(Path, ['uplink', 'peer_uplink', 'standby', 'state']))),
  }),
);

/** It travels between agents, so a later field must be optional. */
export const HostReport = Type.Object({
  conditions: Type.Array(Type.Omit(HealthCondition, ['remedy'])),
  /** The peers that the host needs, and does not hear. */
  lost: Type.Array(
    Type.Object({
      id: Type.String(),
      state: Type.String(),
      reason: Text,
      reason_code: Text,
      reached_by: Text,
      last_seen_at: Nullable(Time),
    }),
  ),
  uplinks: Type.Array(UplinkHealth),
  /** Those that enter at the host, and those for which it has something to add as an exit. */
  services: Type.Array(
    Type.Object({
      id: Type.String(),
      ...Type.Pick(Verdict, ['faults', 'exits', 'waits_for']).properties,
      transport: Type.Optional(Type.String()),
    }),
  ),
  /** The faults of a hub's own services, for each service that brings traffic to them through that exit. */
  passed: Type.Array(
    Type.Object({
      service_id: Type.String(),
      exit_id: Type.String(),
      fault: Verdict.properties.faults.items,
    }),
  ),
  ...RepairedFields,
  peers: Type.Optional(ReportedPeers),
  resumption: Type.Optional(Resumption),
  ways: Type.Optional(Type.Array(ReportedWay)),
});

const observed = {
  state: Verdict.properties.state,
  reason: Nullable(Type.String(), { description: 'Why the state is not `up`.' }),
};

const Member = Type.Object(
  {
    id: PeerIdField,
    name: Type.String(),
    address: Type.String(),
    is_local: Type.Boolean({ description: 'True for the queried host.' }),
    site_id: Nullable(Type.String()),
    contact: Type.Enum(['active', 'pending', 'unreachable', 'unknown']),
    ...observed,
    text: Type.String({ description: 'The state in a few words.' }),
    uplinks: Type.Array(UplinkHealth),
    error: Nullable(Type.String(), { description: "Why the queried host lacks this member's own report." }),
    conditions: Type.Optional(
      Type.Array(HealthCondition, {
        description: 'With `details`. Other members report only their warnings and critical conditions.',
      }),
    ),
    incidents: Incidents,
    version: Type.Optional(
      Nullable(Type.String(), { description: 'With `details`: as it last announced it.' }),
    ),
    peers: Type.Optional(
      Type.With(ReportedPeers, {
        description:
          'With `details`: the peers to which the member has paths over uplinks, or uses other ports.',
      }),
    ),
    resumption: Type.Optional(Resumption),
    repaired_count: Type.Optional(
      Type.Integer({
        minimum: 0,
        description: 'With `details` and `history.read`: its repairs in the last hour.',
      }),
    ),
  },
  strict,
);

const Service = Type.Object(
  {
    id: ServiceIdField,
    name: Type.String(),
    source_peer_id: PeerIdField,
    exit_id: Type.String({ description: 'The preferred exit. Of a pair, the active gateway.' }),
    route_count: Type.Integer({ minimum: 0 }),
    is_site_service: Type.Boolean(),
    ...observed,
    text: Type.String({ description: 'What happens to the traffic, in one sentence.' }),
    traffic: Type.With(Verdict.properties.traffic, {
      description: "As in `verdict`. Without the entry's report, it follows from `on_failure`.",
    }),
    verdict: Verdict,
    round_trip_ms: Nullable(Type.Number()),
    bits_per_second: Nullable(Type.Number()),
  },
  strict,
);

const Problem = Type.Object(
  {
    ...ClusterIncident.properties,
    fix: Nullable(Type.Object({ hosts: Type.Array(Type.String()), steps: Type.Array(RemedyStep) }, strict), {
      description: 'The steps of the condition behind the incident, and the members that report it.',
    }),
  },
  strict,
);

export const ClusterState = Type.Object(
  {
    peer_id: PeerIdField,
    time: Time,
    version: Type.String(),
    license_state: LicenseState,
    summary: Nullable(Type.String(), { description: 'How many sites are connected. Null without sites.' }),
    sites: SiteStates,
    ways: PairWays,
    members: Type.Array(Member),
    services: Nullable(Type.Array(Service), {
      description:
        'Those with a problem first. The connections between sites need `details`. Null without the scope `services.read`.',
    }),
    problems: Type.Array(Problem, {
      description: 'The incidents, worst first. The outages of many sites are one item.',
    }),
    waiting_hosts: Type.Optional(
      Type.Array(WaitingHost, {
        description: 'The hosts that wait at the queried member for admission, if there are any.',
      }),
    ),
    missing: Missing,
    story: Story,
    repairs: Type.Array(
      Type.Object({ host: Type.String(), ...RepairedFields.repaired.items.properties }, strict),
      {
        description:
          'The drift that the members repaired in the last hour, newest first. Needs `history.read`.',
      },
    ),
    repair_count: Type.Integer({ minimum: 0 }),
    peers: Type.Array(
      Type.Object(
        { ...Type.Pick(Peer, ['id', 'name', 'state', 'fallbacks']).properties, ...OverUplinks },
        strict,
      ),
      { description: 'The peers to which the queried host has paths over uplinks, or uses other ports.' },
    ),
    resumption: Resumption,
  },
  strict,
);
