/** The geometry of the map. A site's point depends on its place alone, so no change moves another site. */
export interface Point {
  readonly x: number;
  readonly y: number;
}

export const CARD = { width: 196, height: 116 };
const RING = { x: 350, y: 330 };
/** Left, right, below, above, then the corners: no site of the inner ring lies between two others. */
const INNER = [
  [-1, 0],
  [1, 0],
  [0, 1],
  [0, -1],
  [0.95, 0.9],
  [-0.95, -0.9],
  [-0.95, 0.9],
  [0.95, -0.9],
] as const;
/** How far a line bends to its left, so that the two directions between two sites stay apart. */
const BEND = 96;
const GAP = 7;

export function pointOf(place: number): Point {
  const inner = INNER[place];
  if (inner !== undefined) return { x: inner[0] * RING.x, y: inner[1] * RING.y };
  let ring = 1;
  let index = place;
  for (; index >= INNER.length * ring; ring += 1) index -= INNER.length * ring;
  const angle = (2 * Math.PI * (index + 0.5)) / (INNER.length * ring);
  return { x: Math.cos(angle) * ring * RING.x, y: Math.sin(angle) * ring * RING.y };
}

/** The area of every place that was ever taken, so that the picture keeps its scale while the time changes. */
export function areaOf(places: number) {
  const points = Array.from({ length: Math.max(2, places) }, (_, place) => pointOf(place));
  const extent = (axis: keyof Point, margin: number) => {
    const values = points.map((point) => point[axis]);
    return [Math.min(...values) - margin, Math.max(...values) - Math.min(...values) + 2 * margin] as const;
  };
  const [x, width] = extent('x', CARD.width / 2 + 24);
  const [y, height] = extent('y', CARD.height / 2 + 52);
  return { x, y, width, height };
}

/** The point just outside a site's card, in the direction of another point. */
function borderOf(site: Point, towards: Point): Point {
  const [dx, dy] = [towards.x - site.x, towards.y - site.y];
  const share = Math.min((CARD.width / 2 + GAP) / Math.abs(dx), (CARD.height / 2 + GAP) / Math.abs(dy));
  return { x: site.x + dx * share, y: site.y + dy * share };
}

export function lineBetween(from: Point, to: Point) {
  const [dx, dy] = [to.x - from.x, to.y - from.y];
  const bend = BEND / Math.hypot(dx, dy);
  const control = { x: from.x + dx / 2 + dy * bend, y: from.y + dy / 2 - dx * bend };
  const [start, end] = [borderOf(from, control), borderOf(to, control)];
  // Wide labels of two steep lines would overlap in the middle.
  const t = Math.abs(dy) > 2 * Math.abs(dx) ? 0.2 : 0.5;
  const along = (axis: keyof Point) =>
    (1 - t) ** 2 * start[axis] + 2 * t * (1 - t) * control[axis] + t ** 2 * end[axis];
  return {
    path: `M${start.x} ${start.y}Q${control.x} ${control.y} ${end.x} ${end.y}`,
    label: { x: along('x'), y: along('y') },
    tip: `translate(${end.x} ${end.y}) rotate(${(Math.atan2(end.y - control.y, end.x - control.x) * 180) / Math.PI})`,
  };
}
