import t from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { samplesFor } from '../../../fixtures/histories/samples.ts';
import { Fold } from '../../../projections/fold.ts';
import type { Views } from '../../../projections/views.ts';
import type { Decision, DecisionContext } from '../../../src/commands/decision.ts';
import {
  decideAdmission,
  decideCreateInvitation,
  decideRevokeInvitation,
} from '../../../src/commands/invitations.ts';
import { decideLeave, decideRemovePeer } from '../../../src/commands/peers.ts';
import { UNCLAIMED_MS } from '../../../src/commands/unclaimed.ts';
import { inventoryDigest } from '../../../src/gossip/inventory.ts';
import { GOSSIP_PATH } from '../../../src/gossip/messages.ts';
import { LAST_WAIT, PULL_EVENTS, REFUSALS_A_MINUTE } from '../../../src/gossip/parameters.ts';
import { createInvitationSecret } from '../../../src/identity/invitation.ts';
import { hashSecret } from '../../../src/identity/secrets.ts';
import { createIds } from '../../../src/vocabulary/ids.ts';
import { type Node, SYSTEM_CONTEXT, World } from '../../simulation/world.ts';

const isClosed = (views: Views): boolean => views.admission().closures.length > 0;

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
  const host = (version = 'v2.0.0'): Node => {
    const node = world.add({ version });
    node.bootstrap();
    node.start();
    return node;
  };
  const [a, b] = [host(), host()];
  world.join(b, a);
  run(a, (views, at) => decideAdmission(views, true, at));
  const invite = () => {
    const secret = createInvitationSecret(a.signer.publicKey, random);
    const command = { secretHash: hashSecret(secret), lifetimeMs: 60_000 };
    return { secret, id: run(a, (views, at) => decideCreateInvitation(views, command, at)) };
  };
  return { world, a, b, host, run, invite };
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
    message: new RegExp(`${stranger.peerId} is or was in the cluster of the new host.*--merge`),
  });
  t.equal(a.views.peers.size, 2);
});

for (const past of ['left', 'was removed', 'is a removed member'] as const)
  t.test(`an invitation does not admit a host with a stranger that ${past}`, async (t) => {
    const { world, a, host, run, invite } = closedCluster();
    const [invited, stranger, clean] = [host(), host(), host()];
    if (past === 'is a removed member') {
      const bootstrapped = stranger.log.head;
      world.join(a, stranger);
      run(a, (views, at) => decideRemovePeer(views, stranger.peerId, 99, at));
      stranger.restore(bootstrapped);
      stranger.marked = undefined;
      stranger.start();
    }
    world.join(stranger, invited);
    if (past === 'left') run(stranger, decideLeave);
    if (past === 'was removed') run(invited, (views, at) => decideRemovePeer(views, stranger.peerId, 99, at));
    const { secret } = invite();
    const before = a.config().length;
    world.tryJoin(invited, a.address, secret);
    t.match(a.local('handshake.failed').find(({ entity }) => entity === invited.peerId)?.data, {
      reason: stranger.peerId,
    });
    t.equal(a.config().length, before, 'the cluster took no event');
    t.notOk(invited.log.versionVector()[a.peerId], 'and gave none');
    world.tryJoin(clean, a.address, secret);
    t.equal(clean.digest(), a.digest(), 'the invitation still admits a clean host');
  });

for (const way of ['a token', 'a token whose answer is lost', 'an operator'] as const)
  t.test(`a host admitted by ${way} admits nobody before it has the history`, async (t) => {
    const { world, a, host, invite } = closedCluster();
    const [invited, stranger] = [host(), host()];
    const { secret } = invite();
    const cut = () => {
      world.groups = (node) => Number(node === invited || node === stranger);
    };
    world.tap = ({ path, body }, from, to) => {
      if (way === 'a token whose answer is lost' && Buffer.from(body).includes('"confirm"')) cut();
      return path === GOSSIP_PATH && [from, to].includes(invited) ? new Uint8Array() : body;
    };
    if (way === 'an operator') world.tryJoin(a, invited.address);
    else world.tryJoin(invited, a.address, secret);
    t.same([a.views.peers.get(invited.peerId)?.membership, isClosed(invited.views)], ['member', false]);
    cut();
    world.tap = undefined;
    invited.kill();
    invited.start();
    world.time.advance(30_000);
    t.match(world.tryJoin(stranger, invited.address), { message: /is joining another cluster/ });
    t.match(invited.running.holdReason(), /is joining a cluster/, 'and changes nothing');
    if (way !== 'a token whose answer is lost')
      t.match(world.tryJoin(invited, stranger.address), { message: /is joining a cluster/ });
    world.groups = undefined;
    t.ok(
      world.until(() => isClosed(invited.views), 120_000),
      'the join completes by itself',
    );
    t.ok(world.until(() => invited.running.holdReason() === undefined, 10_000));
    t.equal(a.views.peers.get(stranger.peerId), undefined);
  });

