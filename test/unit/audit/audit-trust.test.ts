/** The keys and witnesses that `audit verify` believes, and the losses that concern a period. */
import t from 'tap';
import { witnessName } from '../../../events/proof/checkpoint.ts';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { formatLocalCheckpoint, localLogName } from '../../../events/proof/local-checkpoint.ts';
import { EMPTY_FRONTIER, extend, rootOf } from '../../../events/proof/merkle.ts';
import { cosign, formatNote, signNote } from '../../../events/proof/signed-note.ts';
import type { EventBody, HeaderLine } from '../../../src/audit/format.ts';
import { createAuditKeys } from '../../../src/audit/keys.ts';
import { judgeWitnesses, lossFaults, type WitnessDemand } from '../../../src/audit/wholeness.ts';
import { createWitnessCheck, type Testimony } from '../../../src/audit/witnesses.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { isoTime } from '../../../src/vocabulary/time/hlc.ts';
import { keyOf, seedOf } from '../events/given-log.ts';
import { hlcAt, peer } from '../projections/history.ts';
import { base64 } from './audit-lab.ts';

const [A, B, C] = [peer(1), peer(2), peer(3)];
const KEYS = { [C]: 'c', [B]: 'b', [A]: 'a' };
const at = (minute: number): number => Date.UTC(2026, 0, 1, 0, minute);
const periodOf = (since?: number, until?: number) => ({
  since: since === undefined ? null : isoTime(at(since)),
  until: until === undefined ? null : isoTime(at(until)),
});

t.test('a key is believed only if a believed member has admitted it, or has sealed the export', async (t) => {
  const states = (origin: PeerId, peer_id: PeerId, public_key: string, type = 'peer.admitted') =>
    ({ type, origin, data: { peer_id, public_key } }) as unknown as EventBody;
  const cases: Record<string, readonly [readonly EventBody[], PeerId | undefined, string]> = {
    'a chain from the root': [[states(A, B, 'b'), states(B, C, 'c')], undefined, 'admitted'],
    'one of two statements': [[states(A, C, 'c'), states(B, C, 'x')], undefined, 'admitted'],
    'a circle of strangers': [[states(B, C, 'c'), states(C, B, 'b')], undefined, 'unvouched'],
    'another key': [[states(A, C, 'x')], undefined, 'unvouched'],
    'another type': [[states(A, C, 'c', 'peer.updated')], undefined, 'unvouched'],
    "the root's seal": [[], A, 'exporter'],
    "a stranger's seal": [[], B, 'unvouched'],
  };
  for (const [what, [events, sealedBy, trust]] of Object.entries(cases)) {
    const keys = createAuditKeys(KEYS, ['a']);
    for (const event of events) keys.note(event);
    t.match(keys.report(sealedBy)[0], { origin: C, trust }, what);
  }
});

t.test('a loss is a fault of every period that it touches, unless it was a restore', async (t) => {
  const loss = { position: 50, restored: false, count: 1, from: isoTime(at(10)), until: isoTime(at(20)) };
  for (const [period, change, faults] of [
    [periodOf(), {}, 1],
    [periodOf(), { restored: true }, 0],
    [periodOf(20), {}, 1],
    [periodOf(21), {}, 0],
    [periodOf(0, 10), {}, 1],
    [periodOf(0, 9), {}, 0],
    [periodOf(0, 9), { from: null }, 1],
    [{ since: '50', until: null }, {}, 1],
    [{ since: '51', until: null }, {}, 0],
  ] as const)
    t.equal(
      lossFaults([{ ...loss, ...change }], period, 'hq').length,
      faults,
      JSON.stringify([period, change]),
    );
});

t.test('enough witnesses with given keys must fix the history up to the end of the period', async (t) => {
  const header = { exporter: A, keys: KEYS, exported_at: isoTime(at(60)) } as HeaderLine;
  const by = (id: PeerId, minute: number, more = {}): Testimony => ({
    witness: { id, publicKey: KEYS[id] ?? '' },
    since: 0,
    fixedUntil: at(minute),
    replaced: 0,
    ...more,
  });
  const judge = (testimonies: readonly Testimony[], demand: Partial<WitnessDemand>) =>
    judgeWitnesses(
      { header, witnessed: { testimonies, hidden: undefined, isSelectionChecked: true } },
      { count: 1, rootKeys: ['a', 'b', 'c'], period: periodOf(), until: undefined, ...demand },
      String,
    );
  const [SOUND, SHORT, FEW] = [/^$/, /fixed only up to/, /has the signatures of \d of the given keys/];
  const replaced = [by(B, 60), by(C, 60, { replaced: at(10) })];
  const cases: Record<string, readonly [readonly Testimony[], Partial<WitnessDemand>, RegExp]> = {
    'the newest of two': [[by(B, 30), by(C, 60)], {}, SOUND],
    'both of two': [[by(B, 30), by(C, 60)], { count: 2 }, SHORT],
    'the end of the period': [[by(B, 30)], { period: periodOf(0, 30) }, SOUND],
    'before the end of the period': [[by(B, 30)], { period: periodOf(0, 31) }, SHORT],
    'an earlier moment': [[by(B, 30)], { until: at(30) }, SOUND],
    'one witness twice': [[by(B, 60), by(B, 60)], { count: 2 }, FEW],
    'the exporter itself': [[by(A, 60)], {}, FEW],
    'a key that was not given': [[by(B, 60)], { rootKeys: ['a', 'c'] }, FEW],
    'no cosignature': [[by(B, 60, { witness: undefined })], {}, FEW],
    'another history': [[by(B, 60, { fixedUntil: undefined })], {}, FEW],
    "without the exporter's key": [[by(B, 60)], { rootKeys: ['b'] }, /is no --root-key/],
    'a replaced history': [replaced, { period: periodOf(10) }, /signed another history/],
    'after a replaced history': [replaced, { period: periodOf(11) }, SOUND],
  };
  for (const [what, [testimonies, demand, fault]] of Object.entries(cases))
    t.match(judge(testimonies, demand).faults.join(), fault, what);
  const { untrusted, absent } = judge([by(B, 60), by(C, 60)], { rootKeys: ['a', 'b', 'd'] });
  t.strictSame([untrusted, absent], [[C], ['d']]);
  t.equal(judge(replaced, {}).fixedUntil, undefined);
});

