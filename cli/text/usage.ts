/** The usage of a host as a table for people, and as CSV. */
import { spreadsheetRow } from '../../src/vocabulary/text/spreadsheet.ts';
import { spanText } from '../../src/vocabulary/time/moment.ts';
import { lengthText } from '../../src/vocabulary/time/period.ts';
import type { Answer, ItemOf } from '../answers.ts';
import type { Context } from '../context.ts';
import { unmeasuredText, WITHOUT_CLIENTS } from '../members/measured.ts';
import type { Column } from '../output/output.ts';
import type { Zone } from '../parse/usage-period.ts';
import { volumeText } from './figures.ts';
import { entry } from './story.ts';

type Usage = Answer<'GET /v1/usage'>;
type Row = ItemOf<Usage['rows']>;
type Amount = keyof Usage['total'];

export interface HostUsage {
  readonly name: string;
  readonly answer: Usage;
}

const AMOUNTS: readonly (readonly [field: Amount, title: string, dispensable?: number])[] = [
  ['sent_bytes', 'SENT'],
  ['received_bytes', 'RECEIVED'],
  ['line_sent_bytes', 'WIRE SENT'],
  ['line_received_bytes', 'WIRE RECEIVED'],
  ['connections', 'CONNECTIONS', 2],
  ['failures', 'FAILED', 1],
];

const labelOf = ({ name, key }: Row, by: string): string =>
  name ?? key ?? (by === 'uplink' ? '(no uplink)' : '(others)');
const isCounted = (by: string, field: Amount): boolean => by !== 'uplink' || field.startsWith('line_');
const amountOf = (row: Row, field: Amount): number | null => (row.measured_ms === 0 ? null : row[field]);

function columnsOf({ by, rows }: Usage): readonly Column<Row>[] {
  const amounts = AMOUNTS.filter(
    ([field]) => isCounted(by, field) && rows.some((row) => row[field] !== null),
  ).map(
    ([field, title, dispensable = 0]): Column<Row> => ({
      title,
      dispensable,
      align: 'right',
      value(row) {
        const amount = amountOf(row, field);
        return amount === null ? '-' : field.endsWith('_bytes') ? volumeText(amount) : String(amount);
      },
    }),
  );
  const measured: Column<Row> = {
    title: 'MEASURED',
    value: ({ measured_ms }) =>
      measured_ms === undefined ? '' : measured_ms ? lengthText(measured_ms) : 'no',
  };
  const label = {
    title: by.toUpperCase(),
    value: (row: Row) => labelOf(row, by),
    ...(by !== 'client' && { shrinkTo: 10 }),
  };
  // The host's own directions are the reverse of a client's at an exit.
  if (rows.some((row) => row.download_bytes !== undefined))
    return [
      label,
      { title: 'DOWNLOAD', align: 'right', value: (row) => volumeText(row.download_bytes ?? 0) },
      { title: 'UPLOAD', align: 'right', value: (row) => volumeText(row.upload_bytes ?? 0) },
    ];
  return [label, ...amounts, ...(by === 'day' ? [measured] : [])];
}

/** The parts that an answer lacks, as clauses. */
export function gapsOf({ answer }: HostUsage): readonly string[] {
  const { measured_ms, line_measured_ms = measured_ms, clients = 'kept' } = answer;
  if (measured_ms === 0) return ['the host has no measurements for this period'];
  return [
    unmeasuredText(answer),
    line_measured_ms < measured_ms
      ? unmeasuredText({ ...answer, measured_ms: line_measured_ms }, 'bytes on the wire')
      : undefined,
    WITHOUT_CLIENTS[clients],
  ].flatMap((gap) => gap ?? []);
}

export function usageText(host: HostUsage, zone: Zone, { output }: Context): string {
  const { by, rows, total, uplinks = [], since, until, measured_ms } = host.answer;
  const both = (sent: number, received: number): string =>
    `${volumeText(sent + received)} (sent ${volumeText(sent)}, received ${volumeText(received)})`;
  const { line_sent_bytes: sent, line_received_bytes: received } = total;
  const totals: readonly (readonly [string, string])[] = [
    ['Payload', both(total.sent_bytes, total.received_bytes)],
    ...(sent === null || received === null
      ? []
      : [['On the wire', `${both(sent, received)}, with overhead`] as const]),
    ...(by === 'uplink' ? [] : uplinks).map(
      (one) => [`On ${one.name}`, both(one.line_sent_bytes, one.line_received_bytes)] as const,
    ),
  ];
  const heading = `Usage of ${host.name}, ${spanText(since, until, zone.offset)} ${zone.name}`;
  return [
    `${output.style.bold(entry(heading, output.columns, ''))}\n`,
    measured_ms === 0 || rows.length === 0 ? '' : `${output.renderTable(rows, columnsOf(host.answer))}\n`,
    output.renderFields([
      ...(measured_ms === 0 ? [] : totals),
      ...gapsOf(host).map((gap) => [measured_ms === 0 ? 'Unknown' : 'Incomplete', gap] as const),
    ]),
  ].join('');
}

/** It has no row of totals, which a spreadsheet would add to the rest. An unknown amount is an empty cell. */
export function usageCsv(hosts: readonly HostUsage[], by: string): string {
  const head = ['host', 'since', 'until', by, 'id', ...AMOUNTS.map(([field]) => field), 'measured_seconds'];
  const lines = hosts.flatMap(({ name, answer }) =>
    answer.rows.map((row) => [
      name,
      answer.since,
      answer.until,
      labelOf(row, by),
      ['service', 'peer', 'site'].includes(by) ? (row.key ?? '') : '',
      ...AMOUNTS.map(([field]) => String(isCounted(by, field) ? (amountOf(row, field) ?? '') : '')),
      String(Math.round((row.measured_ms ?? answer.measured_ms) / 1_000)),
    ]),
  );
  // Without the byte order mark, Excel does not read the file as UTF-8.
  return `\ufeff${[head, ...lines].map(spreadsheetRow).join('')}`;
}
