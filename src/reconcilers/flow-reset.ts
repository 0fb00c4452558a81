import type { ServiceId } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import { MARK } from '../../projections/desired/contract.ts';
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
        if (event.type !== 'service.flows_reset') continue;
        const service = event.entity as ServiceId;
        const mark = deps.markOf(service);
        if (mark === undefined) continue;
        const filter: FlowFilter = {
          mark: (MARK.arrived | (mark & MARK.numberMask)) >>> 0,
          mask: SOCKET_MASK,
          between: event.data.between.map(({ source_cidr, dest_cidr }) => ({
            source: source_cidr,
            destination: dest_cidr,
          })),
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
