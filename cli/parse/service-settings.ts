import {
  mapPeers,
  peersIn,
  SERVICE_FIELDS,
  SETTINGS,
  type Setting,
  settingOf,
} from '../../src/vocabulary/service-settings.ts';
import { isDefault } from '../../src/vocabulary/setting.ts';
import type { BriefService } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { peerId } from '../client/resolve.ts';
import { show, yesNo } from '../fields.ts';
import type { Input } from './input.ts';
import { flagValue } from './setting-flags.ts';

/** The body of a create or an update: the settings given as flags, with peers by id. */
export async function givenSettings(input: Input, client: Client): Promise<Record<string, unknown>> {
  const body: Record<string, unknown> = {};
  for (const setting of SETTINGS) {
    const value = flagValue(setting, input);
    if (value === undefined) continue;
    const ids = new Map<string, string>();
    for (const peer of peersIn(setting, value)) ids.set(peer, await peerId(peer, client));
    body[setting.field] = mapPeers(setting, value, (peer) => ids.get(peer) ?? peer);
  }
  return body;
}

/** The FLAGS column of `services list`. */
export const flagLetters = (service: BriefService): string =>
  SERVICE_FIELDS.map(settingOf)
    .map((setting) => (isDefault(setting, service[setting.field]) ? '' : (setting.letter ?? '')))
    .join('')
    .replace('C', service.traffic_class === 'high' ? 'C+' : 'C-') || '-';

/** The lines of `services get`. `names`: of peers, by id. */
export const settingLines = (
  service: BriefService,
  names: ReadonlyMap<string, string>,
): readonly (readonly [string, string])[] =>
  SETTINGS.filter(
    ({ field, kind }) => service[field] !== undefined && (kind !== 'cidr' || service.requires_interface),
  ).map((setting) => [setting.title, valueText(setting, service, names)]);

function valueText(setting: Setting, service: BriefService, names: ReadonlyMap<string, string>): string {
  const { field, kind } = setting;
  if (kind === 'boolean') return yesNo(service, field);
  if (field === 'bandwidth_limit_mbps')
    return service[field] > 0 ? `${service[field]} Mbit/s (${field})` : 'unlimited';
  const peers = peersIn(setting, service[field]).map((id) =>
    names.has(id) ? `${names.get(id)} (${id})` : id,
  );
  return peers.join(', ') || show(service, field);
}
