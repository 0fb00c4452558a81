/** Asks the peer's API over each dead path, because its answer tells a portal from a filter and from a stopped agent. */
import type { Clock } from '../vocabulary/clock.ts';
import type { Visit } from './contract.ts';

/** Between two visits, ms. A metered line pays for them. */
const EVERY_MS = { active: 60_000, standby: 1_800_000 };

export interface Visited {
  readonly peerId: string;
  readonly number: number;
  readonly standby: boolean;
}

export interface VisitDeps {
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Undefined if this host cannot dial the path. Never rejects. */
  readonly visit: (path: Visited) => Promise<Visit | undefined>;
}

const keyOf = ({ peerId, number }: Omit<Visited, 'standby'>): string => `${peerId} ${number}`;

export function createVisits({ clock, visit }: VisitDeps) {
  let known = new Map<string, { at: number; result?: Visit | undefined }>();
  return {
    of: (peerId: string, number: number): Visit | undefined => known.get(keyOf({ peerId, number }))?.result,
    /** Takes all paths that are down now, and forgets the others. */
    follow(dead: readonly Visited[]): void {
      const before = known;
      known = new Map();
      for (const path of dead) {
        const last = before.get(keyOf(path)) ?? { at: Number.NEGATIVE_INFINITY };
        known.set(keyOf(path), last);
        if (clock.monotonic() - last.at < EVERY_MS[path.standby ? 'standby' : 'active']) continue;
        last.at = clock.monotonic();
        void visit(path).then((result) => Object.assign(last, { result }));
      }
    },
  };
}
