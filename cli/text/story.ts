/** The lines that `status`, `which`, `history` and `drift` share. */

import { reasonSuffix } from '../../events/text/describe.ts';
import { choiceSuffix } from '../../src/vocabulary/net/route-choice.ts';
import { type LateChanges, lateLines } from '../../src/vocabulary/text/late-text.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import { lengthText } from '../../src/vocabulary/time/period.ts';
import type { Answer, ItemOf } from '../answers.ts';
import { fold } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import { remarksText } from './event-line.ts';

type History = Answer<'GET /v1/history'>;
type LifeEvent = ItemOf<History['events']>;
type Path = Omit<ItemOf<History['access']>, 'opened' | 'closed'>;
type Period = ItemOf<History['periods']>;

/** One entry of a list, safe for a terminal and folded under itself. Nothing is folded in a pipe. */
export function entry(text: string, columns: number | undefined, indent = '  '): string {
  const safe = printable(text).replaceAll('\n', ' ');
  return columns === undefined ? `${indent}${safe}` : fold(safe, columns, `${indent}  `).slice(2);
}

/** `network-team on london, from 192.0.2.7`. */
export const authorText = ({ actor, actor_name, origin_name }: LifeEvent): string =>
  `${actor_name} on ${origin_name}${actor.address === null ? '' : `, from ${actor.address}`}`;

export const lifeLine = (event: LifeEvent): string =>
  `${utcText(event.time)}  ${event.text} (by ${authorText(event)})${remarksText(event)}${reasonSuffix(event.reason)}`;

/** The section on changes whose two times lie on different sides of an asked time. */
export const lateSection = (
  late: LateChanges | null,
  title: string,
  columns: number | undefined,
): readonly string[] =>
  late ? [entry(title, columns, ''), ...lateLines(late).map((line) => entry(line, columns))] : [];

/** `2026-03-01 12:00:07 UTC for 36 s`. With `began_by`, the length has two bounds. */
export function periodSpan(
  { from, until, began_by }: Pick<Period, 'from' | 'until'> & { readonly began_by?: string | undefined },
  now: number,
): string {
  const end = until === null ? now : Date.parse(until);
  const length = [began_by ?? [], from].flat().map((start) => lengthText(end - Date.parse(start)));
  return `${utcText(from)} ${until === null ? 'and ongoing,' : 'for'} ${length.join(' to ')}`;
}

/** `london or rome`. */
export const exitsText = ({ target_peer, fallback_peers = [] }: Path): string =>
  [target_peer, ...fallback_peers].join(' or ');

/** `route 1 of web: anywhere -> 10.2.0.0/16, from sydney to london`. */
export const pathText = (path: Path): string =>
  `route ${path.route_id} of ${path.service}: ${path.source_cidr ?? 'anywhere'} -> ${path.dest_cidr ?? 'anywhere'}${choiceSuffix(path)}, from ${path.source_peer} to ${exitsText(path)}`;
