import type { AnyEvent } from '../../events/envelope.ts';
import { dampedSentences, describeEvent, printable } from '../../events/text/describe.ts';
import type { Hlc } from '../../src/vocabulary/brand.ts';
import { isVoid } from '../../src/vocabulary/reasons/conflict.ts';
import { timeOf } from '../../src/vocabulary/time/hlc.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Answer, ItemOf, ListedEvent } from '../answers.ts';
import { show } from '../fields.ts';
import type { Style } from '../output/style.ts';

type FullEvent = Answer<'GET /v1/events/:id'>;
type Outcome = ItemOf<FullEvent['outcome']>;
type Names = ReadonlyMap<string, string>;

const eventTime = (row: Pick<ListedEvent, 'time' | 'hlc'>): string =>
  utcText(row.time ?? timeOf(row.hlc as Hlc));

/** `network-team from 10.0.0.9`; without a name `client cli_... from 10.0.0.9`, `recovery from 10.0.0.9` or `system`. */
export function actorText({ kind, id, address }: ListedEvent['actor'], name?: string): string {
  const who = id === null ? kind : name === undefined || name === id ? `${kind} ${id}` : name;
  return printable(address === null ? who : `${who} from ${address}`);
}

const valueText = (value: unknown): string =>
  typeof value === 'string' ? value : (JSON.stringify(value) ?? '-');

/** What happened. The agent knows the names and numbers of that time better than who asks it; one of before says nothing. */
function sentence(row: ListedEvent, names: Names): string {
  const event = row as unknown as AnyEvent;
  const nameOf = (id: string) => names.get(id);
  if (event.type === 'flapping.summarised')
    return ['while flapping:', ...dampedSentences(event.data, nameOf)].join('\n        ');
  return row.text ?? describeEvent(event, nameOf);
}

/** One event for a person: position, time, origin and actor, what happened, and which event stands in its place where it lost or was overridden. */
export function eventLine(row: ListedEvent, names: Names, style: Style): string {
  const origin = names.get(show(row, 'origin')) ?? show(row, 'origin');
  const actor = row.actor_name ?? row.actor.kind;
  return [
    show(row, 'position').padStart(6),
    style.dim(eventTime(row)),
    printable(`${origin}/${actor}`),
    `${sentence(row, names)}${style.yellow(lostText(row))}${style.dim(overrideText(row))}${style.yellow(delayText(row))}`,
  ].join('  ');
}

type Remarks = Partial<Pick<ListedEvent, 'lost' | 'overridden' | 'overrides' | 'effective_at'>>;

const delayText = ({ effective_at }: Remarks): string =>
  effective_at === undefined ? '' : ` (took effect here ${utcText(effective_at)})`;

/** The conflicts and the delay of an event, each in brackets with a space before it. */
export const remarksText = (row: Remarks): string => `${lostText(row)}${overrideText(row)}${delayText(row)}`;

/** ` (priority lost to event 12 of london: written later)`; nothing for a write that lost nothing. */
function lostText(row: Remarks): string {
  const lost = row.lost ?? [];
  const refusal = lost.find(isVoid);
  if (refusal !== undefined) return ` (${refusal.reason})`;
  const fields = new Map<string, string[]>();
  for (const one of lost) {
    const winner = one.winning_event;
    const which = winner ? `event ${show(winner, 'position')}, ${winner.text}` : show(one, 'winner');
    const why = `${which}: ${show(one, 'reason')}`;
    fields.set(why, [...(fields.get(why) ?? []), show(one, 'field')]);
  }
  const parts = [...fields].map(([why, names]) => `${names.join(', ')} lost to ${why}`);
  return parts.length === 0 ? '' : ` (${parts.join('; ')})`;
}

/** ` (priority changed again by event 15, route 1 of web updated: priority=9)`, or ` (overrides priority of event 12, ...)` beside that one. */
function overrideText(row: Remarks): string {
  const grouped = <One extends { readonly field: string }>(
    list: readonly One[] | undefined,
    eventOf: (one: One) => Outcome['winning_event'],
  ): Map<string, string[]> => {
    const groups = new Map<string, string[]>();
    for (const one of list ?? []) {
      const other = eventOf(one);
      if (!other) continue;
      const which = `event ${show(other, 'position')}, ${other.text}`;
      groups.set(which, [...(groups.get(which) ?? []), show(one, 'field')]);
    }
    return groups;
  };
  const parts = [
    ...[...grouped(row.overridden, (one) => one.winning_event)].map(
      ([which, fields]) => `${fields.join(', ')} changed again by ${which}`,
    ),
    ...[...grouped(row.overrides, (one) => one.event)].map(
      ([which, fields]) => `overrides ${fields.join(', ')} of ${which}`,
    ),
  ];
  return parts.length === 0 ? '' : ` (${parts.join('; ')})`;
}

/** What became of a field the event wrote: `in force`, or which event won, why, and what it says. */
function outcomeText(one: Outcome): string {
  if (isVoid(one)) return one.reason;
  if (one.stands) return `${show(one, 'field')} in force`;
  const lost = `${show(one, 'field')} lost to ${show(one, 'winner')} (${show(one, 'reason')})`;
  const winner = one.winning_event;
  if (!winner) return lost;
  const time = utcText(winner.time);
  return `${lost}: position ${show(winner, 'position')}, ${time}, ${actorText(winner.actor, winner.actor_name)}: ${show(winner, 'text')}`;
}

export function eventFields(row: FullEvent): readonly (readonly [string, string])[] {
  const fields: (readonly [string, string])[] = [
    ['ID', show(row, 'id')],
    ['Position', show(row, 'position')],
    ['Time', `${eventTime(row)} (${show(row, 'hlc')})`],
    ...(row.effective_at === undefined ? [] : [['Took Effect', utcText(row.effective_at)] as const]),
    ['Type', `${show(row, 'type')} (version ${show(row, 'version')})`],
    ['Entity', show(row, 'entity')],
    ['Origin', `${show(row, 'origin')} ${show(row, 'stream')} ${show(row, 'seq')}`],
    ['Actor', actorText(row.actor)],
    ['Actor Name', show(row, 'actor_name')],
    ['Correlation', show(row, 'correlation_id')],
    ['Data', valueText(row.data)],
    ['Previous Hash', show(row, 'prev_hash')],
    ['Hash', show(row, 'hash')],
    ['Signature', show(row, 'signature')],
  ];
  const outcome = row.outcome;
  const summary: (readonly [string, string])[] = typeof row.text === 'string' ? [['What', row.text]] : [];
  return [...summary, ...fields, ...outcome.map((one) => ['Outcome', outcomeText(one)] as const)];
}
