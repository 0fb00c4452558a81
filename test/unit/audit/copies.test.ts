/** A full member's copy of a member's record, held against that member's own log. */
import { createHash } from 'node:crypto';
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { backUpLog } from '../../../events/log/backup.ts';
import { RECORD_END } from '../../../events/log/contract.ts';
import { readerOn } from '../../../events/log/log.ts';
import { writeRewound } from '../../../events/log/rewind.ts';
import { openScratchDatabase } from '../../../events/log/schema.ts';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { compareWithCopy } from '../../../src/audit/comparison.ts';
import { createCopies, MAX_VERSIONS } from '../../../src/audit/copies.ts';
import { readCopyFile, writeCopyFile } from '../../../src/audit/copy-file.ts';
import { buildCopyLog } from '../../../src/audit/copy-log.ts';
import { provenTime } from '../../../src/audit/held-times.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { formatHlc } from '../../../src/vocabulary/time/hlc.ts';
import { seeds } from '../../seeds.ts';
import {
  agentStarted,
  agentStopped,
  keyOf,
  openHost,
  operator,
  routeAdded,
  seededRandom,
  seedOf,
  setClock,
  temporaryDirectory,
} from '../events/given-log.ts';

const base64 = (bytes) => Buffer.from(bytes).toString('base64');
const rowsOf = (log) =>
  [...log.rows({})].flat().map(([position, recordedAt, , text, hash]) => [position, recordedAt, text, hash]);

function pair(t) {
  const directory = temporaryDirectory(t);
  const clock = setClock();
  /** The error of the branch's clock. */
  const skew = { ms: 0 };
  const open = (n, name) => {
    const now = () => clock.now() + (n === 2 ? skew.ms : 0);
    const log = openHost({ path: join(directory, name), n, clock: { ...clock, now } });
    t.teardown(() => log.close());
    return { log, copies: createCopies({ log, signer: createSigner(seedOf(n)), clock }) };
  };
  const [hq, branch] = [open(1, 'hq.db'), open(2, 'branch.db')];
  const id = branch.log.origin;
  /** As gossip does. Returns the refusal, or true. */
  function sync(member = branch, holder = hq) {
    for (let isSearching = false; ;) {
      const { after, page } = member.copies.answer(holder.copies.marksOf(id, isSearching));
      isSearching = after === null;
      if (after === null) continue;
      const outcome = holder.copies.limitOf(id) ?? (!page || holder.copies.take(id, keyOf(2), after, page));
      if (outcome !== false) return outcome;
    }
  }
  const copyIn = ({ copies }) => ({
    member: id,
    publicKey: base64(keyOf(2)),
    pageOf: (number) => copies.pageOf(id, number),
    parentOf: (number) => copies.parentOf(id, number),
  });
  async function rebuilt(holder = hq, page = holder.copies.summaryOf(id).pages, onQuery?: () => void) {
    const db = openScratchDatabase({ origin: id, publicKey: '', createdAtMs: 0 });
    await buildCopyLog(copyIn(holder), page, holder.log, db);
    t.teardown(() => db.close());
    return readerOn(db, 'copy', 'none', onQuery);
  }
  const fileOf = () =>
    [
      ...writeCopyFile(copyIn(hq), hq.copies.summaryOf(id).pages, {
        peerId: hq.log.origin,
        ...createSigner(seedOf(1)),
      }),
    ].join('');
  const read = (text, holder = base64(keyOf(1))) =>
    readCopyFile(text.trimEnd().split('\n'), id, { member: base64(keyOf(2)), holder: () => holder });
  return { directory, clock, skew, open, hq, branch, id, sync, rebuilt, fileOf, read };
}

t.test("the log that is built from a copy is the member's own, row by row", async (t) => {
  for (const seed of seeds('1-2')) {
    const { clock, hq, branch, id, sync, rebuilt } = pair(t);
    const { fraction } = seededRandom(seed * 7919);
    let routes = 0;
    for (let step = 0; step < 40; step += 1) {
      clock.advance(Math.floor(fraction() * 3) * 700);
      const count = step === 20 ? 1_100 : step === 30 ? 300 : 1 + Math.floor(fraction() * 3);
      const changes = () => Array.from({ length: count }, () => routeAdded(++routes));
      const kind = step === 20 ? 0 : step === 30 ? 1 : fraction();
      if (kind < 0.3)
        atOnce(branch.log.receiving(hq.log.origin, keyOf(1), hq.log.append(changes(), operator)));
      else if (kind < 0.4) atOnce(hq.log.receiving(id, keyOf(2), branch.log.append(changes(), operator)));
      else branch.log.append(Array(count).fill(agentStopped('é\u2028"')), operator);
      if (fraction() < 0.3) t.equal(sync(), true);
    }
    sync();
    clock.advance(60_000);
    hq.copies.confirm(id, clock.now());
    const log = await rebuilt();
    t.same(rowsOf(log), rowsOf(branch.log), `seed ${seed}`);
    t.equal(Number(log.meta.get(RECORD_END)), clock.now());
  }
});