const HASH = 'a'.repeat(64);
const headOf = (hash: string) => ({
  size: 1,
  root: rootOf(extend(EMPTY_FRONTIER, [Buffer.from(hash, 'hex')])),
});

/** An event by its minute, or the hashes of two events. */
type Shown = readonly [stream: 'local' | 'config', minute: number | 'hashes', origin?: PeerId];
const HIDDEN: Shown = ['local', 'hashes'];

function witnessedIn(lines: readonly Shown[], header: object) {
  const keys = { [A]: base64(keyOf(1)), [B]: base64(keyOf(2)) };
  const filter = { ...periodOf(), types: null, actor: null, ...Reflect.get(header, 'filter') };
  const check = createWitnessCheck({ exporter: A, keys, ...header, filter } as HeaderLine);
  for (const [line, [stream, minute, origin = A]] of lines.entries())
    if (minute === 'hashes')
      check.leftOut({ line, kind: 'left_out', origin, stream, first_seq: line + 1, hashes: [HASH, HASH] });
    else check.event({ origin, stream, hlc: hlcAt(at(minute)) } as EventBody, HASH);
  return check.finish();
}

t.test('a checkpoint fixes both chains up to its time, and up to their next events', async (t) => {
  const signed = (change = {}, witness = 2, cosignedAt = 30) => {
    const heads = { ...headOf(HASH), config: headOf(HASH) };
    const text = formatLocalCheckpoint({
      origin: A,
      ...heads,
      time: at(30),
      since: 0,
      replaced: 0,
      ...change,
    });
    const author = signNote(text, localLogName(A), createSigner(seedOf(1)));
    const cosigner = cosign(text, witnessName(B), createSigner(seedOf(witness)), at(cosignedAt));
    return formatNote({ text, signatures: [author, cosigner] });
  };
  const other = headOf('b'.repeat(64));
  const replaced = { fixedUntil: undefined, replaced: at(30) };
  const cases: Record<string, readonly [string, readonly Shown[], object]> = {
    'nothing later': [signed(), [['config', 5, B]], { fixedUntil: at(30), replaced: 0 }],
    'a later local event': [signed(), [HIDDEN, ['local', 20]], { fixedUntil: at(20) }],
    'a later change': [signed(), [['config', 15]], { fixedUntil: at(15) }],
    'no head of the changes': [signed({ config: undefined }), [], { fixedUntil: at(2) }],
    "ahead of the witness's clock": [signed({}, 2, 10), [], { fixedUntil: at(12) }],
    'other local events': [signed(other), [], replaced],
    'other changes': [signed({ config: other }), [], replaced],
    "a stranger's cosignature": [signed({}, 3), [], { witness: undefined }],
  };
  for (const [what, [note, later, testimony]] of Object.entries(cases)) {
    const { testimonies } = witnessedIn([['local', 1], ['config', 2], ...later], { cosigned: [note] });
    t.hasStrict(testimonies[0], testimony, what);
  }
});

t.test('a hash may hide an event of the period, unless shown local events rule that out', async (t) => {
  const filter = periodOf(10, 20);
  const cases: readonly (readonly [readonly Shown[], number | undefined])[] = [
    [[HIDDEN, ['local', 9]], undefined],
    [[['config', 'hashes']], undefined],
    [[['local', 'hashes', B]], undefined],
    [[HIDDEN, ['local', 10]], 2],
    [[HIDDEN, ['config', 9]], 2],
    [[['local', 21], HIDDEN], undefined],
    [[['local', 20], HIDDEN], 3],
  ];
  for (const [lines, hidden] of cases)
    t.equal(witnessedIn(lines, { filter }).hidden, hidden, lines.join(' '));
  for (const filter of [{ types: ['route.added'] }, { actor: 'system' }, { since: '2' }])
    t.hasStrict(witnessedIn([HIDDEN, ['local', 9]], { filter }), { isSelectionChecked: false });
});
