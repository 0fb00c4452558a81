/** The order and the sum of the states of services, for the map and its table. */
import { statusText } from '../../projections/verdict/words.ts';
import type { Service, ServiceState } from './answers.ts';

const WORST_FIRST = ['down', 'degraded', 'unknown', 'up'];
export const rankOf = (state: string): number => WORST_FIRST.indexOf(state);

/** What happens to a service's traffic, in the glossary's words. */
export function wordOf({ state, verdict: { status }, traffic }: ServiceState): string {
  if (state === 'up') return 'carried';
  return statusText(
    status !== 'applied' && status !== 'unknown' ? status : state === 'down' ? traffic : state,
  );
}

/** A fault beyond a hub does not break the line to that hub. */
const lineStateOf = ({ state, verdict }: ServiceState): string =>
  state === 'down' && verdict.faults[0]?.hub ? 'degraded' : state;

/** The worst state on a line, the number of services in it and the word for them, and the traffic of all. */
export function summaryOf(services: readonly ServiceState[]) {
  const state = services.map(lineStateOf).reduce((a, b) => (rankOf(b) < rankOf(a) ? b : a), 'up');
  const worst = services.filter((one) => lineStateOf(one) === state);
  const [word = 'carried', ...others] = new Set(worst.map(wordOf));
  return {
    state,
    word: state === 'degraded' ? state : others.length === 0 ? word : 'not carried',
    inState: worst.length,
    rate: services.reduce((sum, one) => sum + (one.bits_per_second ?? 0), 0),
  };
}

/** `focus` is a service, a host, or two hosts with a comma between them. */
export const isFocused = ({ id, source_peer_id, target_peer_id }: Service, focus: string): boolean =>
  focus.split(',').every((one) => [id, source_peer_id, target_peer_id].includes(one));