t.test('a change that the holder lacks keeps its place, and hides no later event', async (t) => {
  const { branch, sync, rebuilt } = pair(t);
  for (const event of [routeAdded(1), agentStarted]) branch.log.append([event], operator);
  sync();
  t.match((await rebuilt()).read({}), [{ type: 'agent.started', position: 2 }]);
});

t.test('a rewritten record stands beside the earlier one, for a limited number of times', async (t) => {
  const { directory, open, hq, branch, id, sync, rebuilt, fileOf, read } = pair(t);
  branch.log.append([agentStarted], operator);
  sync();
  await backUpLog(join(directory, 'branch.db'), join(directory, 'old.db'));
  for (const reason of ['a', 'b', 'c']) {
    branch.log.append([agentStopped(reason)], operator);
    sync();
  }
  function rewrite(n) {
    copyFileSync(join(directory, 'old.db'), join(directory, `${n}.db`));
    const restored = open(2, `${n}.db`);
    restored.log.append([agentStopped(`rewritten ${n}`)], operator);
    const [rows, outcome] = [rowsOf(restored.log), sync(restored)];
    restored.log.close();
    return { rows, outcome };
  }
  const { rows } = rewrite(2);
  const { versions } = await read(fileOf());
  t.same(rowsOf(await rebuilt(hq, versions[0].page)), rowsOf(branch.log));
  t.same(rowsOf(await rebuilt(hq, versions[1].page)), rows);
  for (let n = 3; n <= MAX_VERSIONS; n += 1) rewrite(n);
  t.match(rewrite(99).outcome, /has replaced its record 32 times/);
  t.equal(hq.copies.summaryOf(id).versions, MAX_VERSIONS);
});

const HOUR = 3_600_000;

for (const wasWrong of [true, false])
  t.test(`a later step of the clock counts only if the holder saw a wrong one: ${wasWrong}`, async (t) => {
    const { clock, skew, hq, branch, id, sync, rebuilt, fileOf, read } = pair(t);
    const record = (event, laterMs = 60_000) => {
      branch.log.append([event], operator);
      sync();
      clock.advance(laterMs);
      hq.copies.confirm(id, clock.now());
    };
    record(agentStopped('x'), 2 * HOUR);
    const startedAt = clock.now();
    skew.ms = wasWrong ? HOUR : 0;
    record(agentStarted);
    // In both cases the step says that the clock was an hour ahead since the start.
    skew.ms -= HOUR;
    record({ type: 'clock.stepped', entity: id, data: { step_ms: -HOUR, after: 2 } });
    t.equal(branch.log.recordedAt(2), wasWrong ? startedAt : startedAt - HOUR);
    t.equal((await rebuilt()).recordedAt(2), startedAt);
    const copy = await read(fileOf());
    t.strictSame(compareWithCopy(branch.log, { withheld: new Map() }, copy.eventsUpTo(3)), {
      events: 'same',
      redating: wasWrong ? undefined : { events: 1, from: startedAt - HOUR, until: startedAt },
    });
  });

t.test('a holder whose own clock was wrong states no window', async (t) => {
  const { clock, hq, branch, id, sync } = pair(t);
  const step = (step_ms: number) => {
    clock.advance(step_ms);
    hq.log.append(
      [{ type: 'clock.stepped', entity: hq.log.origin, data: { step_ms, after: hq.log.head } }],
      operator,
    );
  };
  const copyPage = () => {
    clock.advance(60_000);
    branch.log.append([agentStopped('x')], operator);
    sync();
    clock.advance(60_000);
  };
  hq.log.append([agentStarted], operator);
  copyPage();
  step(20_000);
  copyPage();
  step(-20_000);
  copyPage();
  copyPage();
  t.same(
    [1, 2, 3, 4].map((number) => hq.copies.pageOf(id, number).window !== undefined),
    [true, false, false, true],
  );
});

t.test('the signed time of a local event replaces a stored one that contradicts it', async (t) => {
  const proven = (stored: number, counter: number, previous = formatHlc(1, 0)) =>
    provenTime(stored, formatHlc(100_000, counter), previous);
  t.same([proven(99_990, 0), proven(127_000, 0), proven(73_000, 0)], [99_990, 100_000, 100_000]);
  t.same([proven(127_000, 3), proven(73_000, 3)], [100_000, 73_000], 'a reading with a counter may be ahead');
  t.equal(proven(73_000, 0, formatHlc(99_999, 0xffff)), 73_000, 'and so may one after an overflow');
});

