import t from 'tap';
import { type Node, SYSTEM_CONTEXT, World } from '../../simulation/world.ts';

function restoreOnNewMachine(node: Node, position: number): void {
  node.restore(position);
  node.marked = undefined;
  const data = { backup_created_at: '2026-01-01T00:00:00.000Z', position };
  node.append({ type: 'log.restored', entity: node.peerId, data });
  node.start();
}

/** `b` has written an event after its backup, and is restored where it reaches nobody. */
function restoredAlone(backupOf: (node: Node) => number = (node) => node.log.head) {
  const world = new World(1);
  const [a, b] = world.cluster(2) as [Node, Node];
  const backup = backupOf(b);
  b.write('after the backup');
  world.until(() => world.converged(), 10_000);
  world.groups = (node) => node.index;
  restoreOnNewMachine(b, backup);
  return { world, a, b };
}

function restart(world: World, node: Node): void {
  node.kill();
  node.start();
  world.time.advance(60_000);
}

t.test('a restored host refuses changes until a member has answered, across restarts', async (t) => {
  const { world, a, b } = restoredAlone();
  restart(world, b);
  t.match(b.running.holdReason(), /restored from a backup.*no response from host-0.*arctic cluster resume/);
  world.groups = undefined;
  t.ok(world.until(() => b.running.holdReason() === undefined, 60_000));
  b.write('after the restore');
  world.time.advance(2_000);
  t.ok(world.converged());
  t.equal(a.views.forks.size, 0);
  t.match(b.local('log.resumed'), [{ data: { caught_up_with: a.peerId } }]);
  a.kill();
  restart(world, b);
  t.equal(b.running.holdReason(), undefined, 'the restore is over for good');
});

t.test('a backup from before the first join waits too', async (t) => {
  const { world, a, b } = restoredAlone(() => 3);
  restart(world, b);
  t.match(b.running.holdReason(), /this host knows no member yet.*arctic peers add/);
  world.groups = undefined;
  t.equal(world.tryJoin(b, a.address), a.peerId);
  t.ok(world.until(() => world.converged() && b.running.holdReason() === undefined, 10_000));
  t.equal(a.views.forks.size, 0);
});

t.test('peers add finds a member that has moved since the backup, and names it', async (t) => {
  const { world, a, b } = restoredAlone();
  Object.assign(a, { address: '10.9.9.9:8080' });
  Object.assign(b, { address: '10.9.9.8:8080' });
  world.groups = undefined;
  world.time.advance(60_000);
  t.match(world.tryJoin(b, a.address), {
    message: 'peer already exists in cluster',
    details: [
      {
        message: /is the member host-0, recorded at 10.0.0.0:8080.*peers update \w+ --address 10.9.9.9:8080/,
      },
    ],
  });
  t.ok(world.until(() => b.running.holdReason() === undefined, 10_000));
});

t.test('an operator can declare that no member is left, once all were tried', async (t) => {
  const { world, b } = restoredAlone();
  t.throws(() => b.running.resume(SYSTEM_CONTEXT), /has just started/);
  world.time.advance(20_000);
  t.equal(b.running.resume(SYSTEM_CONTEXT), true);
  restart(world, b);
  t.equal(b.running.holdReason(), undefined);
  t.equal(b.running.resume(SYSTEM_CONTEXT), false);
});

t.test('members learn that a host cannot store events, and that it can again', async (t) => {
  const world = new World(1);
  const [a, b] = world.cluster(2) as [Node, Node];
  const { receiving } = b.log;
  b.log.receiving = () => {
    throw new Error('database or disk is full');
  };
  a.write('a change');
  t.ok(world.until(() => a.running.observed(b.peerId).unwritable === true, 5_000));
  b.log.receiving = receiving;
  t.ok(world.until(() => a.running.observed(b.peerId).unwritable === false, 5_000));
});
