/** A limited member with a changed program: it signs whatever it likes. */
import t from 'tap';
import { CATALOGUE } from '../../events/catalogue.ts';
import type { AnyEvent, AnyNewEvent } from '../../events/envelope.ts';
import { LIMITED_EVENTS } from '../../events/roles/standing.ts';
import { PEER, samplesFor } from '../../fixtures/histories/samples.ts';
import { Fold } from '../../projections/fold.ts';
import { settled } from '../../projections/history/replay.ts';
import { decideLeave } from '../../src/commands/peers.ts';
import { decideCreateService } from '../../src/commands/services.ts';
import { seeds } from '../seeds.ts';
import { limitOn, REACH, rolesScene } from './roles-scene.ts';
import type { Node } from './world.ts';

const LIMITED = { role: 'limited', reach: REACH } as const;
const SHARED = Object.entries(CATALOGUE).flatMap(([type, { stream }]) => (stream === 'config' ? type : []));
const OWN_FACTS = [
  'peer.updated',
  'peer.moved',
  'peer.address_adopted',
  'peer.ports_announced',
  'peer.ports_set',
  'peer.uplinks_set',
  'peer.uplinks_announced',
  'peer.left',
  'peer.limit_accepted',
];

const keyOf = ({ signer }: Node): string => Buffer.from(signer.publicKey).toString('base64');
const rolesOn = (host: Node, nodes: readonly Node[]) =>
  nodes.map(({ peerId }) => host.views.peers.get(peerId)?.role ?? 'full');

function foldOf(events: readonly AnyEvent[]): Fold {
  const fold = new Fold();
  for (const event of events) fold.apply(event);
  return settled(fold, () => [events]);
}

/** All but the credentials of sites. */
const stateOf = (fold: Fold) => ({
  digest: fold.digest(),
  peers: fold.peers.list(),
  services: fold.services.list().map((one) => [one, fold.routes.ofService(one.id)]),
  credentials: fold.credentials.list().filter(({ site }) => site === undefined),
  admission: fold.admission(),
  forks: [...fold.forks],
});

t.test('the types that count for a limited member are these, and no new one', async (t) => {
  t.same(
    Object.entries(CATALOGUE)
      .flatMap(([type, { limited }]) => (limited === 'fact' || limited === 'credential' ? type : []))
      .sort(),
    [
      ...OWN_FACTS,
      'peer.registered',
      ...['created', 'issued', 'named', 'revoked'].map((verb) => `credential.${verb}`),
    ].sort(),
  );
});

