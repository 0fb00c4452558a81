import type { AnyChoice } from '../../events/route-choice.ts';
import type { Addressed, SortedClass } from '../../projections/desired/contract.ts';

/** The methods of pino that engines and reconcilers call. */
export type LineLogger = Record<'debug' | 'info' | 'warn' | 'error', (fields: object, text: string) => void>;

export interface EngineRoute extends Addressed, AnyChoice {
  readonly service_id: string;
}

/** Immutable classes in order of evaluation. Of routes with equal addresses the first that takes a packet counts. */
export type EngineRoutes = readonly Omit<SortedClass<EngineRoute>, 'sum'>[];
