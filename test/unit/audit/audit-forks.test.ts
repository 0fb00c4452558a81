import t from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import type { Forks, Log } from '../../../events/log/contract.ts';
import { replay } from '../../../projections/history/replay.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { exactly } from '../../patterns.ts';
import { keyOf, openHost, operator, overTheWire, setClock, temporaryDirectory } from '../events/given-log.ts';
import { id, serviceSettings } from '../projections/history.ts';
import { exported, relinked, verified } from './audit-lab.ts';

interface Teardown {
  teardown(run: () => void): void;
}

const service = id('svc', 7);
const renamed = (name: string): AnyNewEvent => ({ type: 'service.updated', entity: service, data: { name } });

/** A log of a service that another host renamed past a fork of it, which was found afterwards. */
function givenFork(t: Teardown): { readonly log: Log; readonly liar: PeerId } {
  const directory = temporaryDirectory(t);
  const clock = setClock();
  const log = openHost({ path: `${directory}/a.db`, n: 1, clock });
  const other = openHost({ path: `${directory}/b.db`, n: 2, clock });
  t.teardown(() => {
    log.close();
    other.close();
  });
  const liar = other.origin;
  const data = serviceSettings(7, log.origin, liar);
  log.append([{ type: 'service.created', entity: service, data }], operator);
  clock.advance(1_000);
  atOnce(log.receiving(liar, keyOf(2), overTheWire(other.append([renamed('by-the-liar')], operator))));
  const branch = (n: number) => ({ id: id('evt', n), hash: 'a'.repeat(64), body: null, signature: null });
  const fork = { peer_id: liar, seq: 1, first: branch(1), second: branch(2) };
  log.append([{ type: 'peer.forked', entity: liar, data: fork }], operator);
  log.append([renamed('three')], operator);
  return { log, liar };
}

/** The same log to an exporter that believes in other forks. */
const believing = (log: Log, forks: Forks): Log => Object.create(log, { forks: { value: () => forks } });
const changesIn = (lines: readonly string[]) =>
  lines
    .map((line) => JSON.parse(line))
    .filter(({ kind }) => kind === 'event')
    .map(({ before, after }) => ({ before, after }));

t.test('what an event changed is told without what an origin signed past a fork', async (t) => {
  const { log, liar } = givenFork(t);
  const lines = exported(log);
  const [, lied, , last] = changesIn(lines);
  t.same(lied, { before: {}, after: {} });
  const { state } = await replay(log, log.origin, { position: 3 as typeof log.head });
  t.same(last, { before: { name: state.services?.[0]?.name }, after: { name: 'three' } });
  t.match(verified(lines), { sound: true, changesRecomputed: true, header: { forks: { [liar]: 1 } } });
  // Before it was found nothing was excluded, and an export up to then says so.
  const then = exported(log, { until: '2' });
  t.match(changesIn(then)[1], { before: { name: 'service-7' }, after: { name: 'by-the-liar' } });
  t.match(verified(then), { sound: true, changesRecomputed: true });
  t.strictSame(verified(then).header?.forks, {});
});

t.test('a fork is believed when an event tells of it, not because the header states it', async (t) => {
  const { log, liar } = givenFork(t);
  for (const forks of [
    new Map(),
    new Map([[liar, 2]]),
    new Map([
      [liar, 1],
      [log.origin, 4],
    ]),
  ])
    t.match(
      verified(exported(believing(log, forks), {}, { seal: false })).faults,
      exactly([{ what: /^trailer: by the header peer_.* forked .*, by the events / }]),
    );
});

t.test('an export of before, which states no forks, verifies as it did', async (t) => {
  const { log } = givenFork(t);
  const lines = exported(believing(log, new Map()), {}, { seal: false }).map((line) =>
    line.replace('"forks":{},', ''),
  );
  t.match(changesIn(lines)[3], { before: { name: 'by-the-liar' } });
  t.match(verified(relinked(lines)), { sound: true, changesRecomputed: true });
});
