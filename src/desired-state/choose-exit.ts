/** Chooses among the exits of a service. Pure. */
import type { PeerId } from '../vocabulary/brand.ts';
import type { Fault, Path, ServicePaths } from './contract.ts';

/** The last fault of one data plane to one exit. */
export interface Outage {
  readonly fault: Fault;
  /** Reviews since it ended; 0 while it lasts. */
  readonly wellFor: number;
  /** The exit replies, but only over a standby that the service avoids. */
  readonly isStandbyOnly?: true;
}

export type Exits = readonly [PeerId, ...PeerId[]];
export type Plane = keyof ServicePaths;

/** Reviews for which an exit must be well before a service leaves a working fallback for it. */
const HOLD_DOWN = 10;
/** The limit of the events' schema. */
const LONGEST_REASON = 2_000;

/** A fault keeps its first time and reason while it lasts, and is forgotten after the hold-down. */
export function nextOutage(
  before: Outage | undefined,
  found: Fault | null,
  isStandbyOnly = false,
): Outage | undefined {
  const lasts = before?.wellFor === 0 && (before.isStandbyOnly ?? false) === isStandbyOnly;
  if (found !== null)
    return lasts ? before : { fault: found, wellFor: 0, ...(isStandbyOnly && { isStandbyOnly }) };
  return before && before.wellFor < HOLD_DOWN ? { ...before, wellFor: before.wellFor + 1 } : undefined;
}

export const reasonOf = (faults: readonly Fault[]): string =>
  [...new Set(faults.map(({ reason }) => reason))].join('; ').slice(0, LONGEST_REASON);

/** The first exit that passes the first test; failing that, the next and milder test. */
function choosePath(exits: Exits, tests: readonly ((exit: PeerId) => Fault | undefined)[]): Path {
  let skipped: Path['skipped'] = [];
  for (const faultOf of tests) {
    skipped = [];
    for (const exit of exits) {
      const fault = faultOf(exit);
      if (fault === undefined) return { exit, skipped, fault: null };
      skipped = [...skipped, { peer_id: exit, ...fault }];
    }
  }
  const since = skipped.reduce((last, one) => (one.since > last ? one.since : last), '');
  return { exit: exits[0], skipped: [], fault: { since, reason: reasonOf(skipped) } };
}

/**
 * @param doubtOf only for a service whose fallback exits lead to the same servers with the same addresses. A switch costs it nothing, so it
 * leaves an exit at the first doubt, if another one is beyond doubt.
 */
export function choosePaths(
  exits: Exits,
  before: ServicePaths | undefined,
  outageOf: (plane: Plane, exit: PeerId) => Outage | undefined,
  doubtOf?: (plane: Plane, exit: PeerId) => Fault | undefined,
): ServicePaths {
  const isDown = (plane: Plane) => (exit: PeerId) => {
    const outage = outageOf(plane, exit);
    return outage?.wellFor === 0 ? outage.fault : undefined;
  };
  const isHeld = (plane: Plane) => (exit: PeerId) =>
    exit === (before?.[plane].exit ?? exits[0]) ? isDown(plane)(exit) : outageOf(plane, exit)?.fault;
  const marked = (plane: Plane, path: Path): Path => {
    const passed = path.fault ? exits : path.skipped.map(({ peer_id }) => peer_id);
    return passed.some((exit) => outageOf(plane, exit)?.isStandbyOnly)
      ? { ...path, isStandbyOnly: true }
      : path;
  };
  const choose = (plane: Plane, strict: (exit: PeerId) => Fault | undefined): Path => {
    const certain = doubtOf ? [(exit: PeerId) => strict(exit) ?? doubtOf(plane, exit)] : [];
    return marked(plane, choosePath(exits, [...certain, strict, isDown(plane)]));
  };
  return {
    tcp: choose('tcp', isHeld('tcp')),
    // The tunnel prefers an exit whose TCP works too, because TCP detects a dead exit sooner.
    tunnel: choose('tunnel', (exit) => isHeld('tcp')(exit) ?? isHeld('tunnel')(exit)),
  };
}
