/** Uplinks and paths in `peers get` and `status`. */

import { pathRateText, pathText, roundTripText, stateText } from '../../events/text/uplink-text.ts';
import type { Declared } from '../../src/vocabulary/net/uplinks.ts';
import type { Answer, ItemOf } from '../answers.ts';
import type { Context } from '../context.ts';
import { shellWord } from '../output/shell-word.ts';
import type { Style } from '../output/style.ts';
import { sizeText } from './figures.ts';

type Peer = Pick<Answer<'GET /v1/peers/:id'>, 'name' | 'uplink_addresses' | 'uplink_states' | 'paths'>;
type Path = ItemOf<NonNullable<Peer['paths']>>;
type Health = Pick<Path, 'state' | 'standby' | 'reason'>;

const paint = (cell: string, style: Style): string =>
  cell.startsWith('down') ? style.red(cell) : cell.startsWith('unknown') ? cell : style.green(cell);

const STATE = { title: 'STATE', value: stateText, paint };
const reasonOf = (rows: readonly Health[]) =>
  rows.some(({ reason }) => reason)
    ? [{ title: 'REASON', value: (row: Health) => row.reason ?? '', shrinkTo: 24 }]
    : [];

export function pathTables(
  { uplink_addresses, uplink_states = [], paths = [] }: Peer,
  { output }: Context,
): string {
  const figure = (title: string, dispensable: number, value: (path: Path) => string) =>
    ({ title, dispensable, value, align: 'right' }) as const;
  const tables = [
    uplink_states.length > 0 &&
      output.renderTable(uplink_states, [
        { title: 'UPLINK', value: ({ name }) => name },
        STATE,
        { title: 'ADDRESSES', value: ({ name }) => uplink_addresses[name]?.join(', ') || '-', shrinkTo: 15 },
        ...reasonOf(uplink_states),
      ]),
    paths.length > 0 &&
      output.renderTable(paths, [
        { title: 'PATH', value: pathText },
        STATE,
        figure('ROUND TRIP', 1, ({ rtt_ms }) => roundTripText(rtt_ms)),
        ...(paths.some(({ narrowed_to }) => narrowed_to)
          ? [figure('MTU', 1, ({ narrowed_to }) => String(narrowed_to ?? '-'))]
          : []),
        ...(paths.some(({ tunnel_link }) => tunnel_link)
          ? [{ title: 'TUNNEL', value: ({ tunnel_link }: Path) => (tunnel_link ? 'TCP' : 'UDP') }]
          : []),
        figure('RATE TO', 5, ({ line }) => pathRateText(line?.out)),
        figure('RATE FROM', 4, ({ line }) => pathRateText(line?.in)),
        figure('SENT', 3, ({ sent_bytes }) => sizeText(sent_bytes)),
        figure('RECEIVED', 2, ({ received_bytes }) => sizeText(received_bytes)),
        ...reasonOf(paths),
      ]),
  ];
  return tables.map((table) => (table ? `\n${table}` : '')).join('');
}

/** One line for each peer with paths, those with a path down first: `to paris: wan1 down, wan2 carrying`. */
export const pathLines = (
  peers: readonly {
    readonly name: string;
    readonly paths?: readonly Pick<Path, 'uplink' | 'peer_uplink' | 'standby' | 'state'>[];
  }[],
): readonly string[] =>
  peers
    .flatMap(({ name, paths }) =>
      paths ? { name, paths, isWell: paths.every(({ state }) => state !== 'down') } : [],
    )
    .sort((a, b) => Number(a.isWell) - Number(b.isWell))
    .map(
      ({ name, paths }) =>
        `to ${name}: ${paths.map((path) => `${pathText(path)} ${stateText(path)}`).join(', ')}`,
    );

export const uplinksCommand = (peer: string, { uplinks = [], standby_uplinks = [] }: Declared): string =>
  `arctic peers update ${shellWord(peer)} --uplinks ${uplinks.join(',')}${standby_uplinks.length > 0 ? ` --standby-uplinks ${standby_uplinks.join(',')}` : ''}`;
