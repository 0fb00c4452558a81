import t from 'tap';
import type { Box } from '../../../src/console/layout.ts';
import { starHeight, starOf } from '../../../src/console/sites/star.ts';

const covers = (a: Box, b: Box): boolean =>
  Math.abs(a.x - b.x) < (a.width + b.width) / 2 && Math.abs(a.y - b.y) < (a.height + b.height) / 2;

t.test('every site is in view, and none covers another', async (t) => {
  for (const [width, height, most] of [
    [368, starHeight(130), 130],
    [368, starHeight(200), 200],
    [826, 400, 200],
    [1_466, 740, 500],
  ])
    for (const hubs of [0, 1, 2]) {
      const counts = [...Array(64).keys(), 100, most - hubs];
      const faulty = counts.filter((count) => {
        const star = starOf(hubs, count, { width, height });
        const all = [...star.hubs, ...star.branches];
        const isInside = ({ x, y, ...size }: Box) =>
          Math.abs(x - width / 2) <= (width - size.width) / 2 &&
          Math.abs(y - height / 2) <= (height - size.height) / 2;
        const isFree = (one: Box, at: number) => !all.slice(0, at).some((other) => covers(one, other));
        return all.length !== hubs + count || !all.every(isInside) || !all.every(isFree);
      });
      t.same(faulty, [], `${hubs} hubs in ${width} x ${height}`);
    }
});

t.test('on a laptop, up to 30 branches show their names', async (t) => {
  const sizes = Array.from(
    { length: 30 },
    (_, at) => starOf(2, at + 1, { width: 826, height: 460 }).branches[0].size,
  );
  t.notOk(sizes.includes('dot'), sizes.join());
});
