/** The rows of a report. The row of an event follows from the events up to it and carries its hash, so a full export can confirm it. */

import type { AnyEvent, StoredEvent } from '../../events/envelope.ts';
import { actorName, bootstrapName, describeEvent, type NameOf, REFUSED } from '../../events/text/describe.ts';
import { type FieldChange, fieldsText, type narrate } from '../../events/text/narration.ts';
import { shapeOf, siteName } from '../vocabulary/text/free-name.ts';
import { spreadsheetRow } from '../vocabulary/text/spreadsheet.ts';
import { timeOf } from '../vocabulary/time/hlc.ts';
import { utcText } from '../vocabulary/time/moment.ts';
import type { EventBody, Words } from './format.ts';

export const REPORT_COLUMNS = [
  'Time',
  'Actor',
  'Source address',
  'Host',
  'Event',
  'Before',
  'After',
  'Type',
  'Actor id',
  'Hash',
] as const;

export type Row = Readonly<Record<(typeof REPORT_COLUMNS)[number], string>>;

export const cellsOf = (row: Partial<Row>): readonly string[] =>
  REPORT_COLUMNS.map((column) => row[column] ?? '');

/** Without the byte order mark, Excel does not read the file as UTF-8. */
export const REPORT_HEAD = `\ufeff${spreadsheetRow(REPORT_COLUMNS)}`;

export const isRefusal = ({ after }: FieldChange): boolean => after !== null && 'refused' in after;

export function wordsOf(body: EventBody, change: FieldChange, nameOf: NameOf, tell: typeof narrate): Words {
  const event = body as AnyEvent;
  if (isRefusal(change)) return [`${describeEvent(event, nameOf)} (${REFUSED})`, '', ''];
  return [tell(event, change, nameOf), fieldsText(change.before, nameOf), fieldsText(change.after, nameOf)];
}

/** An export that withholds the license has its words without names. A limited member may sign such an event for any entity. */
export const namesFor = ({ type }: Pick<EventBody, 'type'>, nameOf: NameOf): NameOf =>
  type === 'license.installed' ? () => undefined : nameOf;

/** One event as a log or an export has it, without its content. */
export interface Reported {
  readonly body: Pick<EventBody, 'origin' | 'stream' | 'seq' | 'hlc' | 'type' | 'actor'>;
  readonly recordedAtMs: number;
  readonly hash: string;
}

export const reportedAt = ({ body, recordedAtMs }: Reported): number =>
  body.stream === 'local' ? recordedAtMs : timeOf(body.hlc);

export function eventRow(event: Reported, [Event, Before, After]: Words, nameOf: NameOf): Row {
  const { actor, origin, type } = event.body;
  return {
    Time: utcText(reportedAt(event)),
    Actor: actorName(actor, nameOf),
    'Source address': actor.address ?? '',
    Host: nameOf(origin) ?? origin,
    Event,
    Before,
    After,
    Type: type,
    'Actor id': actor.id ?? '',
    Hash: event.hash,
  };
}

export const NAMING_TYPES = ['peer.registered', 'credential.named'];

/** Names in a report are those at the time of the event. A peer or credential that had none yet has the first one it got later. */
export class ReportNames {
  readonly #first = new Map<string, string>();
  readonly #current = new Map<string, string>();
  readonly #defaults = new Map<string, string>();
  /** The limited member of each credential that has one. */
  readonly #sites = new Map<string, string>();
  /** Of the names that peers and the other credentials have had. */
  readonly #shapes = new Set<string>();

  readonly #derived: NameOf;

  /** @param derived in the state after the events so far */
  constructor(derived: NameOf = () => undefined) {
    this.#derived = derived;
  }

  /** First pass over the events. */
  foresee({ type, entity, data }: Pick<StoredEvent, 'type' | 'entity' | 'data'>): void {
    if (!NAMING_TYPES.includes(type) || this.#first.has(entity)) return;
    if ('name' in data && typeof data.name === 'string') this.#first.set(entity, data.name);
  }

  /** Second pass, before the row of the event is made. */
  follow({ type, entity, origin, data }: EventBody, change: FieldChange): void {
    const after: { readonly id?: unknown; readonly name?: unknown; readonly site?: unknown } =
      change.after ?? {};
    const name = entity.startsWith('rte_') ? after.id : after.name;
    if (name != null) this.#current.set(entity, String(name));
    if (type === 'credential.created' && data['shared'] === true)
      this.#defaults.set(entity, bootstrapName(this.nameOf(origin) ?? origin));
    if (typeof after.site === 'string') this.#sites.set(entity, after.site);
    const own =
      /^(peer|cli)_/.test(entity) && !this.#sites.has(entity) && change.after && this.givenName(entity);
    if (own) this.#shapes.add(shapeOf(own));
  }

  readonly givenName: NameOf = (id) =>
    this.#derived(id) ?? this.#current.get(id) ?? this.#first.get(id) ?? this.#defaults.get(id);
  /** Only a site's name that imitates another one says whose it is. */
  readonly nameOf: NameOf = (id) => {
    const [name, site] = [this.givenName(id), this.#sites.get(id)];
    if (name === undefined || site === undefined || !this.#shapes.has(shapeOf(name))) return name;
    return siteName(this.givenName(site) ?? site, name);
  };
  /** As in a report that was written before the later name was given. */
  readonly nameThen: NameOf = (id) => this.#current.get(id) ?? this.#defaults.get(id);
}
