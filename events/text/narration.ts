/** Events in words for readers who do not know the fields: `arctic history`, `arctic status` and the audit report. */

import { choiceSuffix } from '../../src/vocabulary/net/route-choice.ts';
import { SETS_PEER } from '../../src/vocabulary/peer-settings.ts';
import { siteText } from '../../src/vocabulary/sites.ts';
import type { AnyEvent, Entry, Evidence } from '../envelope.ts';
import { addsRoute } from '../log/outline.ts';
import { describeEvent, isId, type NameOf, printable } from './describe.ts';

/** The fields of a thing that an event changed; null where the thing did not exist. */
export interface FieldChange {
  readonly before: object | null;
  readonly after: object | null;
}

/** Released verifiers compare a report with their own labels, so a new field must keep its default label. */
const LABELS: Readonly<Record<string, string>> = {
  dest_cidr: 'destination',
  transport_type: 'transport',
  bandwidth_limit_mbps: 'bandwidth limit',
  desired_ipv4_cidr: 'IPv4 address',
  desired_ipv6_cidr: 'IPv6 address',
  api_access: 'API access',
};
/** Bookkeeping and key material. Without its signature a license is worthless. */
const UNTOLD = new Set([
  'id',
  'key',
  'client_id',
  'created_at',
  'signature',
  'public_key',
  'stated_keys',
  'departures',
  'last_fence',
  'last_seq',
]);

export const labelOf = (field: string): string =>
  LABELS[field] ??
  field
    .replace(/_(id|cidr)$/, '')
    .replace(/_ids$/, 's')
    .replaceAll('_', ' ');

export function valueText(field: string, value: unknown, nameOf: NameOf): string {
  if (value == null && field === 'forward_rules') return 'skip';
  if (value == null) return field === 'source_cidr' || field === 'dest_cidr' ? 'anywhere' : 'none';
  if (Array.isArray(value)) return value.map((one) => valueText(field, one, nameOf)).join(', ') || 'none';
  if (typeof value === 'object') return `(${fieldsText(value, nameOf)})`;
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  if (field === 'bandwidth_limit_mbps') return value === 0 ? 'unlimited' : `${value} Mbit/s`;
  return (/_(ids?|by)$/.test(field) ? nameOf(String(value)) : undefined) ?? String(value);
}

const toldFields = (row: object | null): ReadonlyMap<string, unknown> =>
  new Map(Object.entries(row ?? {}).filter(([field]) => !UNTOLD.has(field)));

/** `target peer: london, bandwidth limit: 50 Mbit/s`. */
export const fieldsText = (row: object | null, nameOf: NameOf): string =>
  printable(
    [...toldFields(row)]
      .map(([field, value]) => `${labelOf(field)}: ${valueText(field, value, nameOf)}`)
      .join(', '),
  );

/** The sentence of an event with the values it replaced: `service web changed: target peer from london to paris`. */
export function narrate(event: AnyEvent, change: FieldChange, nameOf: NameOf): string {
  const plain = describeEvent(event, nameOf);
  const before = toldFields(change.before);
  const after = toldFields(change.after);
  const was = (field: string): string => valueText(field, before.get(field), nameOf);
  const side = (end: string): string =>
    printable(siteText(before.get(`${end}_site_id`)?.toString(), nameOf) ?? was(`${end}_cidr`));
  if (event.type === 'route.deleted' && before.size > 0)
    return `${plain}: ${side('source')} -> ${side('dest')}`;
  const subject = after.size === 0 ? undefined : subjectOf(event, (id) => nameOf(id) ?? id);
  if (subject === undefined) return plain;
  const changes = [...after].map(
    ([field, value]) => `${labelOf(field)} from ${was(field)} to ${valueText(field, value, nameOf)}`,
  );
  return printable(`${subject} changed: ${changes.join(', ')}`);
}

/**
 * The same for today's reader: a route that lost its number to a concurrent one is told under the number that it has now. A report
 * uses `narrate`, because released reports are verified against those sentences.
 */
export function tellEvent(
  event: Entry,
  nameOf: NameOf,
  change: FieldChange = { before: null, after: null },
): string {
  if (event.type === 'evidence') return tellEvidence(event, nameOf);
  if (event.type === 'route.deleted')
    return narrate(event, change, nameOf) + choiceSuffix(change.before ?? {});
  // Audit reports keep the released sentence.
  if (event.type === 'peer.removed')
    return narrate(event, change, nameOf).replace(
      /its history stands up to event (\d+)(?:, which had been received before)?$/,
      'its events up to number $1 stay valid',
    );
  if (event.type === 'peer.forward_rules_set' && toldFields(change.after).size === 0)
    return printable(
      `forward rules of peer ${nameOf(event.entity) ?? event.entity} set to ${event.data.forward_rules}`,
    );
  if (event.type === 'service.updated') return narrate(event, change, tellingApart(change, nameOf));
  const number = addsRoute(event) ? Number(nameOf(event.entity)) : 0;
  if (!addsRoute(event) || !(number > event.data.number)) return narrate(event, change, nameOf);
  const text = describeEvent({ ...event, data: { ...event.data, number } } as AnyEvent, nameOf);
  return `${text} (renumbered from ${event.data.number}: another host gave that number to an earlier route)`;
}

/** Each list marks a refused event in its own way. */
const REASONS: Readonly<Record<Evidence['reason'], string>> = {
  refused: '',
  joining: ' (no effect: its host wrote it while it joined as a limited member)',
  newer: ' (not read: of a newer Arctic)',
  malformed: ' (not read: it has an invalid address or port)',
};

function tellEvidence({ signedType, entity, reason }: Evidence, nameOf: NameOf): string {
  const subject = isId(entity) ? ` of ${nameOf(entity) ?? entity}` : '';
  return printable(`${signedType}${subject}${REASONS[reason]}`);
}

/** A peer that replaces another one often has its name. */
function tellingApart({ before, after }: FieldChange, nameOf: NameOf): NameOf {
  const peersIn = (row: object | null): readonly string[] =>
    [...toldFields(row)].flatMap(([field, value]) =>
      /_peer_ids?$/.test(field) ? [value].flat().map(String) : [],
    );
  const [old, now] = [peersIn(before), peersIn(after)];
  const hasTwin = (id: string, own: readonly string[], others: readonly string[]): boolean =>
    own.includes(id) && !others.includes(id) && others.some((other) => nameOf(other) === nameOf(id));
  return (id) => {
    const name = nameOf(id);
    return (
      name && (hasTwin(id, old, now) ? `the old ${name}` : hasTwin(id, now, old) ? `the new ${name}` : name)
    );
  };
}

function subjectOf({ type, entity, data }: AnyEvent, name: (id: string) => string): string | undefined {
  if (type === 'service.updated' || type === 'service.settings_set') return `service ${name(entity)}`;
  if (type === 'site.updated' || type === 'site.settings_set') return `site ${name(entity)}`;
  if (SETS_PEER.includes(type) && !['peer.uplinks_set', 'peer.client_networks_set'].includes(type))
    return `peer ${name(entity)}`;
  return type === 'route.updated' ? `route ${name(entity)} of ${name(data.service_id)}` : undefined;
}
