/** The state of a site: the contact with it, and its uplinks. */

import type { ItemOf } from '../../cli/answers.ts';
import type { Observation, Observations, Site } from './answers.ts';
import { LOADING } from './service-states.ts';

export type Uplink = ItemOf<NonNullable<Observation['uplinks']>>;

export const uplinkTone = ({ state, standby }: Pick<Uplink, 'state' | 'standby'>): string =>
  ({ carrying: standby ? 'warning' : 'up', ready: 'info', down: 'down', unknown: 'unknown' })[state];

export const uplinkWord = ({ state, standby }: Uplink): string =>
  standby && state === 'carrying' ? 'in use' : state;

const isIll = ({ state, standby }: Uplink): boolean => state === 'down' || (standby && state === 'carrying');

/**
 * Joins the rows about one site. The shown host judges the contact if it can, then another member, then the site itself.
 * A site knows its own uplinks best, and the past times at which its agent was down.
 */
export function joinRows(
  shown: Observation | undefined,
  own: Observation | undefined,
  others: readonly Observation[],
) {
  if (own?.state === 'down') return own;
  const contact = [shown, ...others, own].find((row) => row && row.state !== 'unknown') ?? shown;
  // A site that is down gives no answer, so `own` may be an older one.
  const rows = contact?.state === 'down' ? [shown, ...others] : [own, shown, ...others];
  const all = rows.flatMap((row) => row?.uplinks ?? []);
  const uplinks = contact?.uplinks?.map(
    (one) => all.find(({ name, state }) => name === one.name && state !== 'unknown') ?? one,
  );
  return contact && { ...contact, ...(uplinks && { uplinks }) };
}

export interface SiteState {
  readonly state: string;
  readonly uplinks: readonly Uplink[];
  /** A few words for a card. */
  readonly note: string;
  /** Empty for a site that is well. */
  readonly text: string;
}

export function siteStateOf(site: Site, observations: Observations): SiteState {
  if (site.member === false) return { state: 'removed', uplinks: [], note: 'removed', text: '' };
  const { state = 'unknown', reason = null, uplinks = [] } = observations.get(site.id) ?? {};
  if (state !== 'up')
    return {
      state,
      uplinks,
      note: reason === LOADING.reason ? reason : state,
      text: state === 'down' ? `unreachable (${reason})` : reason === LOADING.reason ? '' : (reason ?? ''),
    };
  const ill = uplinks.filter(isIll);
  const inUse = ill.find((one) => one.state === 'carrying');
  const [first] = ill;
  return {
    state: first ? 'degraded' : 'up',
    uplinks,
    note: inUse ? `on ${inUse.name}` : first ? `${first.name} down` : 'up',
    text: ill
      .map((one) => `${one.standby ? 'standby' : 'uplink'} ${one.name} is ${uplinkWord(one)}`)
      .join('; '),
  };
}
