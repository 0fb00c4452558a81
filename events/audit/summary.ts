/** `report.json` of a bundle: everything that `report.html` shows (report-page.ts). */
import { type Static, Type } from 'typebox';
import { Value } from 'typebox/value';
import { parseBounded } from '../json-limits.ts';

const Time = Type.String({ pattern: '^[-+\\d]+-\\d\\d-\\d\\dT[\\d:.]+Z$' });
const Text = Type.String();
const Nullable = <Schema extends Type.TSchema>(schema: Schema) => Type.Union([schema, Type.Null()]);

/** Milliseconds: in all, and with only a part of the traffic concerned. */
const Length = Type.Object({ ms: Type.Integer(), partial_ms: Type.Integer() });

const Entry = Type.Object({
  kind: Text,
  time: Time,
  until: Nullable(Time),
  severity: Text,
  text: Text,
  /** The consequences for the services, one sentence each. */
  effects: Type.Array(Text),
  details: Type.Array(Text),
  author: Nullable(Type.Object({ name: Text, host: Text, address: Nullable(Text) })),
  reason: Nullable(Text),
});

const Summary = Type.Object({
  collector: Text,
  exported_at: Time,
  since: Time,
  until: Time,
  services: Type.Array(
    Type.Object({
      id: Text,
      name: Text,
      entries: Type.Array(Text),
      is_deleted: Type.Boolean(),
      encrypted: Length,
      rejected: Length,
      plaintext: Length,
      unknown: Length,
    }),
  ),
  /** `holder` is null for a member's own history, and `until` without a record. */
  records: Type.Array(
    Type.Object({
      peer_id: Text,
      name: Text,
      left_at: Nullable(Time),
      holder: Nullable(Text),
      until: Nullable(Time),
    }),
  ),
  lacking: Type.Array(Type.Object({ peer_id: Text, name: Text, from: Time, until: Time, reason: Text })),
  /** Both are oldest first, and have only the newest entries unless `is_complete`. */
  timeline: Type.Array(Entry),
  incidents: Type.Array(Entry),
  is_complete: Type.Boolean(),
});
export type ReportSummary = Static<typeof Summary>;

export function readReportSummary(text: string): ReportSummary | undefined {
  const summary = parseBounded(text, 1_000_000);
  return Value.Check(Summary, summary) ? summary : undefined;
}
