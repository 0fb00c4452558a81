/**
 * Reads SQLite's plan of every statement on the log. No statement can stay unseen: the types demand a use of each method and
 * filter, and each piece of SQL in the source must occur in a statement that ran.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import Database from 'better-sqlite3';
import t from 'tap';
import { type Log, RECORD_END, type ReadFilter } from '../../../events/log/contract.ts';
import { openLogReader } from '../../../events/log/log.ts';
import { verifyLog } from '../../../events/proof/verify.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { EventId, Position } from '../../../src/vocabulary/brand.ts';
import { ZERO_HLC } from '../../../src/vocabulary/time/hlc.ts';
import {
  agentStarted,
  keyOf,
  openHost,
  operator,
  routeAdded,
  SERVICE,
  setClock,
  temporaryDirectory,
} from './given-log.ts';

/** The statements that may sort, or read more rows than they return. */
const DECLARED: readonly (readonly [step: RegExp, sql: RegExp, reason: string])[] = [
  [/^SCAN sqlite_(schema|master)/, /./, 'one row a table or index'],
  [/^SCAN (chain_heads|\(subquery)/, /FROM chain_heads/, 'two rows a peer, and the tail without keys'],
  [/^SCAN checkpoints/, /ORDER BY origin, size$/, 'eight rows a peer'],
  [
    /^SCAN (time_)?waypoints/,
    /WHERE fold_version/,
    'one row for 5,000 events or more; the state is not read',
  ],
  [/^SCAN events/, /FROM events ORDER BY position DESC LIMIT/, 'stops at its limit'],
  [
    /GROUP BY/,
    /count\(\*\) FROM \w+ WHERE position > \? AND position <= \?/,
    'the timeline asks for one span a slice',
  ],
  [/^FILTER event_blocks/, /LIMIT 1$/, 'one row for 1,024 events'],
  [/^FILTER events/, /AND recorded_at_ms [<>]= \? ORDER BY/, 'ends within one block'],
  [/^FILTER events/, /FROM events WHERE events\./, 'the tail without keys, under 64 rows'],
  [
    /^FILTER events/,
    /position <= \? AND (\(?body|coalesce)/,
    'no index by actor or time: the API asks for one span a slice',
  ],
  [
    /^FILTER k/,
    /^(?!.*k\.(id|type|entity|seq)\b)/,
    'by origin or stream alone: the API asks for one span a slice',
  ],
  [/^FILTER events/, /AS due/, 'verification reads every event'],
];
const EXEMPT = [
  // Runs once on a log of format 1, and reads all of it.
  'events/log/migrate.ts',
  // Runs once after a fork, while no agent runs, and copies all of the log.
  'events/log/rewind.ts',
  // Not on the log. The tests in `test/unit/measurements` hold these files to their budget.
  'src/measurements/access/ledger.ts',
  'src/measurements/file.ts',
  'src/measurements/routes/ledger.ts',
  // Reads no table.
  'cli/commands/version.ts',
];

const statements = new Set<string>();
const { prepare, exec } = Database.prototype;
Object.assign(Database.prototype, {
  prepare(this: Database.Database, sql: string) {
    statements.add(sql);
    return prepare.call(this, sql);
  },
  exec(this: Database.Database, sql: string) {
    for (const one of sql.split(';')) statements.add(one.trim());
    return exec.call(this, sql);
  },
});

const directory = temporaryDirectory(t);
const path = join(directory, 'a.db');
const clock = setClock();
const log = openHost({ path, clock });
const far = openHost({ path: join(directory, 'far.db'), n: 2 });
const { origin } = log;
const id = `evt_${'1'.padStart(26, '0')}` as EventId;
const [first, last] = [1 as Position, 9_999 as Position];
const fromFar = far.append([routeAdded(1)], operator);
const branch = { id, hash: '0'.repeat(64), body: null, signature: null };

// A start with the clock behind, two indexed blocks, events that have keys only, and a tail without keys.
log.append([agentStarted], operator);
clock.advance(-1_000);
log.append([agentStarted, ...Array.from({ length: 2_200 }, (_, n) => routeAdded(n + 1))], operator);
log.append(
  [
    {
      type: 'peer.forked',
      entity: far.origin,
      data: { peer_id: far.origin, seq: 9, first: branch, second: branch },
    },
  ],
  operator,
);
await log.indexed();

const CHOICES: { readonly [Field in keyof Required<ReadFilter>]: readonly ReadFilter[Field][] } = {
  // These three are parameters of every statement.
  after: [],
  until: [],
  limit: [],
  types: [['route.added', 'route.updated', 'drift.found', 'newer.type']],
  origin: [far.origin],
  stream: ['local'],
  entity: ['none'],
  actor: ['none'],
  service: ['none'],
  setsNetwork: [true],
  sinceHlc: [ZERO_HLC],
  untilHlc: [ZERO_HLC],
};
let filters: readonly ReadFilter[] = [{ after: 2_040 as Position }];
for (const [field, values] of Object.entries(CHOICES))
  filters = filters.flatMap((filter) => [filter, ...values.map((value) => ({ ...filter, [field]: value }))]);

const useWaypoints = (store: Log['waypoints']) =>
  useAll<Log['waypoints']>({
    put: () => store.put(1, { position: first, newest: ZERO_HLC, bytes: 1 }, state),
    list: () => store.list(1),
    state: () => store.state(first),
    dropOne: store.dropOne,
  });

type Uses<Of> = Record<keyof Of, () => unknown>;
const useAll = <Of>(uses: Uses<Of>) => Object.values<() => unknown>(uses).map((use) => use());
const state = new Uint8Array(1);
const entry = { number: 1, parent: 0, until: 0, state: '' };
useAll<Omit<Log, 'origin' | 'head' | 'writes' | 'subscribe' | 'indexed'>>({
  append: () => log.append([{ ...agentStarted, id }], { ...operator, idempotencyKey: 'key' }),
  appending: () => atOnce(log.appending([agentStarted], operator)),
  read: () => filters.map(log.read),
  pages: () => filters.map((filter) => [...log.pages(filter, { reverse: true })]),
  stored: () => filters.map((filter) => [...log.stored(filter)]),
  check: () => log.read({ limit: 1 }).map(log.check),
  rows: () => [...log.rows({})],
  receiving: () => [1, 2].map(() => atOnce(log.receiving(far.origin, keyOf(2), fromFar))),
  recalling: () => atOnce(log.recalling('key')),
  recallsPrefix: () => log.recallsPrefix('k'),
  range: () => log.range(origin, 2_200, 10),
  chain: () => log.chain(origin, 'config', 2_200, 10),
  chainRows: () => log.chainRows(origin, 'config', 2_200, 10),
  get: () => log.get(id),
  countTypes: () => log.countTypes(first, last),
  chains: log.chains,
  versionVector: log.versionVector,
  forks: log.forks,
  claims: log.claims,
  originsOf: () => log.originsOf(SERVICE, last, 16),
  entityVersion: () => log.entityVersion(SERVICE),
  recordedAt: () => log.recordedAt(first),
  clockCorrection: () => log.clockCorrection(first),
  positionAt() {
    const step = (step_ms: number) => ({
      type: 'clock.stepped',
      entity: origin,
      data: { step_ms, after: log.head },
    });
    for (const ms of [2_000, -2_000]) log.append([step(ms)], operator);
    log.positionAt(0);
  },
  latestSnapshot: () => log.latestSnapshot('views'),
  subscribeFrom: () => log.subscribeFrom(log.head, () => undefined),
  meta: () => useAll<Log['meta']>({ set: () => log.meta.set('a', 'b'), get: () => log.meta.get('a') }),
  snapshots: () =>
    useAll<Log['snapshots']>({
      put: () => log.snapshots.put('views', { position: first, digest: '', foldVersion: 1, state }),
      latest: () => log.snapshots.latest('views'),
    }),
  waypoints: () => useWaypoints(log.waypoints),
  timeWaypoints: () => useWaypoints(log.timeWaypoints),
  checkpoints: () =>
    useAll<Log['checkpoints']>({
      put: () => far.checkpoints.put({ origin, size: 1, note: '', frontier: '' }),
      latest: () => log.checkpoints.latest(origin),
      all: log.checkpoints.all,
      hashes: () => [...log.checkpoints.hashes(origin, 0, 1)],
    }),
  copies: () =>
    useAll<Log['copies']>({
      add: () => log.copies.add(far.origin, entry, { text: '', signature: '' }),
      entry: () => log.copies.entry(far.origin),
      content: () => log.copies.content(far.origin, 1),
      extend: () => log.copies.extend([[far.origin, entry]]),
    }),
  close: () => [log.close(), far.close()],
});
const reopened = openHost({ path });
reopened.meta.set(RECORD_END, '1');
reopened.close();
openLogReader({ path }).close();
const { fault } = verifyLog({ path });
Object.assign(Database.prototype, { prepare, exec });

const db = new Database(path);
t.teardown(() => db.close());

/** SQLite calls a range of positions a search. With any further condition it is a scan, named FILTER here. */
function costlySteps(sql: string): readonly string[] {
  const parameters = Array.from(sql.matchAll(/\?/g), () => 1);
  const plan = db.prepare(`EXPLAIN QUERY PLAN ${sql}`).all(...parameters) as { detail: string }[];
  const isFiltered = /\b(WHERE|AND) (?!(\w+\.)?(position|last) [<>=])/.test(
    sql.slice(sql.search(/FROM (?!events AS b)/)),
  );
  return plan.flatMap(({ detail }) => {
    if (/^SCAN|TEMP B-TREE|AUTOMATIC|ANY\(/.test(detail)) return [detail];
    return isFiltered && /^SEARCH \w+$|\(rowid[<>]/.test(detail) ? [detail.replace('SEARCH', 'FILTER')] : [];
  });
}
const declarationOf = (sql: string, step: string) =>
  DECLARED.find(([ofStep, ofSql]) => ofStep.test(step) && ofSql.test(sql));

t.test('every scan and sort is declared, and every declaration is needed', async (t) => {
  t.equal(fault, undefined);
  const steps = [...statements]
    .filter((sql) => /^\s*(SELECT|INSERT|UPDATE|DELETE|REPLACE|WITH)\b/i.test(sql))
    .flatMap((sql) => costlySteps(sql).map((step) => ({ sql, step, declared: declarationOf(sql, step) })));
  t.same(steps.filter(({ declared }) => declared === undefined).slice(0, 10), []);
  t.same(
    DECLARED.filter((one) => !steps.some(({ declared }) => declared === one)),
    [],
  );
});

t.test('a new scan or sort would be found', async (t) => {
  for (const sql of [
    'SELECT position FROM event_keys WHERE entity = ? AND +type = ? ORDER BY position',
    'SELECT position FROM events WHERE hash = ?',
    'SELECT position FROM events WHERE position > ? AND hash = ?',
  ])
    t.ok(
      costlySteps(sql).some((step) => declarationOf(sql, step) === undefined),
      sql,
    );
});

t.test('no statement is compiled again for each limit', async (t) => {
  t.same(
    [...statements].filter((sql) => sql.includes('LIMIT ?')),
    [],
  );
});

t.test('all SQL of the source has run', async (t) => {
  const ran = [...statements].join('\n');
  const pieces = ['events', 'projections', 'src', 'cli']
    .flatMap((folder) =>
      readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((file) => join(folder, file)),
    )
    .filter((file) => file.endsWith('.ts') && !EXEMPT.includes(file))
    .flatMap(
      (file) =>
        readFileSync(file, 'utf8').match(
          /\b(SELECT|INSERT|DELETE FROM|UPDATE \w+ SET|WHERE|ORDER BY) (?!=)[^'"`$;\n]*/g,
        ) ?? [],
    );
  t.ok(pieces.length > 40);
  t.same(
    pieces.filter((piece) => !ran.includes(piece.trim())),
    [],
  );
});
