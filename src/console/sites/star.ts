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
/** The label of a line, and its short form with only the number of its services. */
const LABEL = { width: 168, height: 24 };
const BUBBLE = { width: 34, height: 24 };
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
    const [branches] = TURNS.map((turn) => spread(count, { width, height }, room, turn))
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
export function pathBetween(from: Box, to: Box, { hubs, branches, width, height }: Star, isService: boolean) {
  const isSpoke = hubs.some((hub) => hub === from || hub === to);
  // A link that passed between the hubs would seem to end there.
  const middle = isSpoke ? hubs : hubs.map((hub) => ({ ...hub, height: hub.height + 2 * MIN_LINE }));
  const others = [...middle, ...branches].filter((one) => one !== from && one !== to && one.size !== 'dot');
  const [dx, dy] = [to.x - from.x, to.y - from.y];
  const length = Math.hypot(dx, dy);
  // A service between two sites stays apart from their link.
  const controls = BENDS.slice(Number(isService && hubs.length > 0 && branches.length <= CARDS[1].most)).map(
    (bend) => ({
      x: Math.round(from.x + dx / 2 + (dy * bend) / length),
      y: Math.round(from.y + dy / 2 - (dx * bend) / length),
    }),
  );
  function pointAt(control: Point, t: number): Point {
    const along = (axis: keyof Point) =>
      (1 - t) ** 2 * from[axis] + 2 * t * (1 - t) * control[axis] + t ** 2 * to[axis];
    return { x: along('x'), y: along('y') };
  }
  const isFree = (control: Point): boolean =>
    SAMPLES.every((t) => {
      const { x, y } = pointAt(control, t);
      const isInside = x > 0 && x < width && y > 0 && y < height;
      return isInside && !others.some((card) => overlap(card, { x, y, width: 8, height: 8 }));
    });
  const hasRoomForLabel = (control: Point): boolean =>
    ![...hubs, ...branches].some((card) => overlap(card, { ...pointAt(control, 0.5), ...BUBBLE }));
  // Among many dots, a straight line behind a hub is easier to follow than a crowd of curves.
  const isStraight = isSpoke && branches[0]?.size === 'dot';
  const control =
    (isStraight
      ? undefined
      : (controls.find((one) => isService && isFree(one) && hasRoomForLabel(one)) ??
        controls.find(isFree))) ??
    controls[0] ??
    from;
  return {
    path: `M${from.x} ${from.y}Q${control.x} ${control.y} ${to.x} ${to.y}`,
    /** For a label, the best first. */
    points: isService ? [0.5, 0.4, 0.6, 0.3, 0.7, 0.2, 0.8].map((t) => pointAt(control, t)) : [],
  };
}

/** Gives each label a spot that is free of cards and earlier labels, if there is one. */
export function placeLabels({ hubs, branches, width, height }: Star) {
  const taken: Box[] = [...hubs, ...branches.map((one) => (one.size === 'dot' ? grown(one, -6) : one))];
  function take<Spot extends Box>(spots: readonly Spot[]): Spot | undefined {
    const isInside = (box: Box) =>
      Math.abs(box.x - width / 2) <= (width - box.width) / 2 &&
      Math.abs(box.y - height / 2) <= (height - box.height) / 2;
    const free = spots.find((box) => isInside(box) && !taken.some((other) => overlap(box, other)));
    if (free) taken.push(free);
    return free;
  }
  const [middle = { x: width / 2, y: height / 2 }] = hubs;
  return {
    /** On the way from a dot to the middle. */
    forName: (dot: Box, name: string) =>
      take(
        SAMPLES.map((t) => ({
          width: NAME.margin + NAME.letter * name.length,
          height: NAME.height,
          x: Math.round(dot.x + (middle.x - dot.x) * t),
          y: Math.round(dot.y + (middle.y - dot.y) * t),
        })),
      ),
    forLine: (points: readonly Point[]) =>
      take(
        [LABEL, BUBBLE].flatMap((size) =>
          points.map((point) => ({ ...point, ...size, hasWords: size === LABEL })),
        ),
      ),
  };
}
