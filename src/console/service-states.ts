/** The order and the sum of the states of services, for the map and its table. */
import { statusText } from '../../projections/verdict/words.ts';
import type { Observations, Service } from './answers.ts';

const WORST_FIRST = ['down', 'degraded', 'unknown', 'up'];
export const rankOf = (state: string): number => WORST_FIRST.indexOf(state);

export const stateOf = ({ id }: Service, observations: Observations): string =>
  observations.get(id)?.state ?? 'unknown';

/** The row of a service or site whose host has yet to reply. */
export const LOADING = { state: 'unknown', reason: 'loading…', bits_per_second: null } as const;

/** What happens to a service's traffic, in the glossary's words. */
export function wordOf({ id }: Pick<Service, 'id'>, observations: Observations): string {
  const { state = 'unknown', verdict, traffic, reason } = observations.get(id) ?? {};
  if (reason === LOADING.reason) return reason;
  if (state === 'up') return 'carried';
  const withoutVerdict = state === 'down' ? (traffic ?? 'not carried') : state;
  const status = verdict === undefined || verdict.status === 'applied' ? withoutVerdict : verdict.status;
  return statusText(status);
}

/** A fault beyond a hub does not break the line to that hub. */
function lineStateOf(service: Service, observations: Observations): string {
  const state = stateOf(service, observations);
  return state === 'down' && observations.get(service.id)?.verdict?.faults[0]?.hub ? 'degraded' : state;
}

/** The worst state on a line, the number of services in it and the word for them, and the traffic of all. */
export function summaryOf(services: readonly Service[], observations: Observations) {
  const states = services.map((one) => lineStateOf(one, observations));
  const state = states.reduce((a, b) => (rankOf(b) < rankOf(a) ? b : a), 'up');
  const worst = services.filter((_, index) => states[index] === state);
  const [word = 'carried', ...others] = new Set(worst.map((one) => wordOf(one, observations)));
  return {
    state,
    word: state === 'degraded' ? state : others.length === 0 ? word : 'not carried',
    inState: worst.length,
    rate: services.reduce((sum, { id }) => sum + (observations.get(id)?.bits_per_second ?? 0), 0),
  };
}

/** `focus` is a service, a site, or two sites with a comma between them. */
export const isFocused = ({ id, source_peer_id, target_peer_id }: Service, focus: string): boolean =>
  focus.split(',').every((one) => [id, source_peer_id, target_peer_id].includes(one));
