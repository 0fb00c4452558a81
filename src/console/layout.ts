/** The geometry of the map, in pixels. The sites stand on a ring that fits the page, so text keeps its size. */
export interface Point {
  readonly x: number;
  readonly y: number;
}
export interface Size {
  readonly width: number;
  readonly height: number;
}
export type Box = Point & Size;

const MARGIN = 10;
const GAP = 6;
/** Points of each half of the ring. */
const STEPS = 90;

export const overlap = (a: Box, b: Box): boolean =>
  Math.abs(a.x - b.x) < (a.width + b.width) / 2 + GAP &&
  Math.abs(a.y - b.y) < (a.height + b.height) / 2 + GAP;

/**
 * Cards at equal distances, clockwise from the left. The ring is an ellipse.
 * @param turn moves all cards on, by a part of their distance
 */
export function spread(places: number, card: Size, { width, height }: Size, turn = 0): readonly Box[] {
  const [rx, ry] = [(width - card.width) / 2 - MARGIN, (height - card.height) / 2 - MARGIN];
  const half = (from: number, y: number) =>
    Array.from({ length: STEPS + 1 }, (_, step) => ({
      x: width / 2 - rx * Math.cos(from + (Math.PI * step) / STEPS),
      y: y - ry * Math.sin(from + (Math.PI * step) / STEPS),
    }));
  const upper = half(0, height / 2);
  const ring = [...upper, ...half(Math.PI, height / 2), ...upper.slice(0, 1)];
  // Measured in cards, because they are wider than tall.
  const legs = ring.slice(1).map((to, at) => {
    const from = ring[at] ?? to;
    const [across, down] = [(to.x - from.x) / (card.width + GAP), (to.y - from.y) / (card.height + GAP)];
    return { from, to, length: Math.max(Math.abs(across), Math.abs(down)) };
  });
  const spacing = legs.reduce((sum, { length }) => sum + length, 0) / places;
  const cards: Box[] = [];
  let next = turn * spacing;
  for (const { from, to, length } of legs) {
    for (; next < length && cards.length < places; next += spacing) {
      const along = (axis: keyof Point) => Math.round(from[axis] + ((to[axis] - from[axis]) * next) / length);
      cards.push({ x: along('x'), y: along('y'), ...card });
    }
    next -= length;
  }
  return cards;
}
