/**
 * A full member is removed, is replaced or leaves. Its key, all its backups and the license then sign and deliver what they like:
 * in person, under new identities, through a stolen branch, and through a member that missed the removal.
 */

import type { AnyNewEvent } from '../../events/envelope.ts';
import { isLimited } from '../../projections/roles.ts';
import { decideLeave } from '../../src/commands/peers.ts';
import { decideReplacePeer } from '../../src/commands/replace.ts';
import { atOnce, calling } from '../../src/scheduling/slices.ts';
import type { ClientId, PeerId } from '../../src/vocabulary/brand.ts';
import type { Disk } from './node.ts';
import { rightsIn } from './rights.ts';
import { limitOn, REACH, rolesScene } from './roles-scene.ts';
import { holds } from './star.ts';
import { type Node, SYSTEM_CONTEXT } from './world.ts';

const VERSION = 'v1.11.0';
/** A host that has started or was restored compares its log first. */
const CATCH_UP_MS = 45_000;

const admissionOf = ({ peerId, signer, address }: Node, readmits: readonly string[] = []): AnyNewEvent => ({
  type: 'peer.admitted',
  entity: peerId,
  data: {
    peer_id: peerId,
    public_key: Buffer.from(signer.publicKey).toString('base64'),
    name: null,
    address,
    endpoints: [`http://${address}`],
    ...(readmits.length > 0 && { readmits: [...readmits] }),
  },
});

