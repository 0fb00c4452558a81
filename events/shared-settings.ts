/**
 * The settings that have no event type of their own. A service, route, peer or site has one type for them, `KIND.settings_set`.
 * Each such event sets one setting, so an agent that does not know the setting or its value can ignore just that event.
 */
import { Check } from 'typebox/schema';
import { ArcticError } from '../src/vocabulary/errors.ts';
import { isCidr } from '../src/vocabulary/net/cidr.ts';
import { PEER_SETTINGS } from '../src/vocabulary/peer-settings.ts';
import { ROUTE_SETTINGS } from '../src/vocabulary/route-settings.ts';
import { SETTINGS } from '../src/vocabulary/service-settings.ts';
import type { Row } from '../src/vocabulary/setting.ts';
import { SITE_SETTINGS } from '../src/vocabulary/site-settings.ts';
import { schemaOf } from './catalogue/service.ts';

interface Written {
  readonly type: string;
  readonly data: object;
}

const ROWS: readonly Row[] = [...SETTINGS, ...ROUTE_SETTINGS, ...PEER_SETTINGS, ...SITE_SETTINGS].filter(
  ({ since }) => since !== undefined,
);

/** All that decides which of these events this version reads. */
export const SHARED_SCHEMAS = ROWS.map((row) => [row.added?.event, row.field, schemaOf(row)]);

export const setsShared = ({ type }: Pick<Written, 'type'>): boolean => type.endsWith('.settings_set');

/** The event of routes also names them and their service. */
const fieldsOf = ({ type, data }: Written): readonly string[] =>
  Object.keys(data).filter(
    (key) => type !== 'route.settings_set' || (key !== 'service_id' && key !== 'routes'),
  );

/** The row of the setting that an event sets. Undefined for other types, and if this version cannot read the setting or its value. */
export function sharedRowOf(event: Written): Row | undefined {
  if (!setsShared(event)) return undefined;
  const [name, ...others] = fieldsOf(event);
  const row = ROWS.find(({ added, field }) => added?.event === event.type && field === name);
  if (row === undefined || others.length > 0) return undefined;
  const value = Reflect.get(event.data, row.field);
  if (value === null && event.type === 'route.settings_set') return row;
  const networks = row.kind === 'cidr' || row.kind === 'networks' ? [value ?? []].flat() : [];
  return Check(schemaOf(row), value) && networks.every(isCidr) ? row : undefined;
}

/** Splits a new event with several shared settings into one event for each. Refuses a setting that readers would ignore. */
export function oneSettingEach<Event extends Written>(event: Event): readonly Event[] {
  if (!setsShared(event)) return [event];
  const fields = fieldsOf(event);
  return fields.map((field) => {
    const kept = Object.entries(event.data).filter(([key]) => key === field || !fields.includes(key));
    const one = { ...event, data: Object.fromEntries(kept) };
    if (sharedRowOf(one) !== undefined) return one;
    throw new ArcticError('INVALID_REQUEST', `${field} is invalid. Nothing was changed.`, [
      { pointer: `/${field}`, message: 'is invalid' },
    ]);
  });
}
