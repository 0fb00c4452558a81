/** Every way into a cluster carries the role, in the transaction of the admission. */
import t from 'tap';
import type { Views } from '../../../projections/views.ts';
import { requireTerms, type TermsCommand } from '../../../src/commands/admission-terms.ts';
import type { Decision, DecisionContext } from '../../../src/commands/decision.ts';
import { decideAdmission, decideCreateInvitation } from '../../../src/commands/invitations.ts';
import { decideUpdatePeer } from '../../../src/commands/peers.ts';
import { decideReplacePeer } from '../../../src/commands/replace.ts';
import { decideCreateService } from '../../../src/commands/services.ts';
import { createInvitationSecret } from '../../../src/identity/invitation.ts';
import { hashSecret } from '../../../src/identity/secrets.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { createIds } from '../../../src/vocabulary/ids.ts';
import { type Node, SYSTEM_CONTEXT, World } from '../../simulation/world.ts';

const REACH = ['10.2.0.0/16'];
const LIMITED = { role: 'limited', reach: REACH } as const;

/** A head office, and a limited shop with two uplinks and a service. */
function cluster() {
  const world = new World(1);
  const clock = world.time.clock(() => 0);
  const ids = createIds({ clock, random: world.random });
  const run = <R>(node: Node, decide: (views: Views, context: DecisionContext) => Decision<R>): R => {
    const context = { ...SYSTEM_CONTEXT, now: clock.now(), localPeer: node.peerId, ids, fraction: () => 0 };
    const { events, result } = decide(node.views, { ...context, fence: undefined });
    if (events.length > 0) node.append(...events);
    world.time.advance(1_000);
    return result;
  };
  const host = (): Node => {
    const node = world.add({ version: 'v1.11.0' });
    node.bootstrap();
    node.start();
    return node;
  };
  const hq = host();
  run(hq, (views, at) => decideAdmission(views, true, at));
  const ways = {
    invitation(node: Node, command: TermsCommand) {
      const secret = createInvitationSecret(hq.signer.publicKey, world.random);
      const invitation = { ...command, secretHash: hashSecret(secret), lifetimeMs: 60_000 };
      run(hq, (views, at) => decideCreateInvitation(views, invitation, at));
      return world.tryJoin(node, hq.address, secret);
    },
    'peers add': (node: Node, command: TermsCommand) =>
      world.tryJoin(hq, node.address, undefined, {
        terms: requireTerms(hq.views, command, { localPeer: hq.peerId }),
      }),
  };
  const shop = host();
  ways.invitation(shop, LIMITED);
  run(hq, (views, at) =>
    decideUpdatePeer(views, shop.peerId, { uplinks: ['wan0'], standby_uplinks: ['lte0'] }, at),
  );
  const service = run(hq, (views, at) =>
    decideCreateService(views, { source_peer_id: shop.peerId, target_peer_id: hq.peerId }, at),
  );
  /** The types of the transaction that admitted a peer. */
  const admissionOf = (peer: PeerId): readonly string[] => {
    const own = [...hq.log.read({ stream: 'config' })].filter(({ origin }) => origin === hq.peerId);
    const rest = own.slice(own.findIndex(({ type, entity }) => type === 'peer.admitted' && entity === peer));
    return rest.slice(0, rest.findIndex(({ signature }) => signature) + 1).map(({ type }) => type);
  };
  return { world, run, host, hq, shop, service, ways, admissionOf };
}

for (const way of ['invitation', 'peers add'] as const) {
  t.test(`${way}: a limited member never had other rights`, async (t) => {
    const { world, run, host, hq, ways, admissionOf } = cluster();
    const [honest, eager] = [host(), host()];
    eager.append({ type: 'peer.removed', entity: hq.peerId, data: { peer_id: hq.peerId, last_seq: 0 } });
    for (const node of [honest, eager]) ways[way](node, LIMITED);
    world.time.advance(10_000);
    t.match(admissionOf(honest.peerId), ['peer.admitted', 'peer.limited']);
    for (const { views } of [hq, honest]) t.match(views.peers.get(honest.peerId), LIMITED);
    t.notOk(hq.views.roles().refusals.has(honest.peerId), 'its bootstrap raises no alarm');
    t.equal(hq.views.peers.get(hq.peerId)?.membership, 'member', 'an earlier event does not count');
    t.doesNotThrow(() => run(hq, (views, at) => decideAdmission(views, true, at)));
  });

  t.test(`${way}: a successor has the role, reach, uplinks and services at once`, async (t) => {
    const { world, host, hq, shop, service, ways, admissionOf } = cluster();
    const next = host();
    ways[way](next, { replaces: shop.peerId });
    world.time.advance(10_000);
    for (const { views } of [hq, next]) {
      t.match(views.peers.get(next.peerId), { ...LIMITED, uplinks: ['wan0'], standby_uplinks: ['lte0'] });
      t.equal(views.services.get(service)?.source_peer_id, next.peerId);
      t.equal(views.peers.get(shop.peerId)?.membership, 'removed');
    }
    const types = ['peer.admitted', 'peer.limited', 'service.updated', 'peer.removed', 'peer.uplinks_set'];
    t.same(
      admissionOf(next.peerId).filter((type) => types.includes(type)),
      types,
    );
  });

  t.test(`${way}: a limited member brings no other member`, async (t) => {
    const { world, host, hq, ways } = cluster();
    const [one, other] = [host(), host()];
    world.join(one, other);
    t.match(ways[way](one, LIMITED), { message: /is or was in the cluster|is in use/ });
    t.equal(hq.views.peers.size, 2);
    t.equal(one.views.peers.get(hq.peerId), undefined);
  });
}

t.test('a host of 1.11 cannot join sites that a table connects', async (t) => {
  const { world, host, hq, ways } = cluster();
  hq.append({ type: 'site.services_retired', entity: 'sites', data: {} });
  world.time.advance(1_000);
  for (const way of Object.values(ways)) {
    const old = host();
    t.match(way(old, {}), { message: /Run 'arctic agent upgrade' there/ });
    t.equal(hq.views.peers.get(old.peerId), undefined);
  }
});

t.test(
  'a member that replaces a limited peer becomes limited, and no replacement raises a role',
  async (t) => {
    const { run, host, hq, shop, ways } = cluster();
    const [next, full] = [host(), host()];
    for (const node of [next, full]) ways['peers add'](node, {});
    const replace = (on: Node, old: Node, successor: Node) =>
      run(on, (views, at) =>
        atOnce(
          decideReplacePeer(
            views,
            old.peerId,
            { successor: successor.peerId },
            views.roles().lastSeqOf(old.peerId),
            at,
          ),
        ),
      );
    t.throws(() => replace(next, shop, next), { message: /cannot give itself that role/ });
    replace(hq, shop, next);
    t.match(hq.views.peers.get(next.peerId), { ...LIMITED, uplinks: ['wan0'] });
    replace(hq, full, next);
    t.match(hq.views.peers.get(next.peerId), LIMITED);
  },
);
