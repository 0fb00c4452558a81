/** Under any partitions, clock skew and restores, a series of exports holds every change exactly once. */
import t from 'tap';
import type { Log } from '../../events/log/contract.ts';
import { openLog } from '../../events/log/log.ts';
import { createChanges } from '../../projections/history/change.ts';
import { exportAudit } from '../../src/audit/export.ts';
import type { ChainEnd } from '../../src/audit/format.ts';
import { checkSeries, continuationOf, type Part } from '../../src/audit/series.ts';
import { atOnce } from '../../src/scheduling/slices.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { seeds } from '../seeds.ts';
import { verified } from '../unit/audit/audit-lab.ts';
import { agentStarted, operator, temporaryDirectory } from '../unit/events/given-log.ts';
import { type Node, World } from './world.ts';

t.setTimeout(600_000);
const SEEDS = seeds('1-12');

/** Keeps a real log in step with a simulated host: it stores the same changes at the same times, and local events of its own. */
function mirror(world: World, node: Node, path: string): Log {
  const clock = { ...world.time.clock(() => node.skew), after: () => () => {} };
  const onError = (error: unknown) => t.error(error);
  const log = openLog(
    { path, origin: node.peerId },
    { signer: node.signer, clock, random: world.random, onError },
  );
  const follow = (): void => {
    for (const { peerId, signer } of world.nodes) {
      const missing = node.log.range(peerId, (log.versionVector()[peerId] ?? 0) + 1, 10_000);
      if (missing.length > 0) atOnce(log.receiving(peerId, signer.publicKey, missing));
    }
  };
  log.append([{ ...agentStarted, entity: node.peerId }], operator);
  follow();
  node.log.subscribe(follow);
  return log;
}

interface File extends Part {
  readonly changes: readonly string[];
  readonly late: number;
}

function live(seed: number, directory: string) {
  const world = new World(seed);
  const chance = (): number => world.random.fraction();
  const pick = <T>(items: readonly T[]): T => items[Math.floor(chance() * items.length)] as T;
  const nodes = world.founded(pick([2, 3, 4]), { heartbeat: 5_000 });
  let opened = 0;
  const everOpened: Log[] = [];
  const open = (node: Node): Log => {
    const log = mirror(world, node, `${directory}/${seed}-${opened++}.db`);
    everOpened.push(log);
    return log;
  };
  const logs = new Map(nodes.map((node) => [node, open(node)]));
  const now = (node: Node): number => world.time.clock(() => node.skew).now();

  function write(
    node: Node,
    range: { since: string | null; until: string | null },
    after?: readonly ChainEnd[],
  ): File {
    const filter = {
      ...range,
      types: null,
      actor: null,
      ...(chance() < 0.3 && ({ without_license: true } as const)),
    };
    const options = { format: 'jsonl', filter, after, exportedAtMs: now(node), seal: node.signer } as const;
    const lines = [...exportAudit(logs.get(node) as Log, createChanges(), options)]
      .join('')
      .trimEnd()
      .split('\n');
    const { faults, header, covers, extent } = verified(lines);
    if (header === undefined || faults.length > 0) throw new Error(`seed ${seed}: ${JSON.stringify(faults)}`);
    const changes = lines
      .map((line) => JSON.parse(line))
      .flatMap((one) =>
        one.kind === 'event' && one.event.stream === 'config' ? one.hash : one.withheld ? one.hashes : [],
      );
    return { file: `file-${opened++}`, ...header, covers, changes, late: extent?.late_count ?? 0 };
  }

  const series: File[] = [];
  const goOn = (node: Node, until: string | null): void => {
    const previous = series.at(-1);
    const { since, after } =
      previous === undefined ? { since: null, after: undefined } : continuationOf(previous);
    series.push(write(node, { since, until }, after));
  };
  /** Of one host, each written after its period has ended. */
  const byTimes: File[] = [];
  const [keeper, ...others] = nodes as [Node, ...Node[]];
  const nextPeriod = (untilMs: number | undefined): void => {
    const ended = byTimes.length === 0 ? undefined : Date.parse(byTimes.at(-1)?.filter.until ?? '');
    if (untilMs !== undefined && untilMs <= (ended ?? 0)) return;
    const [since, until] = [ended && ended + 1, untilMs].map((ms) => (ms === undefined ? null : isoTime(ms)));
    byTimes.push(write(keeper, { since: since ?? null, until: until ?? null }));
  };

  for (const node of nodes) node.skew = Math.floor((chance() - 0.5) * 50_000);
  for (let step = 0; step < 40; step += 1) {
    const [dice, node] = [chance(), pick(nodes)];
    if (dice < 0.45) {
      if (node.running.holdReason() === undefined) node.write(`w${step}`);
    } else if (dice < 0.6) {
      const sides = nodes.map(() => Math.floor(chance() * 2.5));
      world.groups = chance() < 0.3 ? undefined : ({ index }) => sides[index] ?? 0;
    } else if (dice < 0.66) {
      pick(others).skew = Math.floor((chance() - 0.5) * 50_000);
    } else if (dice < 0.72) {
      logs.get(node)?.append([{ ...agentStarted, entity: node.peerId }], operator);
    } else if (dice < 0.75) {
      // The same changes come back at other positions, and the local events are lost.
      const restored = pick(others);
      world.time.advance(60_000);
      logs.set(restored, open(restored));
    } else if (dice < 0.9) {
      goOn(
        node,
        pick([null, isoTime(now(node) - Math.floor(chance() * 30_000)), String(Math.floor(chance() * 40))]),
      );
    } else {
      nextPeriod(now(keeper) - 1 - Math.floor(chance() * 5_000));
    }
    world.time.advance(chance() * 6_000);
  }
  world.groups = undefined;
  const converged = world.until(() => world.converged(), 180_000);
  goOn(pick(nodes), null);
  nextPeriod(undefined);
  for (const log of everOpened) log.close();
  return { converged, series, byTimes, all: keeper.config().map(({ hash }) => hash) };
}

t.test('a series holds every change exactly once', async (t) => {
  const directory = temporaryDirectory(t);
  const faultsOf = (files: readonly File[]) => checkSeries(files, (id) => id).faults;
  let late = 0;
  for (const seed of SEEDS) {
    const { converged, series, byTimes, all } = live(seed, directory);
    t.ok(converged, `seed ${seed}`);
    t.same(series.flatMap(({ changes }) => changes).sort(), all.toSorted(), `seed ${seed}: --after`);
    t.same(faultsOf(series.toReversed()), [], `seed ${seed}: verify agrees, in any order`);
    for (const file of series.slice(1, -1).filter(({ changes }) => changes.length > 0)) {
      const [without, twice] = [series.filter((one) => one !== file), [...series, file]];
      t.ok(
        faultsOf(without).some((fault) => fault.startsWith('gap')),
        `seed ${seed}: without ${file.file}`,
      );
      t.ok(
        faultsOf(twice).some((fault) => fault.startsWith('overlap')),
        `seed ${seed}: ${file.file} twice`,
      );
    }
    const timed = byTimes.flatMap(({ changes }) => changes);
    t.same([...new Set(timed)].sort(), all.toSorted(), `seed ${seed}: exports by times lose nothing`);
    t.same(
      [...new Set(faultsOf(byTimes).map((fault) => fault.split(/[: ]/)[0]))],
      timed.length > all.length ? ['overlap'] : [],
      `seed ${seed}: and verify tells whether they repeat a change`,
    );
    late += byTimes.reduce((sum, file) => sum + file.late, 0);
  }
  t.ok(late > 0, 'some changes were late');
});
