import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { CATALOGUE } from '../../../events/catalogue.ts';
import type { AnyEvent, Stream } from '../../../events/envelope.ts';
import {
  type ChainHead,
  GENESIS_HASH,
  hashOf,
  signTransaction,
  verifyRun,
} from '../../../events/proof/chain.ts';
import { publicKeyObject } from '../../../events/proof/ed25519.ts';
import { dataFaults, envelopeFaults } from '../../../events/schema-check.ts';
import { describeEvent } from '../../../events/text/describe.ts';
import { expectTypes } from '../../../events/wanted-types.ts';
import {
  DIRECTORY,
  foldDigest,
  historyFiles,
  missingForms,
  presentForms,
  readHistory,
  recordedForms,
  SIGNERS,
} from '../../../fixtures/histories/make.ts';
import { BEGAN_MS, PEER, samplesFor } from '../../../fixtures/histories/samples.ts';
import { Fold } from '../../../projections/fold.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { ZERO_HLC } from '../../../src/vocabulary/time/hlc.ts';
import { keyOf, openHost, overTheWire, setClock, temporaryDirectory } from '../events/given-log.ts';

const golden: Readonly<Record<string, string>> = JSON.parse(
  readFileSync(join(DIRECTORY, 'golden.json'), 'utf8'),
);
const REMEDY = 'run: node --import=tsx fixtures/histories/make.ts';

t.test('every event version ever written stands in a golden history', async (t) => {
  t.same([...missingForms()], [], REMEDY);
  t.same(Object.keys(golden), historyFiles(), REMEDY);
});

t.test('the schema of a version is what it was when the version came', async (t) => {
  const recorded = recordedForms();
  for (const [form, digest] of Object.entries(presentForms()))
    t.equal(
      recorded[form],
      digest,
      recorded[form] === undefined
        ? REMEDY
        : `${form}: agents of earlier releases refuse events that their schema of it does not allow, and with them all that ` +
            'follows of their origin. Put the new fact into a new event type',
    );
});

/** The first five histories hold one event of every type of v1.4.0. */
const released = historyFiles().slice(0, 5).flatMap(readHistory);

t.test('released event types keep their version and stream', async (t) => {
  for (const { type, version, stream } of released)
    t.has(CATALOGUE[type], { version, stream }, `${type}: v1.4.0 ignores any higher version`);
});

t.test('newer event types leave the digest as v1.4.0 computes it', async (t) => {
  const known = new Set(released.map(({ type }) => type));
  const key = (n: 1 | 2) => Buffer.from(SIGNERS[n].publicKey).toString('base64');
  const [ours, theirs] = [new Fold(), new Fold()];
  for (const [index, { n, ...sample }] of samplesFor({ 1: key(1), 2: key(2) }).entries()) {
    const { stream, version } = CATALOGUE[sample.type];
    const hlc = `${(BEGAN_MS + index).toString(16).padStart(12, '0')}.0000`;
    const event = { ...released[0], ...sample, stream, version, hlc, origin: PEER[n], seq: index + 1 };
    ours.apply(event as AnyEvent);
    theirs.apply({ ...event, type: known.has(sample.type) ? sample.type : 'unknown' } as AnyEvent);
    t.equal(ours.digest(), theirs.digest(), sample.type);
  }
});

