import t from 'tap';
import { createIds } from '../../../events/ids.ts';
import { Fold } from '../../../projections/fold.ts';
import type { Views } from '../../../projections/views.ts';
import type { Decision, DecisionContext } from '../../../src/commands/decision.ts';
import {
  decideAdmission,
  decideCreateInvitation,
  decideRevokeInvitation,
  isClosed,
} from '../../../src/commands/invitations.ts';
import { REFUSALS_A_MINUTE } from '../../../src/gossip/parameters.ts';
import { createInvitationSecret } from '../../../src/identity/invitation.ts';
import { hashSecret } from '../../../src/identity/secrets.ts';
import { type Node, SYSTEM_CONTEXT, World } from '../../simulation/world.ts';

function closedCluster() {
  const world = new World(1);
  const { random } = world;
  const clock = world.time.clock(() => 0);
  const ids = createIds({ clock, random });
  const run = <R>(node: Node, decide: (views: Views, context: DecisionContext) => Decision<R>): R => {
    const context = {
      ...SYSTEM_CONTEXT,
      now: clock.now(),
      localPeer: node.peerId,
      ids,
      fraction: () => 0,
      fence: undefined,
    };
    const { events, result } = decide(node.views, context);
    node.append(...events);
    world.time.advance(1_000);
    return result;
  };
  const host = (version = 'v1.5.0'): Node => {
    const node = world.add({ version });
    node.bootstrap();
    node.start();
    return node;
  };
  const setClosed = (node: Node, closed: boolean) =>
    run(node, (views, at) => decideAdmission(views, closed, at));
  const [a, b] = [host(), host()];
  world.join(b, a);
  setClosed(a, true);
  const invite = () => {
    const secret = createInvitationSecret(a.signer.publicKey, random);
    const command = { secretHash: hashSecret(secret), lifetimeMs: 60_000 };
    return { secret, id: run(a, (views, at) => decideCreateInvitation(views, command, at)) };
  };
  return { world, a, b, host, run, invite, setClosed };
}

t.test('each member refuses a host that has only the license, and records the attempt', async (t) => {
  const { world, a, b, host } = closedCluster();
  const stranger = host();
  for (const member of [a, b]) {
    t.match(world.tryJoin(stranger, member.address), {
      message: /requires an invitation.*arctic peers invite/,
    });
    t.match(member.local('handshake.failed'), [
      { entity: stranger.peerId, data: { reason: /from 10\.0\.0\.2/ } },
    ]);
    t.equal(member.views.peers.size, 2);
  }
  t.same(Object.keys(stranger.log.versionVector()), [stranger.peerId], 'it has received no event');
  for (let i = 0; i < REFUSALS_A_MINUTE; i += 1) world.tryJoin(stranger, a.address);
  t.equal(a.local('handshake.failed').length, REFUSALS_A_MINUTE, 'retries do not fill the log');
  t.equal(world.join(b, stranger), stranger.peerId, 'an operator can add it on a member');
});

t.test('an invitation admits one host, at its issuer, until it expires or is revoked', async (t) => {
  const { world, a, b, host, run, invite } = closedCluster();
  const [first, second] = [host(), host()];
  const [used, revoked, expired] = [invite(), invite(), invite()];
  t.match(world.tryJoin(first, b.address, used.secret), { message: /did not issue the invitation/ });
  t.equal(world.tryJoin(first, a.address, used.secret), a.peerId);
  run(b, (views, at) => decideRevokeInvitation(views, revoked.id, at));
  world.time.advance(60_000);
  for (const [secret, message] of [
    [used.secret, /was already used/],
    [revoked.secret, /was revoked/],
    [expired.secret, /has expired/],
    [createInvitationSecret(a.signer.publicKey, world.random), /is unknown/],
  ] as const)
    t.match(world.tryJoin(second, a.address, secret), { message });
  t.equal(b.running.observed(first.peerId).state, 'active', 'the other members accept the new host');
  t.match(b.views.admission().invitations, [
    { used_by: first.peerId },
    { revoked: true },
    { id: expired.id },
  ]);
  t.notMatch(JSON.stringify([a.log.events, first.log.events, a.reports]), used.secret);

  const reversed = new Fold();
  for (const event of a.config().toReversed()) reversed.apply(event);
  t.same(
    Fold.decode(reversed.encode()).admission(),
    a.views.admission(),
    'in any order, and from a snapshot',
  );
});

t.test('an invitation does not admit a stranger that joined the new host first', async (t) => {
  const { world, a, host, invite } = closedCluster();
  const [invited, stranger] = [host(), host()];
  world.join(stranger, invited);
  t.match(world.tryJoin(invited, a.address, invite().secret), {
    message: new RegExp(`${stranger.peerId} would join too.*bootstrap it again$`),
  });
  t.equal(a.views.peers.size, 2);
});

t.test('neither the history nor the version of a new host opens the cluster', async (t) => {
  const { world, a, host, setClosed } = closedCluster();
  const reopened = host();
  setClosed(reopened, true);
  setClosed(reopened, false);
  world.join(a, reopened);
  t.ok(isClosed(a.views) && isClosed(reopened.views));

  const old = host('v1.4.0');
  t.match(world.tryJoin(a, old.address), { message: /host-3 runs v1.4.0/ });
  t.equal(old.views.peers.size, 1, 'the refusal changes nothing there');
  setClosed(a, false);
  world.join(old, a);
  t.throws(() => setClosed(a, true), /peer host-3 runs v1.4.0/);
});
