/** `report.json` of a bundle: everything that `report.html` shows (report-page.ts). */
import { type Static, Type } from 'typebox';
import { Value } from 'typebox/value';
import { parseBounded } from '../vocabulary/json-limits.ts';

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

/** An end is null if it is not inside the report's period. */
const Part = { from: Nullable(Time), until: Nullable(Time) };
const End = Type.Object({ id: Text, name: Text });
/** `from` may lie before the report's period. `until` is null if it was still in force at the end of that period. */
const Grant = {
  from: Time,
  until: Nullable(Time),
  author: Text,
  /** The branch that made the change. The author has then invited that branch. */
  invited: Nullable(Text),
  reason: Nullable(Text),
  /** Who ended it within the period. A bundle of format 3 lacks this. */
  withdrawn: Type.Optional(Nullable(Type.Object({ author: Text, reason: Nullable(Text) }))),
};

const OpeningFields = Type.Object({
  sites: Type.Array(
    Type.Object({
      id: Text,
      name: Text,
      ...Part,
      gateways: Type.Array(Text),
      networks: Type.Array(Type.Object({ cidr: Text, ...Part })),
      outages: Type.Integer(),
      available_ms: Type.Integer(),
      down_ms: Type.Integer(),
      possibly_down_ms: Type.Integer(),
      unknown_ms: Type.Integer(),
    }),
  ),
  /** The figures hold for each site of `to`. `ms` is the time with counted packets (`counted_ms`) or without a counter. */
  readable: Type.Array(
    Type.Object({
      from: End,
      to: Type.Array(End),
      /** A bundle of format 3 lacks these three. */
      packets: Type.Optional(Type.Integer()),
      is_at_least: Type.Optional(Type.Boolean()),
      unwatched_ms: Type.Optional(Type.Integer()),
      ms: Type.Integer(),
      counted_ms: Type.Integer(),
      causes: Type.Array(Text),
    }),
  ),
  /** At the end of the period (projections/history/reach.ts). A bundle of format 3 has none. */
  matrix: Type.Optional(
    Type.Object({
      groups: Type.Array(Type.Array(Text)),
      has_internet: Type.Boolean(),
      cells: Type.Array(Type.Array(Nullable(Type.Enum(['all', 'part', 'none'])))),
    }),
  ),
  rules: Type.Array(Type.Object({ key: Text, number: Nullable(Type.Integer()), text: Text, ...Grant })),
  /** The routes that one request gave a service, and that ended together. `flows` names the first few of `count`. */
  routes: Type.Array(
    Type.Object({
      service_id: Text,
      entry: Text,
      exit: Text,
      /** Its traffic to other branches could take a direct path instead of the exit. */
      may_be_direct: Type.Optional(Type.Literal(true)),
      flows: Type.Array(Text),
      count: Type.Integer(),
      ...Grant,
    }),
  ),
  /** The number of older rows of `routes` that are left out. */
  more_routes: Type.Integer(),
});
export type Opening = Static<typeof OpeningFields>;

const Summary = Type.Object({
  collector: Text,
  exported_at: Time,
  since: Time,
  until: Time,
  /** A bundle of format 2 has none. */
  opening: Type.Optional(OpeningFields),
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
      /** A bundle of format 2 lacks these three. `counted` and `possible` are plaintext, and overlap the other five. */
      failed: Type.Optional(Length),
      counted: Type.Optional(Length),
      possible: Type.Optional(Length),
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