t.test('each history still verifies, is still accepted, read and folded to what it meant', async (t) => {
  for (const file of historyFiles()) {
    const events = readHistory(file);
    const chains = new Map<string, AnyEvent[]>();
    for (const event of events) {
      t.same(envelopeFaults(event), [], `${file} ${event.id}`);
      t.same(dataFaults(event.type, event.version, event.data), [], `${file} ${event.type}`);
      t.notMatch(describeEvent(event), /undefined|\(version/, describeEvent(event));
      const key = `${event.origin} ${event.stream}`;
      chains.set(key, [...(chains.get(key) ?? []), event]);
    }
    for (const [chain, run] of chains) {
      const [origin, stream] = chain.split(' ') as [PeerId, Stream];
      const head: ChainHead = { origin, stream, seq: 0, hash: GENESIS_HASH, hlc: ZERO_HLC };
      const key = publicKeyObject(SIGNERS[origin === PEER[1] ? 1 : 2].publicKey);
      t.same(atOnce(verifyRun(head, key, run)), { signed: run.length }, `${file} ${chain}`);
    }
    t.equal(
      foldDigest(events),
      golden[file],
      `${file}: the fold gives another state. If that is meant, ${REMEDY}`,
    );
    t.equal(foldDigest([...events].reverse()), golden[file], `${file} in the opposite order`);
  }
});

t.test('an event of a newer peer is stored, relayed and shown, and changes nothing', async (t) => {
  const directory = temporaryDirectory(t);
  const clock = setClock();
  const newer = openHost({ path: `${directory}/newer.db`, n: 2, clock });
  const ours = openHost({ path: `${directory}/ours.db`, n: 1, clock });
  const relayed = openHost({ path: `${directory}/third.db`, n: 3, clock });
  t.teardown(() => {
    for (const log of [newer, ours, relayed]) log.close();
  });
  const events = newerEvents(newer.origin);
  t.match(atOnce(ours.receiving(newer.origin, keyOf(2), overTheWire(events))), { kind: 'appended' });
  const range = ours.range(newer.origin, 1, 100);
  t.same(
    range.map(({ hash, data, version, type }) => ({ hash, data, version, type })),
    events.map(({ hash, data, version, type }) => ({ hash, data, version, type })),
    'as it was written',
  );
  t.match(atOnce(relayed.receiving(newer.origin, keyOf(2), overTheWire(range))), { kind: 'appended' });
  const stored = [...ours.stored({})].flat() as AnyEvent[];
  t.same(ours.read({}), [], 'no reader gets it');
  t.equal(foldDigest(stored), foldDigest([]), 'nothing of it is guessed');
  const fold = new Fold();
  for (const event of stored) fold.apply(event);
  t.equal(fold.forks.size, 0, 'nor is anything of its origin left out for it');
  t.equal(ours.entityVersion('svc_01JD0000000000000000000009'), 1);
  t.doesNotThrow(() => expectTypes(['tariff.changed', 'route.added'], ours), 'it can be looked for');
  t.throws(() => expectTypes(['tariff.changes'], ours), { code: 'INVALID_REQUEST' });
  t.same(
    stored.map((event) => describeEvent(event)),
    [
      'tariff.changed of tar_1 (of a newer Arctic): currency=EUR, per_gb=2',
      'service.created of svc_01JD0000000000000000000009 (version 9, of a newer Arctic): name=x, shape=round',
      `peer.forked of ${newer.origin} (version 9, of a newer Arctic): peer_id=${newer.origin}, seq=1`,
    ],
  );
});

/** Signed and chained by a peer whose catalogue goes further than ours. */
function newerEvents(origin: PeerId): readonly AnyEvent[] {
  const template = readHistory('001.jsonl').find((event) => event.stream === 'config') as AnyEvent;
  let head: ChainHead = { origin, stream: 'config', seq: 0, hash: GENESIS_HASH, hlc: ZERO_HLC };
  const written = [
    { type: 'tariff.changed', version: 1, entity: 'tar_1', data: { currency: 'EUR', per_gb: 2 } },
    {
      type: 'service.created',
      version: 9,
      entity: 'svc_01JD0000000000000000000009',
      data: { name: 'x', shape: 'round' },
    },
    { type: 'peer.forked', version: 9, entity: origin, data: { peer_id: origin, seq: 1 } },
  ];
  return written.map((content, index) => {
    const unhashed = {
      ...template,
      ...content,
      id: `evt_01JD000000000000000000000${index + 1}`,
      origin,
      seq: index + 1,
      hlc: `01940000000${index + 1}.0000`,
      prev_hash: head.hash,
    } as unknown as AnyEvent;
    const hash = hashOf(unhashed);
    const event = { ...unhashed, hash, signature: signTransaction(SIGNERS[2], hash) } as AnyEvent;
    head = event;
    return event;
  });
}
