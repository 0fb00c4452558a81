import { Type } from 'typebox';
import { PeerIdField } from './fields.ts';

const strict = { additionalProperties: false } as const;
const amount = (description: string) => Type.Number({ minimum: 0, description });
const optionalAmount = (description: string) =>
  Type.Union([Type.Number({ minimum: 0 }), Type.Null()], { description });

const Transfer = Type.Union([
  Type.Object(
    {
      mbps: amount('Measured at the receiver, excluding the first third of the transfer.'),
      delay_ms: optionalAmount('Median RTT of a second connection of the same kind during the transfer.'),
      bytes: amount('That arrived.'),
      seconds: amount('From the first byte to the last.'),
      transport: Type.Union(
        [Type.Literal('cubic'), Type.Literal('reno'), Type.Literal('tcp'), Type.Literal('kcp')],
        {
          description: "For ordinary TCP, the sender's congestion control. For Arctic, the transport in use.",
        },
      ),
      limited_by: Type.Union([
        Type.Literal('line'),
        Type.Literal('bandwidth_limit'),
        Type.Literal('cpu'),
        Type.Literal('bytes'),
      ]),
    },
    strict,
  ),
  Type.Object({ error: Type.String({ maxLength: 2_000 }) }, strict),
]);
const Comparison = Type.Object({ ordinary: Transfer, arctic: Transfer }, strict);

/** A download runs from the exit to the entry. */
export const ServiceLineTested = Type.Object(
  {
    exit_peer_id: PeerIdField,
    round_trip_ms: optionalAmount('Median RTT of the idle link.'),
    loss: Type.Union(
      [
        Type.Object(
          {
            download_percent: amount('From the exit to the entry.'),
            upload_percent: amount('From the entry to the exit.'),
            packets: amount('Total sent in both directions.'),
          },
          strict,
        ),
        Type.Null(),
      ],
      { description: 'Loss of small packets on the idle link.' },
    ),
    download: Comparison,
    upload: Comparison,
  },
  strict,
);