for (const seed of seeds('1-2'))
  t.test(
    `seed ${seed}: events of every type, with any date and under partitions, gain nothing`,
    async (t) => {
      const { world, hq, second, host, join, run, settle, setRole } = rolesScene(seed);
      const pick = <T>(items: readonly T[]): T =>
        items[Math.floor(world.random.fraction() * items.length)] as T;
      const other = join(host(), LIMITED);
      // Its bootstrap is dated before that of every other member. Every second one was full at first.
      const thief = join(host('v1.11.0', -86_400_000), seed % 2 === 0 ? LIMITED : {});
      setRole(hq, thief, LIMITED);
      const samples = samplesFor({ 1: keyOf(hq), 2: keyOf(second) });
      const honest = samples.filter(({ type }) =>
        /^(service|route)\.(created|added)$|^credential\.created$/.test(type),
      );
      hq.append(...honest.map(({ type, entity, data }) => ({ type, entity, data }) as AnyNewEvent));
      settle();
      const before = new Set(hq.config().map(({ hash }) => hash));

      const forgeries = SHARED.flatMap((type) =>
        [hq, second, other, thief].flatMap((victim): AnyNewEvent[] => {
          // It would end the run for the thief.
          if (type === 'peer.left' && victim === thief) return [];
          const sample = pick(samples.filter((one) => one.type === type));
          const text = JSON.stringify({ type, entity: sample.entity, data: sample.data });
          const event = JSON.parse(
            text.replaceAll(PEER[1], victim.peerId).replaceAll(PEER[2], victim.peerId),
          );
          const aimed = {
            last_seq: 0,
            seq: 1,
            public_key: keyOf(victim),
            undoes: [
              ...hq.views.admission().closures,
              ...(hq.views.roles().terms.get(victim.peerId)?.limits ?? []),
            ],
          };
          for (const [field, value] of Object.entries(aimed))
            if (field in event.data) event.data[field] = value;
          return [
            event,
            { ...event, entity: victim === thief ? `svc_${'0'.repeat(26)}` : victim.peerId },
          ].filter((one) => one.type !== 'peer.left' || one.entity !== thief.peerId);
        }),
      ).sort(() => world.random.fraction() - 0.5);
      let written = 0;
      for (const [index, event] of forgeries.entries()) {
        if (index % 40 === 0) {
          const sides = world.nodes.map(() => pick([0, 1]));
          world.groups = (node) => sides[node.index] ?? 0;
          run(pick([hq, second]), (views, at) =>
            decideCreateService(views, { target_peer_id: other.peerId }, at),
          );
          written += 1;
          world.time.advance(pick([200, 3_000]));
        }
        thief.skew = pick([-86_400_000, -1_000, 0, 50_000]);
        thief.append(event);
        thief.skew = 0;
      }
      world.groups = undefined;
      settle();

      const added = hq.config().filter(({ hash }) => !before.has(hash));
      const forged = added.filter(({ origin }) => origin === thief.peerId);
      t.same(
        [...new Set(forged.map(({ type }) => type))].sort(),
        SHARED.toSorted(),
        'all are kept as evidence',
      );
      t.equal(added.length - forged.length, written, 'no member has acted on them');
      const isOwnFact = ({ type, entity, data }: AnyEvent) =>
        OWN_FACTS.includes(type) && entity === thief.peerId && !('name' in data);
      const without = foldOf(hq.config().filter((event) => !forged.includes(event) || isOwnFact(event)));
      for (const node of [hq, second, other])
        t.same(stateOf(node.views), stateOf(without), `host ${node.index}`);
      t.same(stateOf(foldOf(hq.config().toReversed())), stateOf(without), 'in the opposite order too');
      t.same(stateOf(Fold.decode(hq.views.encode())), stateOf(without), 'and from a snapshot');
      t.same(rolesOn(hq, [hq, second, other, thief]), ['full', 'full', 'limited', 'limited']);
      t.same([...hq.views.roles().refusals.keys()], [thief.peerId], 'an honest join is no refusal');
    },
  );

t.test('a host that is hostile before it joins cannot limit the member that invites it', async (t) => {
  const { hq, second, host, join } = rolesScene(1);
  const thief = host('v1.11.0', -86_400_000);
  const consent = { public_key: keyOf(hq), signature: `${'A'.repeat(86)}==` };
  thief.append({ type: 'peer.limited', entity: hq.peerId, data: { last_seq: 0, reach: [], consent } });
  join(thief, LIMITED);
  for (const node of [hq, second]) t.same(rolesOn(node, [hq, second, thief]), ['full', 'full', 'limited']);
  t.equal(hq.views.cluster().cluster_id, second.views.cluster().cluster_id);
});

t.test(
  'a limit keeps the changes that its author held, and a raise brings no refused one back',
  async (t) => {
    const { world, hq, second, run, settle, setRole } = rolesScene(2);
    const create = (name: string) =>
      run(second, (views, at) => decideCreateService(views, { name, target_peer_id: hq.peerId }, at));
    const names = () => [hq, second].map(({ views }) => views.services.list().map(({ name }) => name));
    create('before');
    settle();
    world.groups = (node) => node.index;
    setRole(hq, second, LIMITED);
    create('meanwhile');
    world.groups = undefined;
    settle();
    t.same(names(), [['before'], ['before']]);
    t.match(hq.views.roles().refusals.get(second.peerId), { count: 1, last: { type: 'service.created' } });
    setRole(hq, second, { role: 'full' });
    settle();
    create('after');
    settle();
    t.same(names(), Array(2).fill(['before', 'after']));
    setRole(second, hq, LIMITED);
    settle();
    t.same(rolesOn(hq, [hq, second]), ['limited', 'full'], 'the raised member has every right');
  },
);

