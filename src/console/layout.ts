/** The geometry of the map. Every site has a fixed place on a ring, so no change rearranges the picture. */
export interface Point {
  readonly x: number;
  readonly y: number;
}

export const CARD = { width: 196, height: 116 };
export const LABEL = { width: 208, row: 26 };
/** The fourth site opens the upper half of the ring, which is then flattened to fit a screen. */
const radiusFor = (places: number): Point => (places > 3 ? { x: 510, y: 260 } : { x: 350, y: 330 });
/** Left, right, below, above, then the corners: no site of the inner ring lies between two others. */
const INNER = [
  [-1, 0],
  [1, 0],
  [0, 1],
  [0, -1],
  [0.75, 0.9],
  [-0.75, -0.9],
  [-0.75, 0.9],
  [0.75, -0.9],
] as const;
/** How far a line bends to its left, so that the two directions between two sites stay apart. */
const BEND = 96;
const GAP = 7;

export function pointOf(place: number, places: number): Point {
  const radius = radiusFor(places);
  const inner = INNER[place];
  if (inner !== undefined) return { x: inner[0] * radius.x, y: inner[1] * radius.y };
  let ring = 1;
  let index = place;
  for (; index >= INNER.length * ring; ring += 1) index -= INNER.length * ring;
  const angle = (2 * Math.PI * (index + 0.5)) / (INNER.length * ring);
  return { x: Math.cos(angle) * ring * radius.x, y: Math.sin(angle) * ring * radius.y };
}

/** The area of every place that was ever taken, so that the picture keeps its scale while the time changes. */
export function areaOf(places: number) {
  const points = Array.from({ length: Math.max(2, places) }, (_, place) => pointOf(place, places));
  const extent = (axis: keyof Point, margin: number) => {
    const values = points.map((point) => point[axis]);
    return [Math.min(...values) - margin, Math.max(...values) - Math.min(...values) + 2 * margin] as const;
  };
  const [x, width] = extent('x', CARD.width / 2 + 30);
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
  const along = (t: number, axis: keyof Point) =>
    (1 - t) ** 2 * start[axis] + 2 * t * (1 - t) * control[axis] + t ** 2 * end[axis];
  return {
    path: `M${start.x} ${start.y}Q${control.x} ${control.y} ${end.x} ${end.y}`,
    /** Points for the label, the best first. */
    spots: [0.5, 0.4, 0.6, 0.3, 0.7, 0.2, 0.8].map((t) => ({ x: along(t, 'x'), y: along(t, 'y') })),
    tip: `translate(${end.x} ${end.y}) rotate(${(Math.atan2(end.y - control.y, end.x - control.x) * 180) / Math.PI})`,
  };
}

/** Returns a function that gives each label the spot where it covers least of the sites and of the labels before it. */
export function placeLabels(sites: readonly Point[]): (spots: readonly Point[], rows: number) => Point {
  const taken = sites.map((point) => ({ ...point, ...CARD }));
  return (spots, rows) => {
    const size = { width: LABEL.width + GAP, height: rows * LABEL.row + GAP };
    const covered = ({ x, y }: Point) =>
      taken.reduce(
        (sum, box) =>
          sum +
          Math.max(0, (box.width + size.width) / 2 - Math.abs(box.x - x)) *
            Math.max(0, (box.height + size.height) / 2 - Math.abs(box.y - y)),
        0,
      );
    const best = spots.reduce((a, b) => (covered(b) < covered(a) ? b : a));
    taken.push({ ...best, ...size });
    return best;
  };
}
