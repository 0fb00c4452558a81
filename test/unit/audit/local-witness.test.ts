/**
 * Peers witness local events, and an auditor finds a history that its host has changed.
 */
import { spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import t from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { lossesIn } from '../../../events/log/lost-events.ts';
import { isConsistent, proveConsistency } from '../../../events/proof/consistency.ts';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { cosignedKey, heldKey } from '../../../events/proof/local-checkpoint.ts';
import { EMPTY_FRONTIER, extend, rootOf } from '../../../events/proof/merkle.ts';
import { createWitness } from '../../../events/proof/witness.ts';
import { closeLine, linkOf, sealMessage, splitLink } from '../../../src/audit/format.ts';
import { isoTime } from '../../../src/vocabulary/time/hlc.ts';
import { seeds } from '../../seeds.ts';
import { createHome } from '../cli/run-cli.ts';
import { agentStarted, agentStopped, keyOf, routeAdded, seededRandom, seedOf } from '../events/given-log.ts';
import { id } from '../projections/history.ts';
import { base64, relinked } from './audit-lab.ts';
import { sealedBundle } from './sealed-bundle.ts';
import { audited, type Script, witnessedHosts } from './witnessed-hosts.ts';

const some = (count: number, label = 'x'): AnyNewEvent[] =>
  Array.from({ length: count }, (_, at) => agentStopped(`${label}${at}`));

t.test('a proof of consistency holds for the beginning of a tree, and for no other tree', async (t) => {
  const leaves = Array.from({ length: 18 }, (_, at) => hash('sha256', String(at), 'buffer'));
  const subtree = (start: number, end: number) => rootOf(extend(EMPTY_FRONTIER, leaves.slice(start, end)));
  const wrong: string[] = [];
  for (let size = 1; size <= leaves.length; size += 1)
    for (let old = 1; old <= size; old += 1) {
      const [older, newer] = [old, size].map((one) => ({ size: one, root: subtree(0, one) }));
      const proof = proveConsistency(subtree, old, size);
      const other = { root: subtree(1, 2) };
      if (!older || !newer || !isConsistent(older, newer, proof)) wrong.push(`${old} of ${size}`);
      else if (
        isConsistent({ ...older, ...other }, newer, proof) ||
        isConsistent(older, { ...newer, ...other }, proof) ||
        isConsistent(older, newer, [other.root, ...proof]) ||
        proof.some((_, at) => isConsistent(older, newer, proof.with(at, hash('sha256', 'x', 'buffer'))))
      )
        wrong.push(`forged ${old} of ${size}`);
    }
  t.same(wrong, []);
  // RFC 9162, section 2.1.5: the proof between the first three and all seven leaves is [c, d, g, l].
  t.same(proveConsistency(subtree, 3, 7), [subtree(2, 3), subtree(3, 4), subtree(0, 2), subtree(4, 7)]);
});

function cluster(t: Parameters<typeof witnessedHosts>[0]) {
  const scene = witnessedHosts(t);
  const [host, second, third] = [scene.start(1), scene.start(2), scene.start(3)];
  for (const one of [host, second, third]) one.write(agentStarted);
  scene.pass(1);
  return { ...scene, host, second, third };
}

t.test('an event is witnessed within two minutes, and then nothing is sent or written', async (t) => {
  const { host, second, pass, traffic, offline, exported } = cluster(t);
  host.write(...some(600));
  pass(2);
  t.match(second.log.meta.get(heldKey(host.log.origin)), /\/local\n601\n/);
  const before = [traffic.requests, host.log.head, second.log.head];
  pass(60);
  t.same([traffic.requests, host.log.head, second.log.head], before);
  offline.add(1);
  t.match(
    audited(exported()).faults,
    [/fixed only up to/],
    'an old signature would also fit a shortened log',
  );
  offline.clear();
  t.match(audited(exported(), 2), { broken: { length: 0 }, faults: { length: 0 }, witnesses: { length: 2 } });
});

t.test('a bundle does not verify once its member has lost events', async (t) => {
  const { host, start, pass, clock, exported } = cluster(t);
  const home = createHome();
  t.teardown(() => home.remove());
  const [peer_id, cluster_id, public_key] = [host.log.origin, id('clu', 1), base64(keyOf(1))];
  const place = { address: '192.0.2.1:8080', endpoints: ['http://192.0.2.1:8080'], api_access: 'open' };
  const peer = {
    peer_id,
    public_key,
    name: 'hq',
    cluster_id,
    license_id: 'lic_test',
    version: '1.9.0',
    ...place,
  };
  host.write(
    {
      type: 'cluster.created',
      entity: cluster_id,
      data: { cluster_id, customer_id: 'cust_test', name: null, description: null },
    },
    { type: 'peer.registered', entity: peer_id, data: peer },
  );
  const verified = async () => {
    const bundle = await sealedBundle(home.directory, exported({}, false), isoTime(clock.now()));
    const { code, stdout } = await home.run(['audit', 'verify', bundle, '--json']);
    const { sound, members } = JSON.parse(stdout);
    const independent = spawnSync('python3', ['ops/docs/audit-sample/verify.py', bundle, public_key]).status;
    return { code, independent, sound, losses: members[0]?.losses.length };
  };
  const snapshot = [...host.script];
  host.write(...some(3));
  pass(2);
  t.same(await verified(), { code: 0, independent: 0, sound: true, losses: 0 });
  start(1, snapshot).write(agentStarted);
  pass(5);
  t.same(await verified(), { code: 1, independent: 1, sound: false, losses: 1 });
});

t.test('a host that went back records the loss once, however late each witness tells it', async (t) => {
  const { host, start, pass, offline, clock, exported } = cluster(t);
  const snapshot = [...host.script];
  host.write(...some(3));
  pass(2);
  offline.add(3);
  host.write(...some(2));
  pass(2);
  offline.add(1);
  const reverted = start(1, snapshot);
  reverted.write(agentStarted, ...some(700, 'new'));
  pass(5);
  offline.delete(1);
  pass(2);
  offline.clear();
  pass(2);
  t.match(lossesIn(reverted.log), { length: 1, 0: { data: { kept: 1, count: 5, restored: false } } });
  t.match(audited(exported({ types: ['route.added'] }, false)).lossFaults, [/not whole: hq lost at least 5/]);
  t.match(audited(exported()).faults, [/signed another history/]);

  const since = isoTime(clock.now());
  pass(1);
  reverted.write(...some(1));
  const later = audited(exported({ since }), 2);
  t.same(
    [later.broken, later.faults, later.lossFaults, later.losses.length],
    [[], [], [], 1],
    'a later period is proven',
  );

  pass(1);
  const again = start(1, [...snapshot, ...reverted.script.slice(snapshot.length, snapshot.length + 1)]);
  again.write({ type: 'log.restored', entity: 'agent', data: { backup_created_at: since, position: 1 } });
  pass(2);
  t.same(
    lossesIn(again.log).map(({ data }) => [data.kept, data.restored]),
    [
      [702, true],
      [1, false],
    ],
    'a second loss hides no first one',
  );
});

t.test('a hostile witness can neither accuse a host nor make it write', async (t) => {
  const { host, second, third, pass, lies, clock, exported, traffic } = cluster(t);
  const old = second.log.meta.get(heldKey(host.log.origin)) ?? '';
  const own = createWitness({ log: second.log, signer: createSigner(seedOf(2)), clock }).local.offer(
    undefined,
    true,
  );
  const notes = [
    old.replace('/local\n1\n', '/local\n99\n'),
    old.replace('replaced 0', `replaced ${clock.now()}`),
    own?.note.replaceAll(second.log.origin, host.log.origin) ?? '',
    second.log.meta.get(heldKey(third.log.origin)) ?? '',
    old,
    'x',
    null,
  ];
  lies.set(2, () => ({ kind: 'witnessed', note: notes[traffic.requests % notes.length] ?? null }));
  host.write(...some(2));
  const [head, requests] = [host.log.head, traffic.requests];
  pass(120);
  t.equal(host.log.head, head);
  t.ok(traffic.requests - requests < 50, 'its refusals cost little');
  t.same(audited(exported()).faults, []);
});

t.test('a witness cosigns neither another history, nor another date or configuration', async (t) => {
  const { host, second, start, clock } = cluster(t);
  const localOf = (log: typeof host.log, n: number, ms = 0) =>
    createWitness({ log, signer: createSigner(seedOf(n)), clock: { now: () => clock.now() + ms } }).local;
  const { origin } = host.log;
  const witness = localOf(second.log, 2);
  const note = witness.answer(origin, keyOf(1), undefined) ?? '';
  const held = localOf(host.log, 1).examine(second.log.origin, note, () => {});
  const forger = start(1, [...host.script.slice(0, 1), [clock.now(), some(5)]]).log;
  host.write(routeAdded(7), ...some(1));
  const offers = {
    'another history': localOf(forger, 1).offer(held, false),
    'a new beginning': localOf(forger, 1).offer(undefined, false),
    'another date': localOf(host.log, 1, -180_000).offer(held, false),
    'changes that it lacks': localOf(host.log, 1).offer(held, true),
  };
  for (const [what, offer] of Object.entries(offers))
    t.equal(witness.answer(origin, keyOf(1), offer), note, what);
  t.not(witness.answer(origin, keyOf(1), localOf(host.log, 1).offer(held, false)), note);
});

t.test('a witness that went back to an older checkpoint signs the whole history at once', async (t) => {
  const { host, second, pass, exported } = cluster(t);
  const key = heldKey(host.log.origin);
  const older = second.log.meta.get(key) ?? '';
  host.write(...some(2));
  pass(2);
  second.log.meta.set(key, older);
  t.same(audited(exported(), 2).faults, []);
});

t.test('a checkpoint without the changes is followed by one with them', async (t) => {
  const { host, second, third, pass, offline, clock, exported } = cluster(t);
  pass(1);
  // A write sets the clock of a log, which would hold changes from its future.
  for (const one of [second, third]) one.write(...some(1));
  // These are more than a host hashes at once, and the witnesses get them later.
  for (let number = 10; number < 610; number += 1) host.write(routeAdded(number));
  clock.advance(1_000);
  const written = clock.now();
  host.witnessing.tick();
  for (let round = 0; round < 4; round += 1) pass(1);
  offline.add(1);
  t.ok((audited(exported(), 2).fixedUntil ?? 0) >= written);
});

/** Each changes the transaction at an index, which has local events. */
const FORGERIES: Readonly<Record<string, (script: Script, at: number) => Script>> = {
  shortened: (script, at) => script.slice(0, at),
  'with a hole': (script, at) => script.toSpliced(at, 1),
  rewritten: (script, at) =>
    script.map(([ms, events], one) => [ms, one === at ? some(events.length, 'forged') : events]),
  'with an insertion': (script, at) => script.toSpliced(at, 0, [script[at]?.[0] ?? 0, some(1, 'forged')]),
};

for (const seed of seeds('1-4')) {
  const [name, forge] = Object.entries(FORGERIES)[seed % 4] ?? [];
  t.test(`seed ${seed}: the verifier finds a history that its host has signed again, ${name}`, async (t) => {
    const random = seededRandom(seed * 7_919);
    const below = (limit: number) => Math.floor(random.fraction() * limit);
    const { host, second, third, start, pass, offline, exported } = cluster(t);
    const steps = 3 + below(4);
    for (let step = 0; step < steps; step += 1) {
      host.write(...some(1 + below(below(2) === 0 ? 3 : 120)));
      pass(3);
    }
    const bound = (step: number) => isoTime(host.script[2 + step]?.[0] ?? 0);
    const filter = [{}, { since: bound(0) }, { since: bound(0), until: bound(steps - 1) }][below(3)];
    const honest = audited(exported(filter), 2);
    t.same([honest.broken, honest.faults], [[], []]);

    const forged = start(1, forge?.(host.script, 2 + below(steps)));
    const expectFound = (fault: RegExp, how: string, witnesses = true) => {
      const { broken, faults } = audited(exported(filter, witnesses));
      t.match([broken.length, faults[0]], [0, fault], how);
    };
    offline.add(2).add(3);
    expectFound(/no signatures/, 'without the option', false);
    expectFound(/signatures of 0 of the given keys/, 'without the signatures');
    start(9);
    pass(1);
    expectFound(/signatures of 0 of the given keys/, 'with an invented member');
    for (const { log } of [second, third])
      forged.log.meta.set(cosignedKey(log.origin), host.log.meta.get(cosignedKey(log.origin)) ?? '');
    expectFound(/signed another history/, 'with the former signatures');
    offline.clear();
    pass(1);
    expectFound(/signed another history/, 'with new signatures');
    t.equal(lossesIn(forged.log).length, 1);
  });
}

t.test('an exporter cannot hide an event of the period behind its hash', async (t) => {
  const { host, pass, clock, exported } = cluster(t);
  const times = [1, 2, 3, 4].map(() => {
    host.write(...some(2));
    pass(5);
    return isoTime(clock.now() - 60_000);
  });
  const [since = '', later = '', until = ''] = times;
  /** The export of a shorter period, which the exporter relabels and seals again. */
  function relabelled(filter: object, from: string, to: string): string[] {
    const lines = relinked(exported(filter).map((line, at) => (at === 0 ? line.replace(from, to) : line)));
    const link = splitLink(lines.at(-2) ?? '')?.link ?? '';
    const signature = Buffer.from(createSigner(seedOf(1)).sign(sealMessage(link))).toString('base64');
    const core = (splitLink(lines.at(-1) ?? '')?.core ?? '').replace(
      /"signature":".*"/,
      `"signature":"${signature}"`,
    );
    return lines.with(-1, closeLine(core, linkOf(link, core)));
  }
  for (const lines of [
    relabelled({ since: later }, later, since),
    relabelled({ until: since }, since, until),
  ])
    t.match(audited(lines), { broken: { length: 0 }, faults: [/has only its hash/] });
});
