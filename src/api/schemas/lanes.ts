/** A client that has stopped sending or reading for so long loses its slot to a waiting request. */
export const STALLED_SECONDS = 5;
/** In each lane. Half of the connections that one network may hold, so that a queue leaves room for other requests. */
export const MOST_WAITING = 256;

/**
 * Memory decides the slots: with 50,000 routes a list holds 10 MB, and a past state or an export several times that. Every wait
 * is shorter than the CLI's time-out of 30 s, and long enough to outlast a stalled reader.
 */
export const LANES = {
  status: { slots: 4, waitSeconds: 20, of: 'requests for health and traffic' },
  list: { slots: 4, waitSeconds: 20, of: 'requests for services, routes and connections' },
  change: { slots: 4, waitSeconds: 20, of: 'changes of services and routes' },
  preview: { slots: 2, waitSeconds: 20, of: 'dry runs' },
  search: { slots: 8, waitSeconds: 20, of: 'searches of the log' },
  past: { slots: 2, waitSeconds: 20, of: 'requests for past states' },
  export: { slots: 4, waitSeconds: 20, of: 'exports and checks of the whole log' },
  stream: { slots: 100, waitSeconds: 8, of: 'event streams' },
  /** Each limited member has one of its own, for all its requests. */
  site: { slots: 2, waitSeconds: 20, of: 'requests of one limited member' },
} as const;

export type LaneName = keyof typeof LANES;