t.test('a host waits for its own admission, which follows the closure in a long log', async (t) => {
  const { world, a, host, invite } = closedCluster();
  for (let n = 0; n < 2 * PULL_EVENTS; n += 1) a.write(`change ${n}`);
  const invited = host();
  world.tap = ({ body }, from, to) =>
    [from, to].includes(invited) && isClosed(invited.views) ? new Uint8Array() : body;
  world.tryJoin(invited, a.address, invite().secret);
  t.ok(isClosed(invited.views));
  t.match(invited.running.holdReason(), /still fetching the log from host-0/);
  t.equal(invited.running.joiningThrough(), a.peerId);
  world.tap = undefined;
  t.ok(world.until(() => invited.running.joiningThrough() === undefined, 120_000));
  t.equal(invited.log.read({ entity: invited.peerId, types: ['peer.admitted'] }).length, 1);
});

t.test("a join lasts while the other members' events are arriving", async (t) => {
  const { world, a, b, host, invite } = closedCluster();
  const events = 3 * PULL_EVENTS;
  for (let n = 0; n < events; n += 1) b.write(`change ${n}`);
  t.ok(world.until(() => world.converged(), 60_000));
  const invited = host();
  world.blocked.add(`${b.index}>${invited.index}`);
  const { secret } = invite();
  // Longer than an ordinary request may take.
  world.tap = ({ body }) => {
    if (invited.views.peers.get(b.peerId)) invited.slowness = 7_000;
    return body;
  };
  world.tryJoin(invited, a.address, secret);
  t.ok(world.until(() => invited.running.joiningThrough() === undefined, 120_000));
  t.ok((invited.log.versionVector()[b.peerId] ?? 0) > events);
});

t.test('the request to join gets its answer in time while a long log keeps arriving', async (t) => {
  const { world, a, host, invite } = closedCluster();
  for (let n = 0; n < 4 * PULL_EVENTS; n += 1) a.write(`change ${n}`);
  const [invited, { secret }] = [host(), invite()];
  world.tap = ({ body }) => {
    if (isClosed(invited.views)) invited.slowness = 7_000;
    return body;
  };
  const begun = world.time.now;
  t.equal(world.tryJoin(invited, a.address, secret), a.peerId);
  t.ok(world.time.now - begun <= LAST_WAIT + 7_000, `after ${world.time.now - begun} ms`);
  t.equal(invited.running.joiningThrough(), a.peerId);
  t.ok(world.until(() => invited.running.joiningThrough() === undefined, 120_000));
});

for (const end of ['a refusal', 'an operator'] as const)
  t.test(`${end} ends a join that the member has never seen`, async (t) => {
    const { world, a, host, invite } = closedCluster();
    const [invited, { secret }] = [host(), invite()];
    world.tap = ({ body }) => {
      if (!Buffer.from(body).includes('"confirm"')) return body;
      a.kill();
      return body;
    };
    world.tryJoin(invited, a.address, secret);
    t.match(invited.running.holdReason(), /has not responded/);
    world.tap = undefined;
    a.start();
    world.time.advance(120_000);
    if (end === 'an operator') t.ok(invited.running.resume(SYSTEM_CONTEXT));
    else t.match(world.tryJoin(invited, a.address, secret), { message: /has expired/ });
    t.equal(invited.running.holdReason(), undefined);
  });

t.test('a refused token leaves a host unclaimed', async (t) => {
  const { world, a, b, host } = closedCluster();
  const refused = host();
  world.tryJoin(refused, a.address, createInvitationSecret(a.signer.publicKey, world.random));
  t.equal(world.join(b, refused), refused.peerId);
});

