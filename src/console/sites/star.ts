/** The geometry of the map of sites, in pixels: the hubs in the middle, and the branches around them. Pure. */
import { type Box, overlap, type Point, type Size, spread } from '../layout.ts';

/** The largest that fits is used. `most` leaves room for the lines. */
const CARDS = [
  { size: 'large', width: 196, height: 92, most: 8 },
  { size: 'small', width: 132, height: 46, most: 18 },
  { size: 'tiny', width: 100, height: 32, most: 28 },
  { size: 'chip', width: 80, height: 19, most: 60 },
] as const;
const [LARGE, SMALL] = CARDS;
const DOT = { width: 12, height: 12 };
/** The distance between two rings of dots. */
const RING_PITCH = 19;
const MAX_RINGS = 5;
/** The label of a dot. Its letters are bold, and 12 px high. */
const NAME = { letter: 8, margin: 16, height: 22 };
/** The shortest line that shows its color. */
const MIN_LINE = 22;
/** The turns of the ring that are tried, in parts of the distance between two branches. */
const TURNS = [0, 0.5, 0.25, 0.75];
const BENDS = [0, 70, -70, 140, -140, 210, -210, 280, -280, 350, -350];
const SAMPLES = Array.from({ length: 23 }, (_, step) => (step + 1) / 24);

type CardSize = (typeof CARDS)[number]['size'] | 'dot';
export type Card = Box & { readonly size: CardSize };

export interface Star extends Size {
  readonly hubs: readonly Card[];
  readonly branches: readonly Card[];
}

const grown = (box: Box, by: number): Box => ({ ...box, width: box.width + by, height: box.height + by });
const areApart = (boxes: readonly Box[]): boolean =>
  boxes.every((a, at) => !boxes.slice(0, at).some((b) => overlap(a, b)));

/** One above the other, so that the branches on both sides reach each of them in a straight line. */
const hubCards = (count: number, { size, width, height }: (typeof CARDS)[number], room: Size): Card[] =>
  Array.from({ length: count }, (_, at) => ({
    ...{ size, width, height, x: room.width / 2 },
    y: room.height / 2 + (at - (count - 1) / 2) * (height + 2 * MIN_LINE),
  }));

/** Neighbors take turns on the rings, so that each line passes between the dots of the inner ones. */
function dotsOn(rings: number, count: number, room: Size): readonly Card[] {
  const all = Array.from({ length: rings }, (_, ring) => ring * RING_PITCH).map((inset) =>
    spread(count, DOT, { width: room.width - 2 * inset, height: room.height - 2 * inset }).map(
      (dot): Card => ({ ...dot, x: dot.x + inset, y: dot.y + inset, size: 'dot' }),
    ),
  );
  return Array.from({ length: count }, (_, at) => all[at % rings]?.[at] ?? []).flat();
}

/** Whether a branch stands straight above or below two hubs, where one of them hides the other. */
const isInLine = (ring: readonly Box[], [, standby]: readonly Box[]): boolean =>
  standby !== undefined && ring.some(({ x }) => Math.abs(x - standby.x) < standby.width / 2);

export function starOf(hubCount: number, count: number, given: Size): Star {
  const room = { width: Math.max(300, given.width), height: Math.max(300, given.height) };
  for (const card of CARDS.filter(({ most }) => count <= most)) {
    const { size, width, height } = card;
    const hubs = hubCards(hubCount, size === 'large' ? LARGE : SMALL, room);
    const isClear = (box: Box) => !hubs.some((hub) => overlap(grown(hub, 2 * MIN_LINE), box));
    const [branches] = TURNS.map((turn) => spread(count, { width, height }, room, 0, turn))
      .filter((ring) => areApart(ring) && ring.every(isClear))
      .sort((a, b) => Number(isInLine(a, hubs)) - Number(isInLine(b, hubs)));
    if (branches) return { ...room, hubs, branches: branches.map((box) => ({ ...box, size })) };
  }
  const hubs = hubCards(hubCount, SMALL, room);
  for (let rings = 1; ; rings += 1) {
    const branches = dotsOn(rings, count, room);
    // `overlap` keeps a gap, which dots do without.
    if (rings === MAX_RINGS || areApart(branches.map((dot) => grown(dot, -5))))
      return { ...room, hubs, branches };
  }
}

/** The height of the map on a narrow screen, where many dots need a longer ring. */
export const starHeight = (sites: number): number => Math.max(400, 3 * sites);

/** The path between the middles of two cards, which cover its ends. It bends as little as the other cards allow. */
export function pathBetween(from: Box, to: Box, { hubs, branches, width, height }: Star): string {
  const isSpoke = hubs.some((hub) => hub === from || hub === to);
  // A direct link that passed between the hubs would seem to end there.
  const middle = isSpoke ? hubs : hubs.map((hub) => ({ ...hub, height: hub.height + 2 * MIN_LINE }));
  const others = [...middle, ...branches].filter((one) => one !== from && one !== to && one.size !== 'dot');
  const [dx, dy] = [to.x - from.x, to.y - from.y];
  const length = Math.hypot(dx, dy);
  const controls = BENDS.map((bend) => ({
    x: Math.round(from.x + dx / 2 + (dy * bend) / length),
    y: Math.round(from.y + dy / 2 - (dx * bend) / length),
  }));
  const isFree = (control: Point): boolean =>
    SAMPLES.every((t) => {
      const along = (axis: keyof Point) =>
        (1 - t) ** 2 * from[axis] + 2 * t * (1 - t) * control[axis] + t ** 2 * to[axis];
      const [x, y] = [along('x'), along('y')];
      const isInside = x > 0 && x < width && y > 0 && y < height;
      return isInside && !others.some((card) => overlap(card, { x, y, width: 8, height: 8 }));
    });
  // Among many dots, a straight line behind a hub is easier to follow than a crowd of curves.
  const isStraight = isSpoke && branches[0]?.size === 'dot';
  const { x, y } = (isStraight ? undefined : controls.find(isFree)) ?? controls[0] ?? from;
  return `M${from.x} ${from.y}Q${x} ${y} ${to.x} ${to.y}`;
}

/** Returns a function that gives a dot's name the first free spot on its line to the hub, if there is one. */
export function placeNames({ hubs, branches }: Star): (dot: Box, name: string) => Box | undefined {
  const taken: Box[] = [...hubs, ...branches.map((dot) => grown(dot, -6))];
  return (dot, name) => {
    const [hub = dot] = hubs;
    const free = SAMPLES.map((t) => ({
      width: NAME.margin + NAME.letter * name.length,
      height: NAME.height,
      x: Math.round(dot.x + (hub.x - dot.x) * t),
      y: Math.round(dot.y + (hub.y - dot.y) * t),
    })).find((box) => !taken.some((other) => overlap(box, other)));
    if (free) taken.push(free);
    return free;
  };
}
