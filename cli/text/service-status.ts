import { isDrift } from '../../events/text/deviation-text.ts';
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

/** The agent's answer in one word. `direct` and `refused`: no exit is reachable. `tcp-only`: no tunnel is. Drift of the traffic gives its outcome. */
export function statusWord(service: BriefService): string {
  const status = overallStatus(readStatus(service.status));
  if (status === 'failed') return status;
  if (service.unreachable) return service.on_failure === 'reject' ? 'refused' : 'direct';
  const drift = service.deviations?.find(isDrift);
  if (drift) return drift.outcome === 'failed' ? 'failing' : drift.outcome;
  if (service.tunnel?.unreachable) return 'tcp-only';
  return service.carried_by?.skipped || service.tunnel?.skipped ? 'fallback' : status;
}

export const paintStatus = (state: string, style: Style): string => {
  if (state === 'applied') return style.green(state);
  return ['failed', 'refused', 'unencrypted', 'dropped'].includes(state)
    ? style.red(state)
    : style.yellow(state);
};
