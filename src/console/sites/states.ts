/** The colors and words for the states that the agent gives. */
import type { SiteState } from '../../../projections/verdict/site-states.ts';
import type { Uplink } from '../answers.ts';

const TONES: Readonly<Record<SiteState['state'], string>> = {
  down: 'down',
  no_gateway: 'down',
  not_connected: 'degraded',
  degraded: 'degraded',
  no_hub: 'degraded',
  unknown: 'unknown',
  connected: 'up',
  waiting: 'unknown',
};
export const toneOf = ({ state }: SiteState): string => TONES[state];

export const ROLES = { hub: 'hub', standby_hub: 'standby hub', branch: '' } as const;

export const uplinkTone = ({ state, standby }: Pick<Uplink, 'state' | 'standby'>): string =>
  ({ carrying: standby ? 'warning' : 'up', ready: 'info', down: 'down', unknown: 'unknown' })[state];

export const uplinkWord = ({ state, standby }: Uplink): string =>
  standby && state === 'carrying' ? 'in use' : state;
