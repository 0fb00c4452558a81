/** The order and the sum of the states of services, for the map and its table. */
import type { Observations, Service } from './answers.ts';

const WORST_FIRST = ['down', 'degraded', 'unknown', 'up'];
export const rankOf = (state: string): number => WORST_FIRST.indexOf(state);

export const stateOf = ({ id }: Service, observations: Observations): string =>
  observations.get(id)?.state ?? 'unknown';

/** A fault beyond a hub does not break the line to that hub. */
function lineStateOf(service: Service, observations: Observations): string {
  const state = stateOf(service, observations);
  return state === 'down' && observations.get(service.id)?.verdict?.faults[0]?.hub ? 'degraded' : state;
}

/** The worst state on a line, the number of services in it, and the traffic of all. */
export function summaryOf(services: readonly Service[], observations: Observations) {
  const states = services.map((one) => lineStateOf(one, observations));
  const state = states.reduce((a, b) => (rankOf(b) < rankOf(a) ? b : a), 'up');
  return {
    state,
    inState: states.filter((one) => one === state).length,
    rate: services.reduce((sum, { id }) => sum + (observations.get(id)?.bits_per_second ?? 0), 0),
  };
}

/** `focus` is a service, a site, or two sites with a comma between them. */
export const isFocused = ({ id, source_peer_id, target_peer_id }: Service, focus: string): boolean =>
  focus.split(',').every((one) => [id, source_peer_id, target_peer_id].includes(one));
