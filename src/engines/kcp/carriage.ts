/** Over what a service's flows travel now, and why: what `services get` says. */
import { type Choice, type PathMeasure, WAITING } from './choose.ts';

export type TransportSetting = 'tcp' | 'kcp' | 'auto';

export interface Carriage {
  readonly transport: 'tcp' | 'kcp';
  readonly reason: string;
  /** Of the path as KCP measures it; null where nothing has been measured. */
  readonly roundTripMs: number | null;
  readonly loss: number | null;
}

/** `path` is undefined where no KCP association is kept; `choice` only matters for `auto`. */
export function carriageOf(
  setting: TransportSetting,
  path: PathMeasure | undefined,
  choice: Choice | undefined,
): Carriage {
  const state = path?.state ?? 'trying';
  const up = state === 'up' ? path : undefined;
  const measured = { roundTripMs: up?.roundTripMs ?? null, loss: up?.loss ?? null };
  if (setting === 'tcp') return { transport: 'tcp', reason: 'transport_type is tcp', ...measured };
  if (state !== 'up') return { transport: 'tcp', reason: WAITING[state], ...measured };
  if (setting === 'kcp') return { transport: 'kcp', reason: 'transport_type is kcp', ...measured };
  return {
    transport: choice?.transport ?? 'tcp',
    reason: choice?.reason ?? 'the path is being measured',
    ...measured,
  };
}
