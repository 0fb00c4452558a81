import type { Service } from './answers.ts';
import type { Style } from './style.ts';

export interface ReconcilerStatus {
  readonly reconciler: string;
  /** `applied`, `pending` or `failed`. */
  readonly state: string;
  readonly reason: string;
}

/** In the order in which a packet meets them. */
const ORDER = ['network', 'firewall', 'tproxy', 'iptun'];

/** `status` of a service, one entry a reconciler. */
export function readStatus(value: Service['status']): readonly ReconcilerStatus[] {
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

/**
 * In one word for a list. `direct` and `refused`: all is in place here, but the target is out of reach, and that is what becomes
 * of new connections.
 */
export function statusWord(service: Service): string {
  const status = overallStatus(readStatus(service.status));
  if (status === 'failed' || !service.unreachable) return status;
  return service.on_failure === 'reject' ? 'refused' : 'direct';
}

export const paintStatus = (state: string, style: Style): string => {
  if (state === 'applied') return style.green(state);
  return state === 'pending' || state === 'direct' ? style.yellow(state) : style.red(state);
};
