/**
 * A durable, signed append beside a bare SQLite insert. The two are measured in turn, in
 * short blocks, so that what else the machine does falls on all alike.
 *
 *   node --import=tsx ops/bench/log.ts [--rounds 5] [--dir DIR]
 *
 * `--dir` must be on the kind of disk that is to be measured.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import Database from 'better-sqlite3';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { AppendContext, Log } from '../../events/log/contract.ts';
import { openLog } from '../../events/log/log.ts';
import { GENESIS_HASH, signTransaction } from '../../events/proof/chain.ts';
import { createSigner } from '../../events/proof/ed25519.ts';
import { systemClock, systemRandom } from '../../src/vocabulary/clock.ts';
import { type BareRow, openBare } from './log-peers.ts';
import { describeMachine } from './machine.ts';
import { spread } from './statistics.ts';

const { values: given } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const ROUNDS = Number(given.rounds);
/** Appends a round. */
const SINGLES = 400;
/** Operations of one kind before it is the next one's turn. */
const BLOCK = 100;
const BATCH = 100;
/** Events both begin with: enough that their -wal files have gone round, as those of an agent that has run for a while. */
const FIRST = 20_000;
/** Of `route.added` and `route.updated` as `change` makes them, between the two. */
const BODY_CHARACTERS = 600;
/** Rows the folded view ends with. */
const ROUTES = 10_000;

const OPERATOR: AppendContext = {
  actor: { kind: 'client', id: 'cli_01JD0000000000000000000000', address: '192.0.2.7' },
  correlationId: 'cor_01JD0000000000000000000000',
};
const SERVICE = 'svc_01JD0000000000000000000000';

/** The `n`th change of a cluster's life: first the routes come, then they change. */
function change(n: number): AnyNewEvent {
  const number = (n % ROUTES) + 1;
  const entity = `rte_${String(number).padStart(26, '0')}`;
  const priority = n % 60_000;
  if (n >= ROUTES) return { type: 'route.updated', entity, data: { service_id: SERVICE as never, priority } };
  return {
    type: 'route.added',
    entity,
    data: {
      service_id: SERVICE as never,
      number,
      priority,
      source_cidr: `10.${(number >> 8) & 255}.${number & 255}.0/24`,
      dest_cidr: '192.168.100.0/24',
    },
  };
}

const signer = createSigner(new Uint8Array(32).fill(7));

const open = (path: string): Log =>
  openLog(
    { path, verify: 'tail' },
    {
      signer,
      clock: systemClock,
      random: systemRandom,
      onError: (error) => {
        throw error;
      },
    },
  );

/** As long as what the log writes for `change`, column by column. */
const bareRow = (n: number): BareRow => [
  1_795_000_000_000 + n,
  3_000_000_000 + n,
  String(n).padEnd(BODY_CHARACTERS, 'x'),
  String(n).padEnd(64, '0'),
  String(n).padEnd(88, 'A'),
];

/**
 * Seconds that each of several works took, in turn with the others: in blocks, so that each runs on warm caches as it would
 * alone, and short ones, so that what else the machine does falls on all alike.
 */
async function inTurn<K extends string>(
  repeats: number,
  works: Readonly<Record<K, (n: number) => void | Promise<void>>>,
): Promise<Record<K, number>> {
  const entries = Object.entries(works) as [K, (n: number) => void | Promise<void>][];
  const seconds = Object.fromEntries(entries.map(([name]) => [name, 0])) as Record<K, number>;
  for (let from = 0; from < repeats; from += BLOCK) {
    for (const [name, work] of entries) {
      const started = performance.now();
      for (let n = from; n < Math.min(from + BLOCK, repeats); n += 1) await work(n);
      seconds[name] += (performance.now() - started) / 1_000;
    }
  }
  return seconds;
}

const rate = (perSecond: readonly number[]): string => `${spread(perSecond, 0)}/s`;
/** Ratios of one round to the same round of another. */
const over = (these: readonly number[], those: readonly number[], digits: number): string =>
  spread(
    these.map((one, i) => one / (those[i] ?? Number.NaN)),
    digits,
  );
const print = (label: string, text: string): void => console.log(`${label.padEnd(34)} ${text}`);

mkdirSync(given.dir, { recursive: true });
const directory = mkdtempSync(join(given.dir, 'arctic-bench-log-'));
const at = (name: string): string => join(directory, name);
try {
  console.log(describeMachine());
  const [sqlite] = new Database(':memory:').prepare('SELECT sqlite_version()').raw().get() as [string];
  console.log(
    `SQLite ${sqlite}, ${directory}, load ${loadavg()
      .map((one) => one.toFixed(1))
      .join(' ')}`,
  );

  const log = open(at('arctic.db'));
  const bare = openBare(at('bare.db'));
  let written = 0;
  const next = (count: number): AnyNewEvent[] =>
    Array.from({ length: count }, () => {
      written += 1;
      return change(written - 1);
    });

  for (let n = 0; n < FIRST; n += BATCH) {
    log.append(next(BATCH), OPERATOR);
    bare.insertMany(Array.from({ length: BATCH }, (_, i) => bareRow(n + i)));
  }

  const single = {
    arctic: [] as number[],
    bare: [] as number[],
    signed: [] as number[],
  };
  for (let round = -1; round < ROUNDS; round += 1) {
    const seconds = await inTurn(SINGLES, {
      arctic: () => void log.append(next(1), OPERATOR),
      bare: (n) => bare.insert(bareRow(n)),
      signed: (n) => {
        signTransaction(signer, GENESIS_HASH);
        bare.insert(bareRow(n));
      },
    });
    // The first round warms up.
    if (round < 0) continue;
    single.arctic.push(SINGLES / seconds.arctic);
    single.bare.push(SINGLES / seconds.bare);
    single.signed.push(SINGLES / seconds.signed);
  }
  print('single append, arctic', rate(single.arctic));
  print('single insert, bare', rate(single.bare));
  // What no log of signed events can pass here: nothing made, checked, hashed or chained.
  print('bare insert and one signature', rate(single.signed));
  print('  arctic : bare', over(single.arctic, single.bare, 2));
  print(
    '  bare and signature : bare',
    `${over(single.signed, single.bare, 2)}   (the most 'arctic : bare' could be)`,
  );
  print('  arctic : bare and signature', over(single.arctic, single.signed, 2));
  bare.close();
  log.close();
} finally {
  rmSync(directory, { recursive: true, force: true });
}
