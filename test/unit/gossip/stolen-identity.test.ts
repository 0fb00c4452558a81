import t, { type Test } from 'tap';
import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import { createSigner, type Signer } from '../../../events/proof/ed25519.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { Position } from '../../../src/vocabulary/brand.ts';
import { createMemoryLog } from '../../simulation/memory-log.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { type Node, SYSTEM_CONTEXT, World } from '../../simulation/world.ts';

const DAY = 86_400_000;
const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');
/** What the thief has instead of its victim's key. */
const STOLEN = createSigner(new Uint8Array(32).fill(99));

const profile = ({ peerId, address }: Node) => ({
  peer_id: peerId,
  public_key: base64(STOLEN.publicKey),
  address,
  endpoints: [`http://${address}`],
});
const admission = (victim: Node): AnyNewEvent => ({
  type: 'peer.admitted',
  entity: victim.peerId,
  data: { ...profile(victim), name: null },
});
const registration = (victim: Node): AnyNewEvent => ({
  type: 'peer.registered',
  entity: victim.peerId,
  data: {
    ...profile(victim),
    name: 'somebody',
    api_access: 'open',
    cluster_id: `clu_01JD${'9'.padStart(22, '0')}`,
    license_id: 'lic_sim',
    version: 'v1.11.0',
  },
});

/** What a host signs that knows of nobody else and whose clock shows yesterday: each event dated right after its last one. */
function signedYesterday(
  world: World,
  author: { readonly node: Node; readonly signer: Signer; readonly past: readonly AnyEvent[] },
  ...events: readonly AnyNewEvent[]
): readonly AnyEvent[] {
  const log = createMemoryLog(
    { origin: author.node.peerId, restored: author.past },
    { signer: author.signer, clock: world.time.clock(() => -DAY), random: seededRandom(7) },
  );
  return log.append(events, SYSTEM_CONTEXT);
}
const ownEvents = ({ log, peerId }: Node) => log.events.filter((event) => event.origin === peerId);
const lieOf = (world: World, evil: Node, victim: Node) =>
  signedYesterday(world, { node: evil, signer: evil.signer, past: ownEvents(evil) }, admission(victim));

/** Takes the place of a host, under its id, with another key or another log. */
function replace(
  world: World,
  host: Node,
  by: { readonly signer?: Signer; readonly events: readonly AnyEvent[] },
) {
  host.kill();
  host.gone = true;
  const log = { head: 0, before: () => by.events };
  return world.add({
    twinOf: Object.create(host, { signer: { value: by.signer ?? host.signer }, log: { value: log } }),
  });
}

/** A cluster that the victim joined after the last event of the one who wants to be it. */
const members = (seed: number, drawnId: boolean) => {
  const world = new World(seed);
  const [a, evil] = world.cluster(2, { drawnId });
  if (a === undefined || evil === undefined) throw new Error('two hosts are needed');
  world.time.advance(60_000);
  // Whoever comes later needs several answers to get from the admission of the one to that of the other.
  for (let change = 0; change < 10; change += 1)
    a.append(
      ...Array.from(
        { length: 500 },
        (): AnyNewEvent => ({ type: 'peer.updated', entity: a.peerId, data: { version: `v${change}` } }),
      ),
    );
  const victim = world.add({ drawnId });
  victim.bootstrap();
  victim.start();
  world.join(a, victim);
  if (!world.until(() => world.converged(), 30_000)) throw new Error('the cluster does not settle');
  return { world, a, evil, victim };
};

const isItself = (t: Test, world: World, victim: Node, at: Node): void => {
  t.equal(at.views.peers.get(victim.peerId)?.public_key, base64(victim.signer.publicKey));
  victim.write('later');
  world.time.advance(10_000);
  t.equal(at.views.peers.get(victim.peerId)?.agent_version, 'later', 'its changes are taken in');
  victim.kill();
  world.time.advance(1_000);
  victim.start();
  world.time.advance(30_000);
  t.equal(at.running.observed(victim.peerId).state, 'active', 'it is known again after a restart');
};

