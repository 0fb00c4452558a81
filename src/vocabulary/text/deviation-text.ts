/** The meaning of each outcome, and the words for a deviation. */
import type { Deviation, Outcome, SampleFlow } from '../deviation.ts';

export type Measure = Pick<Deviation, 'side' | 'outcome' | 'count' | 'sample' | 'suspect'>;

/** These outcomes contradict the intention. The others also occur on a healthy host. */
export const isDrift = ({ outcome }: { readonly outcome: Outcome }): boolean =>
  outcome === 'unencrypted' || outcome === 'dropped' || outcome === 'failed';

/** Connections also fail in an outage, or for a dead server. Only these outcomes show that the host's rules have drifted. */
export const isOfRules = ({ outcome }: { readonly outcome: Outcome }): boolean =>
  outcome === 'unencrypted' || outcome === 'dropped';

export const HEADLINES: Readonly<Record<Outcome, string>> = {
  unencrypted: 'traffic leaves NOT encrypted',
  dropped: 'traffic is dropped',
  failed: 'connections fail',
  lingering: 'older direct connections are NOT encrypted',
  exempt: 'connections that the agent leaves alone are NOT encrypted',
  far_side: 'connections from the far site are NOT encrypted',
  bypassed: 'bypassed traffic is NOT encrypted',
};

/** `12 packets at the entry`. */
export const amountText = ({ outcome, count, side }: Measure): string =>
  `${count} ${outcome === 'failed' ? 'connection' : 'packet'}${count === 1 ? '' : 's'} at the ${side}`;

/** `tcp 10.1.0.2 -> 10.2.0.9 port 443`. */
export const flowText = ({ protocol, source, destination, port }: SampleFlow): string =>
  `${protocol} ${source} -> ${destination}${port === null ? '' : ` port ${port}`}`;

/** The text of a deviation's condition. `isPartial`: more may have happened after the last count. */
export const deviationText = (service: string, one: Measure, isPartial = false): string =>
  `service ${service}: ${HEADLINES[one.outcome]}: ${isPartial ? 'at least ' : ''}${measureText(one)}.`;

/** Amount, sample and suspect in one line. */
export const measureText = (one: Measure): string =>
  amountText(one) +
  (one.sample === null ? '' : `, such as ${flowText(one.sample)}`) +
  (one.suspect === null ? '' : `; ${one.outcome === 'failed' ? '' : 'suspected: '}${one.suspect}`);
