/** The flows of a box without those of its holes. A region is never empty, so it can stand for "some flow has this fate". Pure. */
import { forEachOf, type Work } from '../../src/scheduling/slices.ts';
import { type Box, hasAddressesOf, intersection, overlap, withoutRanges } from './box.ts';
import { BoxIndex } from './box-index.ts';

export interface Region {
  readonly box: Box;
  /** Each overlaps the box, and may reach beyond it. None has all its addresses. */
  readonly holes: BoxIndex<Box>;
}

const NO_HOLES = new BoxIndex<Box>([]);

export const regionOf = (box: Box): Region => ({ box, holes: NO_HOLES });

/** A hole that has all addresses of the box narrows its traffic instead. */
function* simplified(box: Box, holes: Iterable<Box>): Work<{ box: Box; holes: readonly Box[] }> {
  let { traffic } = box;
  const partial: Box[] = [];
  yield* forEachOf(holes, (hole) => {
    if (hasAddressesOf(hole, box)) traffic = withoutRanges(traffic, hole.traffic);
    else if (overlap(hole, box)) partial.push(hole);
  });
  if (traffic === box.traffic) return { box, holes: partial };
  return yield* simplified({ source: box.source, dest: box.dest, traffic }, partial);
}

/** Holes may fill a box together, as two halves of a network do. The half with fewer holes is searched first. */
function* hasFlow({ box, holes }: { box: Box; holes: readonly Box[] }): Work<boolean> {
  const [hole] = holes;
  if (hole === undefined) return box.traffic.length > 0;
  if (holes.length === 1) return true;
  yield;
  const side = hole.dest.length > box.dest.length ? 'dest' : 'source';
  const halves = [];
  for (const bit of '01') halves.push(yield* simplified({ ...box, [side]: box[side] + bit }, holes));
  for (const half of halves.sort((a, b) => a.holes.length - b.holes.length))
    if (yield* hasFlow(half)) return true;
  return false;
}

function* unlessEmpty(box: Box, holes: Iterable<Box>): Work<Region | undefined> {
  const rest = yield* simplified(box, holes);
  return (yield* hasFlow(rest)) ? { box: rest.box, holes: new BoxIndex(rest.holes) } : undefined;
}

export function* inside(region: Region, box: Box): Work<Region | undefined> {
  if (!overlap(region.box, box)) return undefined;
  const part = intersection(region.box, box);
  return yield* unlessEmpty(part, yield* region.holes.overlapping(part));
}

export function* outside(region: Region, boxes: readonly Box[]): Work<Region | undefined> {
  if (boxes.length === 0) return region;
  const holes = new Set<Box>();
  for (const some of [region.holes.items, boxes]) yield* forEachOf(some, (hole) => holes.add(hole));
  return yield* unlessEmpty(region.box, holes);
}
