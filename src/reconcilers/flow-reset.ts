/**
 * Carries out `--reset-flows` on each host that learns of it.
 *
 * The entry resets every chosen connection. It waits for its firewall, however long that takes: otherwise the client would come
 * back the old way, and nobody would end that connection. An exit resets those that its routes no longer allow, because the entry
 * may be cut off. It leaves the others to the entry, so that no client is reset twice.
 */

import type { AnyEvent } from '../../events/envelope.ts';
import type { Prefixes } from '../../projections/desired/contract.ts';
import { encodeChoice } from '../../projections/desired/engine-choice.ts';
import { classOfRoute } from '../../projections/desired/firewall.ts';
import { matchesTraffic } from '../../projections/desired/precedence.ts';
import { addressesOf } from '../../projections/desired/route-table.ts';
import type { EngineRoutes, LineLogger } from '../engines/contract.ts';
import type { FlowsToReset, TproxyEngine } from '../engines/tproxy/contract.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { isCidr } from '../vocabulary/net/cidr.ts';
import type { AnyChoice } from '../vocabulary/net/route-choice.ts';
import { MAX_SKEW_MS, timeOf } from '../vocabulary/time/hlc.ts';

export interface FlowResetDeps {
  readonly engine: Pick<TproxyEngine, 'configured' | 'resetFlows'>;
  readonly clock: Clock;
  readonly isEntry: (service: ServiceId) => boolean;
  /** The routes of all services that enter here. */
  readonly captured: () => EngineRoutes;
  /** How far a peer's clock is ahead of ours; null if that is not known. */
  readonly skewMs: (peer: PeerId) => number | null;
  /** Resolves once the engine has its inherited flows, and the reconciler has applied the log up to its present end. */
  readonly applied: (reconciler: 'firewall' | 'tproxy') => Promise<void>;
  readonly logger: Pick<LineLogger, 'warn'>;
}

export interface FlowReset {
  /** To be told of events in the tick they are appended. */
  follow(events: readonly AnyEvent[]): void;
  /** Carries out the resets that still wait, because the next agent would inherit their connections. */
  stop(): void;
}

/** A firewall that takes longer gets a warning. */
const LATE_MS = 5_000;
/** An event that arrives within this time is not late. It covers the error of a measured skew. */
const PROMPT_MS = 2_000;

function classOf(service_id: string, route: Prefixes & AnyChoice): EngineRoutes[number] {
  const head = classOfRoute(route);
  const choice = head.narrowed && { engine_choice: encodeChoice(route, head.family) };
  return { ...head, size: 1, blocks: [[{ service_id, addresses: addressesOf(route), ...choice }]] };
}

/** The connections that an event asks to end, if any. */
function chosenBy(event: AnyEvent): EngineRoutes | undefined {
  if (event.type !== 'service.flows_reset' && event.type !== 'service.chosen_flows_reset') return undefined;
  const routes = event.type === 'service.flows_reset' ? event.data.between : [event.data];
  const networksOf = (one: (typeof routes)[number]) =>
    [one.source_cidr, one.dest_cidr].filter((n) => n !== null);
  if (event.type === 'service.flows_reset' && routes.some((one) => networksOf(one).length === 0)) return [];
  const chosen = routes
    .filter((one) => matchesTraffic(one) && networksOf(one).every(isCidr))
    .map((one) => classOf(event.entity, one as Prefixes));
  return chosen.length > 0 ? chosen : undefined;
}

const routesOf = (service: string, all: EngineRoutes): EngineRoutes =>
  all.map((one) => {
    const rows = one.blocks.flatMap((block) => block.filter(({ service_id }) => service_id === service));
    return { ...one, size: rows.length, blocks: [rows] };
  });

export function createFlowReset(deps: FlowResetDeps): FlowReset {
  const { engine, clock, logger } = deps;
  const waiting = new Set<FlowsToReset>();

  async function atEntry(event: AnyEvent, flows: FlowsToReset): Promise<FlowsToReset> {
    const madeAt = timeOf(event.hlc) - (deps.skewMs(event.origin) ?? -MAX_SKEW_MS);
    const lateMs = clock.now() - madeAt - PROMPT_MS;
    const arrivedAt = clock.monotonic();
    const cancel = clock.after(LATE_MS, () =>
      logger.warn(
        { service_id: flows.serviceId },
        'the firewall has not applied the change yet; connections are reset once it has',
      ),
    );
    // At a hub the engine decides the way of a chained connection.
    await Promise.all([deps.applied('firewall'), deps.applied('tproxy')]);
    cancel();
    if (lateMs <= 0) return flows;
    // Connections that began after the event was made are not those that it meant, unless they have lost their route.
    const sparedMs = lateMs + clock.monotonic() - arrivedAt;
    return { ...flows, sparedMs, allowed: routesOf(flows.serviceId, deps.captured()) };
  }

  async function atExit(flows: FlowsToReset): Promise<FlowsToReset> {
    await deps.applied('tproxy');
    const exit = engine.configured().exits.find(({ serviceId }) => serviceId === flows.serviceId);
    return { ...flows, sparedMs: Number.POSITIVE_INFINITY, allowed: exit?.allowed ?? [] };
  }

  async function reset(event: AnyEvent, chosen: EngineRoutes): Promise<void> {
    const flows = { serviceId: event.entity, chosen, sparedMs: 0, allowed: [] };
    waiting.add(flows);
    const due = await (deps.isEntry(event.entity as ServiceId) ? atEntry(event, flows) : atExit(flows));
    if (waiting.delete(flows)) send(due);
  }

  function send(flows: FlowsToReset): void {
    try {
      engine.resetFlows(flows);
    } catch (error) {
      logger.warn({ service_id: flows.serviceId, err: error }, 'could not reset connections; they stay open');
    }
  }

  return {
    follow(events) {
      for (const event of events) {
        const chosen = chosenBy(event);
        if (chosen !== undefined) void reset(event, chosen);
      }
    },
    stop() {
      for (const flows of waiting) send(flows);
      waiting.clear();
    },
  };
}
