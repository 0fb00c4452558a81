/** Hosts of a star go back to earlier states. Nobody touches a branch, and the operator types only what a refusal prints. */
import t from 'tap';
import { isLimited } from '../../projections/roles.ts';
import type { ClientId } from '../../src/vocabulary/brand.ts';
import { hasOtherSeeds, seeds } from '../seeds.ts';
import type { Disk } from './node.ts';
import { rightsIn } from './rights.ts';
import { holds, starScene } from './star.ts';
import { type Node, SYSTEM_CONTEXT } from './world.ts';

t.setTimeout(3_600_000);

function live(seed: number) {
  const scene = starScene(seed);
  const { world, hq, offline, branch, change, accepts, untilAccepts, settle } = scene;
  const rights = rightsIn(scene);
  const secrets = Array.from({ length: 3 }, () => rights.credential(hq));
  const chance = (share: number): boolean => world.random.fraction() < share;
  const pick = <T>(items: readonly T[]) => items[Math.floor(world.random.fraction() * items.length)] as T;
  const story: string[] = [];
  const disks = new Map<Node, Disk[]>([[hq, [hq.disk()]]]);
  const branches: Node[] = [];
  /** Changes that have reached every host. */
  const kept: string[] = [];

  function grow(): void {
    if (branches.length < 2 || (branches.length < 4 && chance(0.4))) branches.push(branch());
    for (const node of disks.keys()) if (chance(0.6)) kept.push(change(node));
    // Longer than one message.
    if (chance(0.1)) for (let i = 0; i < 600; i += 1) change(hq);
    settle();
    for (const node of [hq, ...branches]) disks.set(node, [...(disks.get(node) ?? []), node.disk()]);
  }

  for (let i = 0; i < 3; i += 1) grow();
  for (let day = 0; day < 3; day += 1) {
    const node = chance(0.65) ? hq : pick(branches);
    // The last day of each life risks a fork.
    const [isBackup, isCutOff] = day === 2 ? [false, true] : [chance(0.6), chance(0.5)];
    const disk = pick(disks.get(node) ?? []);
    story.push(
      `host ${node.index}, ${isBackup ? 'backup' : 'snapshot'} of ${disk.events.length}, cut off: ${isCutOff}`,
    );
    if (isCutOff) offline.add(node);
    if (isBackup) node.restoreBackup(disk);
    else {
      node.revert(disk);
      node.start();
    }
    world.time.advance(20_000);
    if (isBackup && isCutOff && accepts(node))
      return { fault: 'a restored host accepts changes alone', story };
    if (accepts(node)) for (let i = pick([1, 1, 5, 700]); i > 0; i -= 1) change(node);
    if (node === hq && accepts(hq)) rights.revoke(hq, secrets[day] as ClientId);
    offline.clear();
    world.time.advance(70_000);
    if (node.running.ownFork() !== undefined) {
      story.push('rewind');
      node.running.rewind({ who: 'host', repeat: true }, SYSTEM_CONTEXT);
      world.time.advance(10);
    }
    world.until(() => accepts(node) || (day === 2 && rights.returnedAt(hq) !== undefined), 120_000);
    if (day === 2 && rights.returnedAt(hq)) return { fault: rights.returnedAt(hq), story };
    if (!untilAccepts(node)) return { fault: node.running.holdReason(), story };
    kept.push(change(node), change(hq));
    if (!world.until(() => world.converged(), 120_000)) return { fault: 'the hosts differ', story };
    grow();
  }
  const all = [hq, ...branches];
  if (!all.every((node) => kept.every((label) => holds(node, label))))
    return { fault: 'a change is lost', story };
  if (!all.every((node) => branches.every(({ peerId }) => isLimited(node.views, peerId))))
    return { fault: 'a role was raised', story };
  const returned = all.map(rights.returnedAt).find(Boolean);
  if (returned) return { fault: returned, story };
  if (all.some((node) => node.views.forks.size > 0)) return { fault: 'a fork was published', story };
  return { fault: undefined, story };
}

t.test('any host of a star returns from any backup or snapshot', async (t) => {
  let rewinds = 0;
  for (const seed of seeds('1-2')) {
    const { fault, story } = live(seed);
    t.equal(fault, undefined, `seed ${seed}`, { story });
    if (story.includes('rewind')) rewinds += 1;
  }
  t.ok(hasOtherSeeds || rewinds > 0, 'forks were met');
});
