import t from 'tap';
import { isLimited } from '../../../projections/roles.ts';
import { decideRevokeInvitation } from '../../../src/commands/invitations.ts';
import { rightsIn } from '../../simulation/rights.ts';
import { holds, starScene } from '../../simulation/star.ts';
import type { Node } from '../../simulation/world.ts';

t.setTimeout(600_000);

const OPERATOR = {
  actor: { kind: 'client', id: 'cli_01JD0000000000000000000001', address: '10.0.0.9' },
  correlationId: 'cor_rewind',
  reason: 'CHG-7',
} as const;

/** The head office signs two histories. The one that the rewind of `who` drops takes four rights away. */
function forked(who: 'host' | 'members') {
  const scene = starScene(1);
  const { world, hq, offline, branch, change, run, setRole } = scene;
  const rights = rightsIn(scene);
  const [shop, stolen, depot] = [branch(), branch(), branch()];
  const secret = rights.credential(hq);
  scene.invite(hq, {});
  const invitation = hq.views.admission().invitations.at(-1)?.id ?? '';
  scene.settle();
  const snapshot = hq.disk();
  stolen.kill();
  offline.add(depot);
  function restrict(): string {
    rights.revoke(hq, secret);
    rights.remove(hq, stolen);
    setRole(hq, shop, { role: 'limited', reach: ['10.2.1.0/24'] });
    run(hq, (views, at) => decideRevokeInvitation(views, invitation, at));
    // Longer than one message.
    for (let i = 0; i < 600; i += 1) change(hq);
    return change(hq);
  }
  const first = who === 'members' ? restrict() : change(hq);
  world.time.advance(5_000);
  offline.clear();
  offline.add(shop);
  hq.revert(snapshot);
  hq.start();
  world.time.advance(20_000);
  const second = who === 'host' ? restrict() : change(hq);
  world.time.advance(5_000);
  offline.clear();
  world.time.advance(20_000);
  const [kept, dropped] = who === 'host' ? [first, second] : [second, first];
  return { ...scene, rights, shop, stolen, depot, snapshot, invitation, kept, dropped };
}

const records = (node: Node) => node.config().filter((event) => event.type === 'history.rewound');

for (const who of ['host', 'members'] as const)
  t.test(`a rewind of the ${who} lists all changes, gives no right back, and stays on record`, async (t) => {
    const {
      world,
      hq,
      rights,
      shop,
      stolen,
      depot,
      snapshot,
      invitation,
      kept,
      dropped,
      settle,
      untilAccepts,
    } = forked(who);
    const command = { who, repeat: true };
    const head = hq.log.head;
    const plan = hq.running.planRewind(command);
    t.equal(hq.log.head, head, 'a plan changes nothing');
    t.match(plan, { holders: ['host-2'], changes: { length: 605 }, incomplete: { length: 0 } });
    t.same(
      plan.changes.filter(({ repeated }) => repeated).map(({ type }) => type),
      ['credential.revoked', 'peer.removed', 'peer.limited', 'invitation.revoked'],
    );
    t.match(hq.running.holdReason(), /do not reach host-2;/);
    t.throws(
      () => hq.running.rewind({ ...command, approved: 'another' }, OPERATOR),
      /no longer the one that was shown/,
    );
    hq.kill();
    shop.kill();
    hq.start();
    t.same(hq.running.planRewind(command), plan, 'also after a restart, without the holder');
    shop.start();

    hq.running.rewind({ ...command, approved: plan.digest }, OPERATOR);
    stolen.start();
    world.time.advance(10);
    world.until(() => rights.returnedAt(hq) !== undefined, 60_000);
    t.equal(rights.returnedAt(hq), undefined, 'not for a moment');
    t.equal(hq.running.sessions.current(stolen.peerId), undefined);
    t.ok(untilAccepts(hq), 'and it does not wait for the removed branch');
    stolen.kill();
    settle();
    for (const node of [hq, shop, depot]) {
      t.equal(rights.returnedAt(node), undefined);
      t.same([holds(node, kept), holds(node, dropped)], [true, false]);
      t.same(node.views.peers.get(shop.peerId)?.reach, ['10.2.1.0/24']);
      t.ok(node.views.admission().invitations.find(({ id }) => id === invitation)?.revoked);
      t.match(records(node), [
        { actor: OPERATOR.actor, data: { dropped_by: who, changes: 605, reason: 'CHG-7' } },
      ]);
      t.equal(node.local('history.change_dropped').length, 605);
    }

    hq.restoreBackup(snapshot);
    t.ok(untilAccepts(hq));
    t.equal(records(hq).length, 1, 'the record returns after a restore from an older backup');
  });

t.test('--no-repeat gives the rights back, and the record says so', async (t) => {
  const { world, hq, stolen, untilAccepts } = forked('host');
  hq.running.rewind({ who: 'host', repeat: false }, OPERATOR);
  stolen.start();
  world.time.advance(10);
  t.ok(untilAccepts(hq));
  world.time.advance(1_000);
  t.equal(hq.views.peers.get(stolen.peerId)?.membership, 'member');
  t.match(hq.local('history.change_dropped')[1]?.data, { type: 'peer.removed', repeated: false });
});

t.test(
  'a restored host that is given the dropped history first returns to the kept one by itself',
  async (t) => {
    const { world, hq, offline, rights, shop, depot, snapshot, kept, untilAccepts } = forked('members');
    offline.add(shop);
    hq.running.rewind({ who: 'members', repeat: true }, OPERATOR);
    world.time.advance(5_000);
    offline.clear();
    offline.add(depot);
    hq.restoreBackup(snapshot);
    world.time.advance(20_000);
    t.notOk(holds(hq, kept));
    offline.clear();
    world.time.advance(20_000);
    t.ok(untilAccepts(hq));
    t.same([holds(hq, kept), rights.returnedAt(hq), records(hq).length], [true, undefined, 1]);
  },
);

t.test('a host that joined in a lost history is named, and stops no change', async (t) => {
  const { world, hq, branch, change, accepts, untilAccepts } = starScene(2);
  branch();
  const backup = hq.disk();
  const shop = world.nodes.at(-1) as Node;
  shop.kill();
  const late = branch();
  late.kill();
  hq.restoreBackup(backup);
  shop.start();
  t.ok(untilAccepts(hq));
  change(hq);
  late.start();
  world.until(() => !accepts(hq), 30_000);
  t.ok(accepts(hq));
  t.match(hq.running.ownFork(), { holders: ['host-3'], refusesChanges: false });
  const { changes } = hq.running.planRewind({ who: 'members', repeat: true });
  t.equal(
    changes.find(({ type }) => type === 'peer.limited')?.repeated,
    false,
    'that host would be no member',
  );
  hq.running.rewind({ who: 'host', repeat: true }, OPERATOR);
  t.ok(world.until(() => world.converged(), 120_000));
  t.ok(isLimited(hq.views, late.peerId));
});

t.test('a limited member records its rewind', async (t) => {
  const { world, hq, offline, branch, change, settle, untilAccepts } = starScene(5);
  const shop = branch();
  const snapshot = shop.disk();
  change(shop);
  settle();
  offline.add(shop);
  shop.revert(snapshot);
  shop.start();
  world.time.advance(20_000);
  change(shop);
  offline.clear();
  world.time.advance(20_000);
  shop.running.rewind({ who: 'host', repeat: true }, OPERATOR);
  world.time.advance(10);
  t.ok(untilAccepts(shop));
  settle();
  t.equal(records(hq).length, 1);
  t.equal(hq.views.roles().refusals.size, 0);
});
