import { verdictText } from '../../projections/verdict/words.ts';
import type { Verdict } from '../../src/vocabulary/verdict.ts';
import type { BriefService } from '../answers.ts';
import type { Style } from '../output/style.ts';

export interface ReconcilerStatus {
  readonly reconciler: string;
  /** `applied`, `pending` or `failed`. */
  readonly state: string;
  readonly reason: string;
}

/** In the order in which a packet meets them. */
const ORDER = ['network', 'firewall', 'tproxy', 'iptun'];

/** `status` of a service, one entry a reconciler. */
export function readStatus(value: BriefService['status']): readonly ReconcilerStatus[] {
  const rank = (name: string) => (ORDER.includes(name) ? ORDER.indexOf(name) : ORDER.length);
  return Object.entries(value)
    .map(([reconciler, { state, reason }]) => ({ reconciler, state, reason: reason ?? '' }))
    .sort((a, b) => rank(a.reconciler) - rank(b.reconciler));
}

/** The worst of them: one that failed outweighs one that waits. */
export function overallStatus(status: readonly ReconcilerStatus[]): string {
  const states = status.map((one) => one.state);
  return ['failed', 'pending', 'applied'].find((state) => states.includes(state)) ?? states[0] ?? '-';
}

/** The verdict on a running service, with the transport that its entry reports. */
export function verdictLine(
  verdict: Verdict,
  { carried_by, transport_type }: Pick<BriefService, 'carried_by' | 'transport_type'>,
  protocol = 'tcp',
): string {
  const delay = carried_by?.round_trip_ms == null ? '' : `, round trip ${carried_by.round_trip_ms} ms`;
  return verdictText(
    verdict,
    `encrypted ${protocol === 'tcp' ? `over ${carried_by?.transport ?? transport_type}` : 'in the tunnel'}${delay}`,
  );
}

export const paintStatus = (state: string, style: Style): string => {
  if (state === 'applied') return style.green(state);
  return ['failed', 'rejected', 'unencrypted', 'dropped'].includes(state)
    ? style.red(state)
    : style.yellow(state);
};