for (const drawnId of [false, true]) {
  const somebody = drawnId ? 'an older peer' : 'a peer';

  t.test(`a newcomer registers ${somebody} with a key of its own, dated yesterday`, async (t) => {
    const { world, a, victim } = members(1, drawnId);
    const newcomer = world.add();
    newcomer.skew = -DAY;
    newcomer.bootstrap();
    newcomer.append(registration(victim), admission(victim));
    newcomer.skew = 0;
    newcomer.start();
    world.joinInvited(newcomer, a, { merge: true });
    world.time.advance(10_000);
    t.equal(a.views.peers.get(victim.peerId)?.name, `host-${victim.index}`);
    isItself(t, world, victim, a);
  });

  t.test(`a member admits ${somebody} with a key of its own, dated before it came`, async (t) => {
    const { world, a, evil, victim } = members(2, drawnId);
    const lie = lieOf(world, evil, victim);
    t.equal(atOnce(a.log.receiving(evil.peerId, evil.signer.publicKey, lie)).kind, 'appended');
    isItself(t, world, victim, a);
    const impostor = replace(world, victim, { signer: STOLEN, events: a.log.events });
    impostor.start();
    world.time.advance(60_000);
    t.equal(impostor.running.sessions.current(a.peerId), undefined, 'nobody can speak in its name');
    t.not(a.running.observed(victim.peerId).state, 'active');
  });

  t.test(`a host that joins is told of ${somebody} by the thief first, history and all`, async (t) => {
    const { world, a, evil, victim } = members(3, drawnId);
    const forged = signedYesterday(world, { node: victim, signer: STOLEN, past: [] }, registration(victim), {
      type: 'peer.updated',
      entity: victim.peerId,
      data: { version: 'forged' },
    });
    const held = [
      ...evil.log.events.filter((event) => event.origin !== victim.peerId),
      ...lieOf(world, evil, victim),
      ...forged,
    ];
    const thief = replace(world, evil, {
      events: held.map((event, index) => ({ ...event, position: (index + 1) as Position })),
    });
    thief.start();
    world.time.advance(30_000);
    const late = world.add({ drawnId });
    late.bootstrap();
    late.start();
    a.slowness = 300;
    victim.slowness = 300;
    world.joinInvited(late, a);
    a.slowness = 0;
    victim.slowness = 0;
    world.time.advance(30_000);
    t.equal(late.running.observed(evil.peerId).state, 'active', 'the thief did speak to it');
    isItself(t, world, victim, late);
  });
}

t.test('an older peer whose place was taken while nobody could contradict gets it back', async (t) => {
  const world = new World(4);
  const [a, evil, b] = world.cluster(3, { drawnId: true });
  if (a === undefined || evil === undefined || b === undefined) throw new Error('three hosts are needed');
  world.until(() => world.converged(), 30_000);
  world.groups = (node) => (node === evil || node === b || node.signer === STOLEN ? 1 : 0);
  const victim = world.add({ drawnId: true });
  victim.bootstrap();
  victim.start();
  world.join(a, victim);
  evil.append(admission(victim));
  world.time.advance(5_000);
  const impostor = world.add({
    twinOf: Object.create(victim, {
      signer: { value: STOLEN },
      log: { value: { head: 0, before: () => b.log.events.filter(({ stream }) => stream === 'config') } },
    }),
  });
  impostor.start();
  world.time.advance(10_000);
  const stolen = b.running.sessions.current(victim.peerId)?.sessionId;
  t.ok(stolen, 'where only the thief was heard, it passes for the peer');
  // The truth comes from others, while the peer itself is away.
  victim.kill();
  world.groups = undefined;
  world.time.advance(30_000);
  t.equal(b.running.sessions.byId(stolen ?? ''), undefined, 'what was agreed with the impostor is over');
  victim.start();
  t.equal(impostor.running.sessions.current(a.peerId), undefined);
  isItself(t, world, victim, b);
});