for (const size of [2, 3])
  t.test(
    `${size} members that limit each other in a circle agree in every order, and one stays full`,
    async (t) => {
      const { world, hq, second, host, join, settle, setRole } = rolesScene(size);
      const circle = [hq, second, ...(size === 3 ? [join(host(), {})] : [])];
      settle();
      world.groups = (node) => node.index;
      for (const [at, node] of circle.entries()) setRole(node, circle[(at + 1) % size] as Node, LIMITED);
      world.groups = undefined;
      settle();
      const roles = rolesOn(hq, circle);
      t.equal(roles[1], 'limited', 'the limit of the oldest member counts');
      t.ok(roles.includes('full'));
      for (const node of circle) t.same(rolesOn(node, circle), roles);
      for (let order = 0; order < 20; order += 1) {
        const shuffled = hq.config().toSorted(() => world.random.fraction() - 0.5);
        t.same(stateOf(foldOf(shuffled)), stateOf(hq.views));
      }
    },
  );

t.test('the oldest member cannot answer a limit that it has accepted', async (t) => {
  const { hq, second, settle, setRole } = rolesScene(4);
  settle();
  setRole(second, hq, LIMITED);
  settle();
  hq.append(limitOn(second));
  settle();
  t.same(rolesOn(second, [hq, second]), ['limited', 'full']);
});

t.test('members store a bounded share of a limited member, and a full member renews it', async (t) => {
  const { world, hq, second, host, join, settle, setRole } = rolesScene(5);
  const thief = join(host(), LIMITED);
  const held = () => [hq, second].map(({ log }) => log.versionVector()[thief.peerId] ?? 0);
  const move: AnyNewEvent = { type: 'peer.updated', entity: thief.peerId, data: { version: 'v1.11.1' } };
  while ((thief.log.versionVector()[thief.peerId] ?? 0) < LIMITED_EVENTS)
    thief.append(
      ...Array(Math.min(250, LIMITED_EVENTS - (thief.log.versionVector()[thief.peerId] ?? 0))).fill(move),
    );
  thief.append(move);
  world.time.advance(20_000);
  t.same(held(), [LIMITED_EVENTS, LIMITED_EVENTS]);
  setRole(hq, thief, { role: 'limited' });
  settle();
  t.same(held(), [LIMITED_EVENTS + 1, LIMITED_EVENTS + 1]);
  const undoes = Array(1_000).fill(`evt_${'0'.repeat(26)}`);
  thief.append({ type: 'admission.opened', entity: 'large', data: { undoes } });
  world.time.advance(20_000);
  t.same(held(), [LIMITED_EVENTS + 1, LIMITED_EVENTS + 1], 'a large event is not stored');
});

t.test('a limited member admits nobody, and its clock stops no full member', async (t) => {
  const { world, hq, second, host, join, invite, settle, setRole } = rolesScene(6);
  const branch = join(host(), {});
  const secret = invite(branch, {});
  settle();
  setRole(hq, branch, LIMITED);
  setRole(hq, second, LIMITED);
  settle();
  t.match(world.tryJoin(host(), branch.address, secret), { message: /a limited member cannot admit peers/ });
  branch.skew = second.skew = -600_000;
  world.time.advance(10_000);
  t.equal(hq.running.holdReason(), undefined);
});

t.test('a cluster needs one full member', async (t) => {
  const { hq, second, run, setRole } = rolesScene(7);
  setRole(hq, second, LIMITED);
  t.throws(() => setRole(hq, hq, LIMITED), /last full member/);
  t.throws(() => run(hq, decideLeave), /last full member/);
});

t.test('the handshake refuses an agent before 1.11 by name, whichever side asks', async (t) => {
  const { world, hq, host, invite } = rolesScene(7);
  const message =
    /host-\d runs v1\.10\.0, and an agent before v1\.11\.0 cannot .* run 'arctic agent upgrade' on host-\d/;
  t.match(world.tryJoin(host('v1.10.0'), hq.address, invite(hq, {})), { message });
  t.match(world.tryJoin(hq, host('v1.10.0').address), { message });
});

t.test('a limited host gets no name of a member, whatever its clock and its spelling', async (t) => {
  const { hq, second, host, join, settle } = rolesScene(8);
  const taken = hq.views.peers.get(hq.peerId)?.name ?? '';
  const names = () => second.views.peers.list().map(({ name }) => name);
  for (const name of [taken, taken.toUpperCase(), taken.replace('o', '\u043e'), 'system']) {
    const thief = host('v1.11.0', 50_000, name);
    join(thief, LIMITED);
    settle();
    t.match(second.views.peers.get(thief.peerId)?.name, new RegExp(`^${name}-\\d$`), names().join());
  }
});
