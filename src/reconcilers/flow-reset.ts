import type { ServiceId } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import { portRanges } from '../../events/net/route-choice.ts';
import { MARK } from '../../projections/desired/contract.ts';
import { readable } from '../../projections/folds/readable.ts';
import type { FlowFilter, Kernel } from '../kernel/contract.ts';

export interface FlowResetDeps {
  readonly kernel: Pick<Kernel, 'flows'>;
  readonly clock: Pick<Clock, 'after'>;
  /** The mark of a service that this host is the source of, as the engine has it at the time of the event. */
  readonly markOf: (service: ServiceId) => number | undefined;
  /** Resolves once the firewall has applied the log up to its present end. */
  readonly firewallApplied: () => Promise<void>;
  readonly logger: {
    info(fields: object, text: string): void;
    warn(fields: object, text: string): void;
  };
}

export interface FlowReset {
  /** To be told of events in the tick they are appended. */
  follow(events: readonly AnyEvent[]): void;
  stop(): void;
}

/** The accepted sockets of a service, whichever way their clients came in: own kind, and the service's number. */
const SOCKET_MASK = (MARK.ownMask | MARK.numberMask) >>> 0;
/** A firewall that takes longer gets a warning. */
const LATE_MS = 5_000;

/** The connections that an event asks to end, if any. */
function flowsOf(event: AnyEvent): Omit<FlowFilter, 'mark' | 'mask'> | undefined {
  const pair = (one: { readonly source_cidr: string | null; readonly dest_cidr: string | null }) => ({
    source: one.source_cidr,
    destination: one.dest_cidr,
  });
  if (event.type === 'service.flows_reset') return { between: event.data.between.map(pair) };
  if (event.type !== 'service.chosen_flows_reset' || readable(event) !== event) return undefined;
  const { protocol, ports, except_cidrs: except } = event.data;
  if (protocol !== null && protocol !== 'tcp') return undefined;
  return { between: [pair(event.data)], except, ...(ports !== null && { ports: portRanges(ports) }) };
}

/**
 * Ends connections that somebody asked to be ended, on the host that took them: the engine sees its sockets go and tells the
 * other end. Not before the firewall has followed the same change, however long that takes: the client would come back the old
 * way, and nobody would end that connection.
 */
export function createFlowReset(deps: FlowResetDeps): FlowReset {
  const { kernel, clock, logger } = deps;
  const waiting = new Set<() => void>();

  async function reset(service: ServiceId, filter: FlowFilter): Promise<void> {
    try {
      const count = await kernel.flows.reset(filter);
      logger.info({ service_id: service, connections: count }, 'connections reset');
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      logger.warn({ service_id: service, reason }, 'could not reset connections; they stay open');
    }
  }

  async function resetWhenApplied(service: ServiceId, filter: FlowFilter): Promise<void> {
    const cancel = clock.after(LATE_MS, () =>
      logger.warn(
        { service_id: service },
        'the firewall has not applied the change yet; connections are reset once it has',
      ),
    );
    waiting.add(cancel);
    await deps.firewallApplied();
    cancel();
    if (waiting.delete(cancel)) await reset(service, filter);
  }

  return {
    follow(events) {
      for (const event of events) {
        const chosen = flowsOf(event);
        if (chosen === undefined) continue;
        const service = event.entity as ServiceId;
        const mark = deps.markOf(service);
        if (mark === undefined) continue;
        const filter: FlowFilter = {
          mark: (MARK.arrived | (mark & MARK.numberMask)) >>> 0,
          mask: SOCKET_MASK,
          ...chosen,
        };
        void resetWhenApplied(service, filter);
      }
    },
    stop() {
      for (const cancel of waiting) cancel();
      waiting.clear();
    },
  };
}
