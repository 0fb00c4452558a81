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

const LARGE = { width: 196, height: 118 };
const SMALL = { width: 124, height: 46 };
const TINY = { width: 100, height: 32 };
const LABEL = { width: 168, height: 24 };
/** A label without room for words shows the number of its services. */
const BUBBLE = { width: 34, height: 24 };
/** More large cards would leave no room for the lines. */
const MOST_LARGE = 6;
/** More small cards would not fit on a laptop's screen. */
const MAX_SMALL = 16;
const MARGIN = 10;
const GAP = 6;
/** How far a line bends to its left, so that the two directions between two sites stay apart. */
const BEND = 22;
/** The part of the way to the middle by which a line avoids the sites between its ends. */
const INWARDS = 0.4;
/** Points of each half of the ring. */
const STEPS = 90;

export const overlap = (a: Box, b: Box): boolean =>
  Math.abs(a.x - b.x) < (a.width + b.width) / 2 + GAP &&
  Math.abs(a.y - b.y) < (a.height + b.height) / 2 + GAP;

/**
 * Cards at equal distances, clockwise from the left. The ring is an ellipse, with straight sides of length `extra`.
 * @param turn moves all cards on, by a part of their distance
 */
export function spread(
  places: number,
  card: Size,
  { width, height }: Size,
  extra = 0,
  turn = 0,
): readonly Box[] {
  const [rx, ry] = [(width - card.width) / 2 - MARGIN, (height - card.height) / 2 - MARGIN];
  const half = (from: number, y: number) =>
    Array.from({ length: STEPS + 1 }, (_, step) => ({
      x: width / 2 - rx * Math.cos(from + (Math.PI * step) / STEPS),
      y: y - ry * Math.sin(from + (Math.PI * step) / STEPS),
    }));
  const upper = half(0, height / 2);
  const ring = [...upper, ...half(Math.PI, height / 2 + extra), ...upper.slice(0, 1)];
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

/** An odd number of cards leaves the right end of the ring empty. */
function centered(cards: readonly Box[], { width }: Size): readonly Box[] {
  const shift = Math.round((width - MARGIN - Math.max(...cards.map((one) => one.x + one.width / 2))) / 2);
  return cards.map((one) => ({ ...one, x: one.x + shift }));
}

export interface Ring extends Size {
  readonly size: 'large' | 'small' | 'tiny';
  /** By place. */
  readonly cards: readonly Box[];
}

/** Tiny cards along the edges, which hold more than an ellipse. The order is the same: clockwise from the middle of the left. */
function frameOf(places: number, { width, height: room }: Size): Ring {
  const columns = Math.min(Math.ceil(places / 4) + 1, Math.floor((width - 2 * MARGIN) / (TINY.width + GAP)));
  const rows = Math.ceil(places / 2) - columns + 2;
  const height = Math.max(room, rows * (TINY.height + GAP) + 2 * MARGIN);
  const along = (length: number, card: number, share: number) =>
    Math.round(MARGIN + card / 2 + (length - 2 * MARGIN - card) * share);
  const at = (across: number, down: number) => ({
    x: along(width, TINY.width, across),
    y: along(height, TINY.height, down),
    ...TINY,
  });
  const edge = (count: number, card: (share: number) => Box) =>
    Array.from({ length: count - 1 }, (_, step) => card(step / (count - 1)));
  const all = [
    ...edge(rows, (share) => at(0, 1 - share)),
    ...edge(columns, (share) => at(share, 0)),
    ...edge(rows, (share) => at(1, share)),
    ...edge(columns, (share) => at(1 - share, 1)),
  ];
  const first = Math.floor(rows / 2);
  return {
    width,
    height,
    size: 'tiny',
    cards: [...all.slice(first), ...all.slice(0, first)].slice(0, places),
  };
}

/** Depends only on the number of places that were ever taken, so no site moves while the time changes. Too many sites make it taller. */
export function ringOf(places: number, room: Size): Ring {
  const size = { width: Math.max(300, room.width), height: Math.max(300, room.height) };
  const fits = (cards: readonly Box[]) =>
    cards.every((a, at) => !cards.slice(0, at).some((b) => overlap(a, b)));
  if (places <= MOST_LARGE && size.width >= 3.5 * LARGE.width) {
    const cards = centered(spread(places, LARGE, size), size);
    if (fits(cards)) return { ...size, size: 'large', cards };
  }
  if (places > MAX_SMALL) return frameOf(places, size);
  for (let extra = 0; ; extra = Math.ceil(1.1 * extra) + SMALL.height) {
    const cards = centered(spread(places, SMALL, size, extra), size);
    if (fits(cards) || extra > 4 * places * SMALL.height)
      return {
        width: size.width,
        height: size.height + extra,
        size: 'small',
        cards,
      };
  }
}

/** The height of the map on a narrow screen, where the ring is two columns. */
export const heightFor = (places: number): number => Math.max(300, places * (places > MAX_SMALL ? 20 : 50));

/** The point just outside a card, in the direction of another point. */
function borderOf(card: Box, towards: Point): Point {
  const [dx, dy] = [towards.x - card.x, towards.y - card.y];
  const share = Math.min((card.width / 2 + GAP) / Math.abs(dx), (card.height / 2 + GAP) / Math.abs(dy));
  return { x: card.x + dx * share, y: card.y + dy * share };
}

export function lineBetween(from: Box, to: Box, { width, height }: Size) {
  const [dx, dy] = [to.x - from.x, to.y - from.y];
  const bend = BEND / Math.hypot(dx, dy);
  const inwards = (middle: number, centre: number) => middle + INWARDS * (centre - middle);
  const control = {
    x: inwards(from.x + dx / 2, width / 2) + dy * bend,
    y: inwards(from.y + dy / 2, height / 2) - dx * bend,
  };
  const [start, end] = [borderOf(from, control), borderOf(to, control)];
  const along = (t: number, axis: keyof Point) =>
    (1 - t) ** 2 * start[axis] + 2 * t * (1 - t) * control[axis] + t ** 2 * end[axis];
  return {
    path: `M${start.x} ${start.y}Q${control.x} ${control.y} ${end.x} ${end.y}`,
    /** Points for a label, the best first. */
    spots: [0.5, 0.4, 0.6, 0.3, 0.7, 0.2, 0.8].map((t) => ({ x: along(t, 'x'), y: along(t, 'y') })),
    tip: `translate(${end.x} ${end.y}) rotate(${(Math.atan2(end.y - control.y, end.x - control.x) * 180) / Math.PI})`,
  };
}

/** Returns a function that gives each label a spot that is free of cards and earlier labels, if there is one. */
export function placeLabels(
  ring: Ring,
): (spots: readonly Point[]) => (Box & { hasWords: boolean }) | undefined {
  const taken = [...ring.cards];
  return (spots) => {
    const free = [LABEL, BUBBLE]
      .flatMap((size) => spots.map((spot) => ({ ...spot, ...size, hasWords: size === LABEL })))
      .filter(({ x, width }) => x >= width / 2 && x <= ring.width - width / 2)
      .find((box) => !taken.some((other) => overlap(box, other)));
    if (free) taken.push(free);
    return free;
  };
}
