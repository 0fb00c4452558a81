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
    'Whether the answer can name clients. `not_allowed`: the token lacks the scope `history.read`.',
});

const amounts = {
  sent_bytes: Count(
    'Payload that this host sent to its peers. 0 for an uplink, which counts only on the line.',
  ),
  received_bytes: Count('Payload that this host received from its peers.'),
  line_sent_bytes: Unknowable(
    "IP packets to the peers, with all of Arctic's overhead. Null for a service or client, which share the line.",
  ),
  line_received_bytes: Unknowable('IP packets from the peers.'),
  connections: Unknowable('New TCP connections. Null for a client.'),
  failures: Unknowable('TCP connections that were refused or failed. Null for a client.'),
};

export const USAGE_GROUPS = ['service', 'peer', 'client', 'day', 'uplink'] as const;

export const UsageRow = Type.Object(
  {
    key: Nullable(Type.String(), {
      description:
        "The service's or peer's id, the client's address, the date or the uplink. Null for the sum of all others.",
    }),
    name: Nullable(Type.String(), { description: 'Of the service or peer, also after its deletion.' }),
    ...amounts,
    download_bytes: Type.Optional(Count('Of a client: the payload from its servers.')),
    upload_bytes: Type.Optional(Count('Of a client: the payload to its servers.')),
    measured_ms: Type.Optional(Count('Of a day: its part with measurements. At 0 its amounts are unknown.')),
  },
  strict,
);

export const Usage = Type.Object(
  {
    peer_id: Type.With(PeerIdField, { description: 'The host that measured.' }),
    by: Type.Enum(USAGE_GROUPS),
    ...Covered,
    line_measured_ms: Type.Optional(
      Count('The part of `measured_ms` in which the bytes on the line were counted.'),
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
            'The bytes on each uplink of this host. Absent without any, and for one service or peer.',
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
    peak_mbps: Count('The highest rate of a few seconds.'),
    limited_by: Type.Enum(PAST_LIMITS, {
      description: 'The limit for most of the time in which the service moved data in this direction.',
    }),
  },
  strict,
);

const LineValues = Type.Object(
  {
    download_mbps: Unknowable("The line's rate from the exit to the entry, where it was full."),
    upload_mbps: Unknowable("The line's rate from the entry to the exit, where it was full."),
    round_trip_ms: Unknowable('With queues.'),
    loss_percent: Unknowable('Of the worse direction.'),
  },
  strict,
);

export const Measurement = Type.Object(
  {
    service_id: ServiceIdField,
    ...Covered,
    peer_id: Nullable(PeerIdField, { description: 'The other end that carried most. Null without traffic.' }),
    download: Nullable(PastPace, {
      description: 'From the exit to the entry. Null if nothing was measured.',
    }),
    upload: Nullable(PastPace),
    connections: Unknowable('New TCP connections.'),
    failures: Unknowable('TCP connections that were refused or failed.'),
    line: Nullable(LineValues, { description: 'The line to that peer in the period.' }),
    usual_line: Nullable(LineValues, { description: 'Its medians in the week around the period.' }),
    call_loss: Type.Optional(CallLosses),
    other_services: Type.Array(
      Type.Object({ service_id: ServiceIdField, name: Type.String(), ...rates }, strict),
      {
        description: 'The largest other services on the same line.',
      },
    ),
    clients_kept: ClientsKept,
    clients: Type.Array(ClientRate, {
      description: 'The largest clients of this service, with their mean rates.',
    }),
  },
  { ...strict, description: 'The speed of a service in a past period, and its limit.' },
);
