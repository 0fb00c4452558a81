/** The answers about measured traffic. A figure that was not measured is null, never 0. */
import { Type } from 'typebox';
import { PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { PAST_LIMITS } from '../../../events/text/throughput.ts';
import { CallLosses } from './call-loss.ts';
import { Nullable, strict, Time } from './fields.ts';

const Count = (description: string) => Type.Number({ minimum: 0, description });
const Unknowable = (description: string) => Nullable(Type.Number({ minimum: 0 }), { description });

/** The agent widens the asked period to whole minutes, or to whole hours where it keeps no minutes. */
const Covered = {
  since: Time,
  until: Type.With(Time, { description: 'Exclusive.' }),
  measured_ms: Count('The part of the period for which this host has measurements. The rest is unknown.'),
};

const ClientsKept = Type.Enum(['kept', 'partly_expired', 'expired', 'off', 'not_allowed'], {
  description:
    'Whether the response can list clients. `not_allowed`: the token lacks the scope `history.read`.',
});

const amounts = {
  sent_bytes: Count(
    'Payload that this host sent to its peers. Always 0 for an uplink, which counts only bytes on the wire.',
  ),
  received_bytes: Count('Payload that this host received from its peers.'),
  line_sent_bytes: Unknowable(
    "Bytes on the wire sent to peers, including all of Arctic's overhead. Null for a service or client, because those share the path.",
  ),
  line_received_bytes: Unknowable('Bytes on the wire received from peers.'),
  connections: Unknowable('New TCP connections. Null for a client.'),
  failures: Unknowable('TCP connections that were refused or failed. Null for a client.'),
};

export const USAGE_GROUPS = ['service', 'peer', 'client', 'day', 'uplink'] as const;

export const UsageRow = Type.Object(
  {
    key: Nullable(Type.String(), {
      description:
        'The service ID, peer ID, client address, date, or uplink. Null for the row that sums all others.',
    }),
    name: Nullable(Type.String(), {
      description: 'The name of the service or peer, even if it has been deleted.',
    }),
    ...amounts,
    download_bytes: Type.Optional(Count('For a client: the payload received from servers.')),
    upload_bytes: Type.Optional(Count('For a client: the payload sent to servers.')),
    measured_ms: Type.Optional(
      Count("For a day: how much of the day was measured. If this is 0, the day's amounts are unknown."),
    ),
  },
  strict,
);

export const Usage = Type.Object(
  {
    peer_id: Type.With(PeerIdField, { description: 'The host that took the measurements.' }),
    by: Type.Enum([...USAGE_GROUPS, 'site'], { description: 'Only the command line groups by `site`.' }),
    ...Covered,
    line_measured_ms: Type.Optional(
      Count('The part of `measured_ms` in which bytes on the wire were counted.'),
    ),
    clients: Type.Optional(ClientsKept),
    rows: Type.Array(UsageRow, {
      description: 'Largest first, and the sum of the others last. Days are in order.',
    }),
    total: Type.Object(amounts, strict),
    uplinks: Type.Optional(
      Type.Array(
        Type.Object(
          {
            name: Type.String(),
            line_sent_bytes: Count('IP packets.'),
            line_received_bytes: Count('IP packets.'),
          },
          strict,
        ),
        {
          description:
            'The bytes on each uplink of this host. Absent if the host has no uplinks, or if the request selects one service or peer.',
        },
      ),
    ),
  },
  strict,
);

const rates = {
  download_mbps: Count('Payload of all protocols from the exit to the entry.'),
  upload_mbps: Count('Payload of all protocols from the entry to the exit.'),
};

export const ClientRate = Type.Object(
  {
    address: Nullable(Type.String(), {
      description: 'Null for the sum of all other clients of the service.',
    }),
    service_id: ServiceIdField,
    ...rates,
  },
  strict,
);

export const ClientsNow = Type.Object(
  {
    at: Time,
    clients_kept: ClientsKept,
    services: Type.Array(
      Type.Object({ service_id: ServiceIdField, side: Type.Enum(['entry', 'exit']), ...rates }, strict),
      { description: 'The services with traffic, largest first.' },
    ),
    clients: Type.Array(ClientRate, {
      description: 'Largest first. Only the entry of a service knows its clients.',
    }),
  },
  { ...strict, description: 'The rates of the last few seconds.' },
);

export const PastPace = Type.Object(
  {
    mbps: Count('The mean payload of all protocols, over the measured time.'),
    peak_mbps: Count('The peak rate, averaged over a few seconds.'),
    limited_by: Type.Enum(PAST_LIMITS, {
      description: 'The most common bottleneck while the service transferred data in this direction.',
    }),
  },
  strict,
);

const LineValues = Type.Object(
  {
    download_mbps: Unknowable(
      "The path's bandwidth from the exit to the entry, measured while the path was full.",
    ),
    upload_mbps: Unknowable(
      "The path's bandwidth from the entry to the exit, measured while the path was full.",
    ),
    round_trip_ms: Unknowable('With queues.'),
    loss_percent: Unknowable('The value for the worse direction.'),
  },
  strict,
);

export const Measurement = Type.Object(
  {
    service_id: ServiceIdField,
    ...Covered,
    peer_id: Nullable(PeerIdField, {
      description: 'The peer that carried the most traffic. Null if there was no traffic.',
    }),
    download: Nullable(PastPace, {
      description: 'From the exit to the entry. Null if nothing was measured.',
    }),
    upload: Nullable(PastPace),
    connections: Unknowable('New TCP connections.'),
    failures: Unknowable('TCP connections that were refused or failed.'),
    line: Nullable(LineValues, { description: 'The path to that peer during the period.' }),
    usual_line: Nullable(LineValues, {
      description: "The path's median values in the week around the period.",
    }),
    call_loss: Type.Optional(CallLosses),
    other_services: Type.Array(
      Type.Object({ service_id: ServiceIdField, name: Type.String(), ...rates }, strict),
      {
        description: 'The busiest other services on the same link.',
      },
    ),
    clients_kept: ClientsKept,
    clients: Type.Array(ClientRate, {
      description: 'The largest clients of this service, with their mean rates.',
    }),
  },
  { ...strict, description: 'The throughput and bottleneck of a service in a past period.' },
);
