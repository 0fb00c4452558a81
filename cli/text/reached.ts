/** Words for the way by which the asked agent reaches a peer's API. */
import type { Peer } from '../answers.ts';
import type { Column } from '../output/output.ts';

type Reached = Pick<Peer, 'id' | 'name'> & Partial<Pick<Peer, 'reached_by' | 'reached_through'>>;

const thirdOf = ({ reached_through: [third] = [] }: Reached, peers: readonly Reached[]): string =>
  peers.find(({ id }) => id === third)?.name ?? third ?? 'a member';

export function reachedText(row: Reached, peers: readonly Reached[]): string | undefined {
  if (row.reached_by === 'member') return `through ${thirdOf(row, peers)}`;
  return row.reached_by === 'held' ? 'over a connection that the peer opened' : (row.reached_by ?? undefined);
}

/** No column while every peer is dialed. */
export const reachedColumn = <Row extends Reached>(rows: readonly Row[]): readonly Column<Row>[] =>
  rows.some(({ reached_by }) => reached_by === 'held' || reached_by === 'member')
    ? [
        {
          title: 'REACHED',
          value: (row) =>
            row.reached_by === 'member' ? `via ${thirdOf(row, rows)}` : (row.reached_by ?? '-'),
          shrinkTo: 8,
        },
      ]
    : [];
