/** A branch records the outages that concern it, and no others. */

import t from 'tap';
import { decideCreateService } from '../../src/commands/services.ts';
import { REACH, rolesScene } from './roles-scene.ts';
import type { Node } from './world.ts';

const TYPES = ['peer.unreachable', 'peer.reachable', 'handshake.failed', 'handshake.succeeded'] as const;

t.test('only full members and the ends of its services are in the log of a branch', async (t) => {
  const { world, hq, second, host, join, run, settle } = rolesScene(1);
  const branch = () => join(host(), { role: 'limited', reach: REACH });
  const [shop, depot, other] = [branch(), branch(), branch()];
  const serve = (exit: Node) => {
    const service = { name: `to-${exit.index}`, source_peer_id: shop.peerId, target_peer_id: exit.peerId };
    run(hq, (views, at) => decideCreateService(views, service, at));
    settle();
  };
  const about = (peer: Node, at = shop) =>
    TYPES.filter((type) => at.local(type).some(({ entity }) => entity === peer.peerId));
  const outage = (during = () => {}) => {
    for (const node of [second, depot, other]) node.kill();
    world.time.advance(120_000);
    during();
    for (const node of [second, depot, other]) node.start();
    world.time.advance(120_000);
  };
  serve(depot);
  outage(() => t.match(shop.running.observed(other.peerId), { state: 'unreachable', unrelated: true }));
  t.strictSame(about(other), []);
  for (const [peer, at] of [
    [second, shop],
    [depot, shop],
    [other, hq],
  ] as const)
    t.match(about(peer, at).join(), /^peer.unreachable,peer.reachable/);

  outage(() => {
    serve(other);
    t.strictSame(
      about(other),
      ['peer.unreachable', 'handshake.failed'],
      'a new service makes a lasting outage count',
    );
  });
  t.ok(about(other).includes('peer.reachable'));
});