t.test('a preview admits nobody, and its approval covers only the listed cluster', async (t) => {
  const { world, a, host } = closedCluster();
  const [added, stranger] = [host(), host()];
  const digestOf = (from: Node, to: Node): string | undefined => {
    let digest: string | undefined;
    world.tryJoin(from, to.address, undefined, {
      preview(items) {
        digest = items && inventoryDigest(items);
      },
    });
    return digest;
  };
  t.equal(digestOf(stranger, a), undefined, 'a closed cluster lists nothing for the license alone');
  const approved = digestOf(a, added);
  t.same(
    [a, added].map(({ views }) => views.peers.size),
    [2, 1],
  );
  added.write('changed');
  t.match(world.tryJoin(a, added.address, undefined, { approved }), { code: 'CONFLICT' });
  t.same(
    [a, added].map(({ views }) => views.peers.size),
    [2, 1],
  );
  t.equal(world.tryJoin(a, added.address, undefined, { approved: digestOf(a, added) }), added.peerId);
});

const credential = (client_id: string, shared = false): AnyNewEvent => ({
  type: 'credential.created',
  entity: client_id,
  data: { client_id, secret_hash: hashSecret(client_id), scopes: ['admin'], license_id: 'lic_sim', shared },
});
const [ROOT, CONTRACTOR] = [`cli_${'1'.repeat(26)}`, `cli_${'2'.repeat(26)}`];
const service = (node: Node): AnyNewEvent => {
  const sample = samplesFor({ 1: '', 2: '' }).find(({ type }) => type === 'service.created');
  return { type: sample.type, entity: sample.entity, data: { ...sample.data, source_peer_id: node.peerId } };
};

t.test('the license suffices to add a host only while that host is unclaimed', async (t) => {
  const { world, a, host, run } = closedCluster();
  const [closed, inUse, inviting, late, timely] = [host(), host(), host(), host(), host()];
  world.invite(inviting);
  run(closed, (views, at) => decideAdmission(views, true, at));
  inUse.append(service(inUse));
  late.skew = UNCLAIMED_MS;
  for (const { address, views } of [closed, inUse, inviting, late]) {
    t.match(world.tryJoin(a, address), { message: /in use, or was bootstrapped more than 24 hours ago/ });
    t.equal(views.peers.size, 1);
  }
  t.equal(world.join(a, timely), timely.peerId);
  t.throws(() => run(a, (views, at) => decideAdmission(views, false, at)), /no longer be opened/);
});

for (const way of ['an address', 'a token'] as const)
  for (const merge of [false, true])
    t.test(`a join by ${way} keeps other credentials than root's only in a merge: ${merge}`, async (t) => {
      const { world, a, b, host, invite } = closedCluster();
      const guest = host();
      guest.append(credential(ROOT, true), credential(CONTRACTOR));
      // The revocation must not wait for the guest.
      world.tap = ({ body }) => {
        if (!merge && a.views.credentials.get(CONTRACTOR)?.revoked === false)
          t.fail('it was valid for a while');
        return body;
      };
      if (way === 'a token') world.tryJoin(guest, a.address, invite().secret, { merge });
      else world.tryJoin(a, guest.address, undefined, { merge });
      t.ok(world.until(() => world.converged(), 60_000));
      t.same(
        [ROOT, CONTRACTOR].map((id) => b.views.credentials.get(id)?.revoked),
        [false, !merge],
      );
    });

t.test('a bootstrap from the network gives no credential in the cluster', async (t) => {
  const { world, a } = closedCluster();
  const guest = world.add({ version: 'v2.0.0' });
  const append = guest.log.append.bind(guest.log);
  guest.append = (...events) =>
    append(events, { ...SYSTEM_CONTEXT, actor: { kind: 'system', id: null, address: '192.0.2.7' } });
  guest.bootstrap();
  guest.append(credential(ROOT, true));
  guest.start();
  world.join(a, guest);
  t.equal(a.views.credentials.get(ROOT)?.revoked, true);
});

t.test('services and peers join only in a merge', async (t) => {
  const { world, a, host, invite } = closedCluster();
  const [guest, other] = [host(), host()];
  const { secret } = invite();
  world.join(guest, other);
  const lone = host();
  lone.append(service(lone));
  t.match(world.tryJoin(lone, a.address, secret), { message: /has services of its own.*--merge/ });
  t.match(world.tryJoin(guest, a.address, secret), { message: /is or was in the cluster.*--merge/ });
  t.equal(world.tryJoin(guest, a.address, secret, { merge: true }), a.peerId);
  t.ok(world.until(() => a.views.peers.size === 4, 60_000));
});

t.test('a member of 1.11 gets the event that closes the cluster', async (t) => {
  const { world, host } = closedCluster();
  const [first, second, old] = [host(), host(), host('v1.11.0')];
  world.join(first, second);
  t.notOk(isClosed(first.views));
  world.join(first, old);
  t.ok(isClosed(old.views));
});
