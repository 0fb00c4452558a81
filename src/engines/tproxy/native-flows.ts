/** Views of flows from the native relay: a command asks for one, and an event brings it. */
import type { Clock } from '../../vocabulary/clock.ts';
import type { FlowView } from './contract.ts';

/** Milliseconds after which a view that was asked for is given up. */
const PATIENCE = 2_000;

export interface FlowViews {
  ask(serviceId: string | undefined): Promise<readonly FlowView[]>;
  /** The event `flows`. */
  ready(token: number, flows: readonly FlowView[]): void;
}

/** `send` posts the command. */
export function createFlowViews(clock: Clock, send: (token: number, serviceId: string) => void): FlowViews {
  const waiting = new Map<number, (flows: readonly FlowView[]) => void>();
  let last = 0;
  return {
    ask: (serviceId) =>
      new Promise((resolve) => {
        last = (last % 0x7fff_ffff) + 1;
        const token = last;
        const cancel = clock.after(PATIENCE, () => {
          waiting.delete(token);
          resolve([]);
        });
        waiting.set(token, (flows) => {
          cancel();
          resolve(flows);
        });
        send(token, serviceId ?? '');
      }),
    ready(token, flows) {
      waiting.get(token)?.(flows);
      waiting.delete(token);
    },
  };
}
