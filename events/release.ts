/** The two rules for a cluster whose hosts run different releases. */
import type { EventType } from './catalogue.ts';

/** The first release that reads `NEW_EVENT_TYPES`. */
export const GATED_VERSION = '2.0.0';

/** The configuration events that 1.11 would store and ignore. No member writes one until all run `GATED_VERSION`. */
export const NEW_EVENT_TYPES: ReadonlySet<EventType> = new Set<EventType>(['network.released']);
