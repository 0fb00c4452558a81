/** The kernel's numbers of peers and services, on a real log. All ids here collide, as some do by chance among 100 sites. */
import { hash } from 'node:crypto';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { assignNumbers } from '../../../projections/desired/numbers.ts';
import { createProjections } from '../../../projections/runner.ts';
import { createNumberStore } from '../../../src/agent/saved-numbers.ts';
import { MARK } from '../../../src/rules/state.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import fc from '../../properties.ts';
import { openHost, operator, temporaryDirectory } from '../events/given-log.ts';
import { id, peer, serviceSettings } from './history.ts';

const slotOf = (text: string): number =>
  Number.parseInt(hash('sha256', text, 'hex').slice(0, 8), 16) % 0x3fff;

/** The rule of the agents up to 1.10. */
function releasedNumbers(ids: Iterable<string>): Map<string, number> {
  const numbers = new Map<string, number>();
  const taken = new Set([0x1fff, 0x3ff0, 0x3ff1, 0x3ff2, 0x3ff3]);
  for (const one of [...ids].sort()) {
    let slot = slotOf(one);
    while (taken.has(slot)) slot = (slot + 1) % 0x3fff;
    taken.add(slot);
    numbers.set(one, slot + 1);
  }
  return numbers;
}

/** In ascending order, the first `count` seeds whose ids hash to one of two neighboring numbers. */
function colliding(prefix: string, count: number): number[] {
  const found: number[] = [];
  for (let n = 2; found.length < count; n += 1) if (slotOf(id(prefix, n)) >> 1 === 50) found.push(n);
  return found;
}
const [PEERS, SERVICES] = [colliding('peer', 5), colliding('svc', 12)];
const HUB = peer(1);

function openHub(t: Test) {
  const log = openHost({ path: join(temporaryDirectory(t), 'arctic.db'), origin: HUB });
  const append = (type, entity: string, data): void => void log.append([{ type, entity, data }], operator);
  const admit = (peer_id: PeerId): void =>
    append('peer.admitted', peer_id, {
      peer_id,
      public_key: `${'A'.repeat(43)}=`,
      name: null,
      address: '10.0.0.1:8080',
      endpoints: [],
    });
  const run = (version: string): void => append('agent.started', HUB, { version, node: '', kernel: '' });
  const start = () => {
    const numbers = createNumberStore(log, (error) => t.error(error));
    const started = createProjections({ localPeer: HUB }, { log, clock: systemClock, numbers });
    started.start();
    run('v1.11.0');
    return started;
  };
  admit(HUB);
  let projections = start();
  return {
    admit,
    append,
    remove: (peer_id: PeerId) => append('peer.removed', peer_id, { peer_id, last_seq: 0 }),
    connect(n: number, other: PeerId, isEntry = true): void {
      const settings = isEntry ? serviceSettings(n, HUB, other) : serviceSettings(n, other, HUB);
      append('service.created', id('svc', n), settings);
    },
    /** As after a crash. */
    restart(): void {
      projections = start();
    },
    numbers() {
      const { entries, exits } = projections.desired('tproxy');
      const { peers } = projections.desired('iptun');
      return {
        peers: new Map(peers.map(({ peer_id, mark }) => [peer_id, mark & MARK.numberMask])),
        services: new Map([...entries, ...exits].map((one) => [one.service_id, one.mark & MARK.numberMask])),
      };
    },
    close: () => log.close(),
  };
}

t.test('a host that holds no numbers computes those of 1.10', async (t) => {
  const ids = fc
    .tuple(fc.nat(1_000_000), fc.integer({ min: 1, max: 16_000 }))
    .map(([first, count]) => Array.from({ length: count }, (_, n) => id('svc', first + count - n)));
  const check = (all: string[]) => t.ok([...assignNumbers(all)].join() === [...releasedNumbers(all)].join());
  await fc.assert(fc.property(ids, check), { numRuns: 8 });
});

t.test('a number stays with its owner through joins, removals and restarts', async (t) => {
  const steps = fc.array(
    fc.record({
      kind: fc.constantFrom('connect', 'connect', 'connect', 'delete', 'remove', 'restart'),
      member: fc.constantFrom(...PEERS),
      service: fc.constantFrom(...SERVICES),
      isEntry: fc.boolean(),
    }),
    { minLength: 10, maxLength: 40 },
  );
  let displaced = 0;
  const property = fc.asyncProperty(steps, async (drawn) => {
    const hub = openHub(t);
    const [members, services] = [new Set<number>(), new Set<number>()];
    const first = new Map<string, number>();
    for (const { kind, member, service, isEntry } of drawn) {
      if (kind === 'restart') hub.restart();
      else if (kind === 'remove' && members.has(member)) hub.remove(peer(member));
      else if (kind === 'delete' && services.has(service))
        hub.append('service.deleted', id('svc', service), {});
      else if (kind === 'connect' && !services.has(service)) {
        if (!members.has(member)) hub.admit(peer(member));
        hub.connect(service, peer(member), isEntry);
        members.add(member);
        services.add(service);
      }
      for (const numbers of Object.values(hub.numbers())) {
        if (new Set(numbers.values()).size < numbers.size) throw new Error(`shared: ${[...numbers]}`);
        for (const [owner, number] of numbers) {
          if (number !== (first.get(owner) ?? number)) throw new Error(`${owner} has got another number`);
          first.set(owner, number);
          if (number !== slotOf(owner) + 1) displaced += 1;
        }
      }
    }
    hub.close();
  });
  await fc.assert(property, { numRuns: 25 });
  t.ok(displaced > 100, 'the ids have collided');
});

/** Two peers with one hash. The newcomer's id sorts first. */
function hubWithNewcomer(t: Test) {
  const hub = openHub(t);
  t.teardown(hub.close);
  const twins = PEERS.map(peer).filter(
    (one, _, all) => all.filter((x) => slotOf(x) === slotOf(one)).length > 2,
  );
  const [newcomer, older] = twins;
  for (const [at, member] of [older, newcomer].entries()) {
    hub.admit(member);
    hub.connect(at + 1, member);
    hub.numbers();
  }
  return { hub, older, newcomer, own: slotOf(older) + 1, twins };
}

t.test('a peer keeps its number beside a newcomer after a restart', async (t) => {
  const { hub, older, own } = hubWithNewcomer(t);
  hub.restart();
  t.equal(hub.numbers().peers.get(older), own);
});

t.test('the number of a removed peer is free again', async (t) => {
  const { hub, older, own, twins } = hubWithNewcomer(t);
  hub.remove(older);
  hub.numbers();
  hub.admit(twins[2]);
  hub.connect(3, twins[2]);
  t.equal(hub.numbers().peers.get(twins[2]), own);
});