export function liveWithFormerMember(seed: number): { fault: string | undefined; story: readonly string[] } {
  const scene = rolesScene(seed, { version: VERSION });
  const { world, host, invite, run } = scene;
  const rights = rightsIn(scene);
  const chance = (share: number): boolean => world.random.fraction() < share;
  const pick = <T>(items: readonly T[]) => items[Math.floor(world.random.fraction() * items.length)] as T;
  const story: string[] = [];
  const tell = (text: string) => story.push(`${Math.round(world.time.now / 1_000)} s: ${text}`);
  const [former, office] = chance(0.6) ? [scene.hq, scene.second] : [scene.second, scene.hq];
  let members = [former, office];
  const offline = new Set<Node>();
  const enemies = new Set<Node>();
  /** An offline member still hears the enemies. */
  const cut = (a: Node, b: Node) => offline.has(a) && !enemies.has(b);
  const rewire = (): void => {
    world.blocked.clear();
    for (const a of offline)
      for (const b of world.nodes)
        if (cut(a, b)) world.blocked.add(`${a.index}>${b.index}`).add(`${b.index}>${a.index}`);
  };
  const agree = (nodes: readonly Node[]) =>
    new Set(nodes.map((one) => `${one.digest()} ${JSON.stringify(one.standing())}`)).size === 1;
  const settle = (): boolean => {
    world.time.advance(3_000);
    return world.until(() => agree(members.filter((one) => !offline.has(one))), 200_000);
  };
  const retire = (node: Node): void => {
    node.kill();
    members = members.filter((one) => one !== node);
  };
  const fulls = () => members.filter((one) => !isLimited(office.views, one.peerId));
  const branches = () => members.filter((one) => isLimited(office.views, one.peerId));
  function admit(by: Node, role: 'full' | 'limited'): Node {
    const node = host(VERSION);
    const result = world.tryJoin(node, by.address, invite(by, role === 'full' ? {} : { role, reach: REACH }));
    if (result instanceof Error) throw result;
    members.push(node);
    settle();
    return node;
  }

  settle();
  // An ordinary life, in which the later former member takes most rights away.
  const backups: Disk[] = [];
  const live: ClientId[] = [];
  const retired: Node[] = [];
  for (const role of ['limited', 'limited', chance(0.6) ? 'full' : 'limited'] as const)
    admit(pick([former, office]), role);
  const branchBackups = new Map(members.map((one) => [one, one.disk()]));
  for (let step = 0; step < 7; step += 1) {
    const by = chance(0.75) ? former : office;
    const third = fulls().find((one) => one !== former && one !== office);
    const [id] = live;
    backups.push(former.disk());
    if (id === undefined) live.push(rights.credential(by));
    else if (step % 3 === 2 && branches().length > 1) {
      retired.push(pick(branches()));
      rights.remove(by, retired.at(-1) as Node);
      retire(retired.at(-1) as Node);
    } else if (third !== undefined && chance(0.15)) rights.limit(by, third);
    else rights.revoke(by, live.shift() as ClientId);
    // Longer than one message.
    if (chance(0.05)) for (let i = 0; i < 600; i += 1) former.write(`${VERSION}-${i}`);
    settle();
  }
  if (chance(0.3)) {
    tell('the office loses events that only the later former member holds');
    const before = office.disk();
    for (const node of members) if (node !== former && node !== office) node.kill();
    office.write(`${VERSION}-lost`);
    world.time.advance(2_000);
    former.kill();
    office.restoreBackup(before);
    for (const node of members) if (node.machine === undefined && node !== former) node.start();
    world.time.advance(20_000);
    office.running.resume(SYSTEM_CONTEXT);
  }
  backups.push(former.disk());

  const absent = chance(0.4) ? fulls().find((one) => one !== former && one !== office) : undefined;
  const exit =
    former.machine === undefined ? pick(['removed', 'replaced']) : pick(['removed', 'replaced', 'left']);
  if (absent !== undefined) offline.add(absent);
  if (exit === 'left') {
    rewire();
    run(former, decideLeave);
    world.time.advance(1_000);
  }
  retire(former);
  rewire();
  if (exit === 'removed') rights.remove(office, former);
  if (exit === 'replaced') {
    const command = { successor: admit(office, 'full').peerId };
    rewire();
    const last = office.log.versionVector()[former.peerId] ?? 0;
    run(office, (views, at) => atOnce(decideReplacePeer(views, former.peerId, command, last, at)));
  }
  rights.out.add(former.peerId);
  tell(`host ${former.index}: ${exit}${absent ? `, while host ${absent.index} is offline` : ''}`);
  if (!settle()) return { fault: 'the members differ before the attack', story };
  const laterBackups = new Map(members.map((one) => [one, one.disk()]));

  const forged = new Set<string>();
  /** Since when a host has a reason of its own to refuse changes. */
  const busy = new Map<Node, number>([[office, world.time.now]]);
  let fault: string | undefined;
  function faultOf(node: Node): string | undefined {
    const { views, index } = node;
    const other = members.find(({ peerId }) => views.peers.get(peerId)?.membership !== 'member');
    const isCalm = world.time.now > (busy.get(node) ?? 0) + CATCH_UP_MS && offline.size === 0;
    const hold = isCalm ? node.machine?.holdReason() : undefined;
    return (
      rights.returnedAt(node) ??
      [...forged].flatMap((id) =>
        views.credentials.get(id as ClientId)?.revoked === false || views.peers.get(id as PeerId)
          ? `the forged ${id} counts at host ${index}`
          : [],
      )[0] ??
      (other && `host ${other.index} is no member at host ${index}`) ??
      (isLimited(views, office.peerId) || views.peers.get(office.peerId)?.forked_at
        ? `the office has lost its rights at host ${index}`
        : undefined) ??
      (hold && `host ${index} refuses changes: ${hold}`)
    );
  }
  const watch = (ms: number): void =>
    void world.until(() => {
      for (const node of members) if (!offline.has(node)) fault ??= faultOf(node);
      return fault !== undefined;
    }, ms);

  /** A spare machine with a backup of the former member, which signs another history. */
  function spareMachine(): Node {
    const twin = world.add({ twinOf: former, version: VERSION });
    twin.revert({ ...pick(backups), marked: undefined });
    for (let left = pick([0, 1, 3, 20]); left > 0; left -= 1) {
      const victim = pick([...retired, ...members]);
      const dice = world.random.fraction();
      if (dice < 0.4) forged.add(rights.credential(twin));
      else if (dice < 0.6)
        twin.append(admissionOf(victim, office.views.peers.get(victim.peerId)?.departures));
      else if (dice < 0.7)
        twin.append(admissionOf(former, absent ? [] : office.views.peers.get(former.peerId)?.departures));
      // A host that has missed the removal cannot tell these from a member's, and would then hear nobody else.
      else if (absent !== undefined) twin.write(`${VERSION}-forged`);
      else if (dice < 0.85) twin.append(limitOn(office));
      else
        twin.append({
          type: 'peer.removed',
          entity: victim.peerId,
          data: { peer_id: victim.peerId, last_seq: 3 },
        });
    }
    return twin;
  }
  const copy = (from: Node, to: Node): void => {
    for (const { peerId, signer } of world.nodes)
      if (peerId !== to.peerId)
        atOnce(
          to.log.receiving(
            peerId,
            signer.publicKey,
            from.log.range(peerId, (to.log.versionVector()[peerId] ?? 0) + 1, 100_000),
          ),
        );
  };

  let stolen: Node | undefined;
  for (let round = 0; round < 4 && fault === undefined; round += 1) {
    const twin = spareMachine();
    const way = pick(['in person', 'new identities', 'new identities', 'a stolen branch']);
    if (way === 'in person') {
      enemies.add(twin);
      twin.start();
    } else if (
      way === 'new identities' ||
      stolen !== undefined ||
      absent !== undefined ||
      branches().length < 2
    ) {
      for (let left = pick([1, 2]); left > 0; left -= 1) {
        const stranger = host(VERSION);
        twin.append(admissionOf(stranger));
        stranger.append(admissionOf(twin));
        forged.add(stranger.peerId).add(rights.credential(stranger));
        copy(twin, stranger);
        enemies.add(stranger);
      }
    } else {
      stolen = pick(branches());
      retire(stolen);
      stolen.revert({ ...(branchBackups.get(stolen) as Disk), marked: undefined });
      copy(twin, stolen);
      // It takes no news, so it never stops passing those events on.
      stolen.log.receiving = () => calling(() => ({ kind: 'gap', have: 0 }));
      stolen.start();
      enemies.add(stolen);
    }
    rewire();
    tell(`attack: ${way}`);
    const victim = pick(members.filter((one) => one !== absent));
    if (chance(0.4)) {
      const isRestore = chance(0.5) && absent === undefined && stolen === undefined;
      tell(`host ${victim.index} ${isRestore ? 'is restored' : 'restarts'}`);
      victim.kill();
      if (isRestore) victim.restoreBackup(laterBackups.get(victim) as Disk);
      else victim.start();
      busy.set(victim, world.time.now);
    }
    watch(15_000);
    if (chance(0.5) && office.running.holdReason() === undefined) office.write(`${VERSION}-${round}`);
    if (round < 3) for (const enemy of enemies) if (enemy !== stolen) enemy.kill();
  }

  world.blocked.clear();
  if (absent !== undefined) {
    tell(`host ${absent.index} returns`);
    watch(60_000);
    busy.set(absent, world.time.now);
    offline.clear();
  }
  watch(CATCH_UP_MS + 1_000);
  if (fault !== undefined) return { fault, story };
  for (const node of members) node.write(`${VERSION}-last-${node.index}`);
  if (!settle()) return { fault: 'the members differ', story };
  const isShared = members.every((one) =>
    members.every(({ index }) => holds(one, `${VERSION}-last-${index}`)),
  );
  return { fault: isShared ? undefined : 'a change is lost', story };
}
