import type { Addressed, SortedClass } from '../../projections/desired/contract.ts';

/** The methods of pino that engines and reconcilers call. */
export type LineLogger = Record<'debug' | 'info' | 'warn' | 'error', (fields: object, text: string) => void>;

export interface EngineRoute extends Addressed {
  readonly service_id: string;
  /** Of a narrowed route, in hex, as src/native/base/route_choice.h reads it. */
  readonly engine_choice?: string;
  /** Orders the routes with equal addresses. */
  readonly priority?: number;
}

/** Immutable classes in order of evaluation. Of routes with equal addresses the first that takes a packet counts. */
export type EngineRoutes = readonly Omit<SortedClass<EngineRoute>, 'sum'>[];

/** Payload that an engine has carried (src/native/base/usage.h). Several rows may name the same account or client. */
export type UsageRow<Id = string> = readonly [
  serviceId: Id,
  peerId: Id,
  side: 'entry' | 'exit',
  sent: number,
  received: number,
  /** Null: the exact sum of all clients. */
  client: string | null,
];

/** The state of one transport on the path to a peer (src/native/path/state.h). */
export type Phase = 'probing' | 'up' | 'suspect' | 'down';
export const isFailing = (phase: Phase | undefined): boolean => phase === 'suspect' || phase === 'down';