t.test('the search for a time does not ask about each step of the clock', async (t) => {
  const { clock, branch, id, sync, rebuilt } = pair(t);
  branch.log.append([agentStarted], operator);
  const before = clock.now();
  clock.advance(60_000);
  const step = (_, at: number) => ({
    ...{ type: 'clock.stepped', entity: id },
    data: { step_ms: at % 2 ? -2_000 : 2_000, after: at + 1 },
  });
  branch.log.append(Array.from({ length: 1_000 }, step), operator);
  sync();
  let queries = 0;
  const log = await rebuilt(undefined, undefined, () => queries++);
  t.same([log.positionAt(before), log.clockCorrection(2)], [1, -2_000]);
  queries = 0;
  t.equal(log.positionAt(before + 1), 1);
  t.ok(queries < 20, `${queries} queries`);
});

t.test('a flood stops at the limit, which grows with each day', async (t) => {
  const { clock, hq, branch, id, sync } = pair(t);
  branch.log.append([agentStarted], operator);
  sync();
  const entry = hq.log.copies.entry(id);
  const state = JSON.stringify({ ...JSON.parse(entry.state), bytes: 64 * 2 ** 20 - 100_000 });
  hq.log.copies.add(id, { ...entry, number: 2, parent: 1, state }, { text: '', signature: '' });
  const holder = { copies: createCopies({ log: hq.log, signer: createSigner(seedOf(1)), clock }) };
  branch.log.append(Array(600).fill(agentStarted), operator);
  t.match(sync(branch, holder), /exceeds 64 MiB and 4 MiB a day/);
  t.ok(holder.copies.summaryOf(id).mark[0] < 400);
  clock.advance(86_400_000);
  t.equal(sync(branch, holder), true);
});

t.test('only a signed page of local events that continues the copy is stored', async (t) => {
  const { hq, branch, id } = pair(t);
  for (const event of [agentStarted, agentStopped('x')]) branch.log.append([event], operator);
  const { after, page } = branch.copies.answer(hq.copies.marksOf(id, false));
  const signed = (text) => {
    const message = Buffer.concat([
      Buffer.from('arctic/record-page/v1\0'),
      createHash('sha256').update(text).digest(),
    ]);
    return { text, signature: base64(createSigner(seedOf(2)).sign(message)) };
  };
  const [head, first, second] = page.text.split(/(?<=\n)/);
  const many = {
    kind: 'changes',
    recorded_ms: 1,
    origin: id,
    first_seq: 1,
    count: 1_024,
    hash: '0'.repeat(64),
  };
  for (const [forged, fault] of [
    [{ ...page, text: page.text.replace('"x"', '"y"') }, /has not signed/],
    [signed(head + second), /sequence number is 2/],
    [signed(head + first.replace('agent.started', 'service.deleted')), /not a local event/],
    [signed(head.replace('[0,0', '[5,0') + first), /does not continue/],
    [signed(head.replace('true', 'false') + first), /ends early/],
    [
      signed(head + first.replace('"data":{', `"data":{"a":${'['.repeat(99)}${']'.repeat(99)},`)),
      /cannot be read/,
    ],
    [signed(head + first.replace('"data":{', '"data":\r{')), /control characters/],
    [signed(head + `${JSON.stringify(many)}\n`.repeat(2)), /more than 1024 events/],
  ])
    t.match(hq.copies.take(id, keyOf(2), after, forged), fault);
  t.equal(hq.copies.summaryOf(id), undefined);
  t.equal(hq.copies.take(id, keyOf(2), after, signed(page.text)), true);
});

t.test('the file of a copy cannot be shortened, extended in time, or sealed by another host', async (t) => {
  const { branch, sync, fileOf, read } = pair(t);
  for (const event of [agentStarted, agentStopped('x')]) {
    branch.log.append([event], operator);
    sync();
  }
  const text = fileOf();
  t.match(await read(text), { versions: [{ page: 2 }] });
  t.match(await read(text.split('\n').toSpliced(4, 3).join('\n')), /not sealed by a full member/);
  t.match(await read(text.replace('"until_ms":1', '"until_ms":2')), /not sealed by a full member/);
  t.match(await read(text.replace('"x"', '"y"')), /page 2: the member has not signed it/);
  t.match(await read(text, base64(keyOf(2))), /not sealed by a full member/);
});

t.test('a backup and a rewind keep the copies, and their saved ends', async (t) => {
  const { directory, clock, open, hq, branch, id, sync, rebuilt } = pair(t);
  hq.log.append([routeAdded(1)], operator);
  branch.log.append([agentStarted], operator);
  sync();
  clock.advance(5_000);
  hq.copies.confirm(id, clock.now());
  hq.copies.save();
  hq.log.close();
  const from = join(directory, 'hq.db');
  await backUpLog(from, join(directory, 'backup.db'));
  const deps = { signer: createSigner(seedOf(1)), clock, random: seededRandom(5), onError: t.threw };
  writeRewound(
    from,
    join(directory, 'rewound.db'),
    { origin: hq.log.origin, seq: 1, meta: {}, ...operator },
    deps,
  );
  for (const name of ['backup.db', 'rewound.db']) {
    const log = await rebuilt(open(1, name));
    t.same([rowsOf(log), Number(log.meta.get(RECORD_END))], [rowsOf(branch.log), clock.now()], name);
  }
});
