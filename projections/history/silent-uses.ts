/** The times in which an entry sent traffic to an exit that it did not hear. `on_failure` applies only seconds later, or not at all. */
import type { Work } from '../../src/scheduling/slices.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';
import type { ExitUse } from '../verdict/hubs.ts';
import { spanIndex } from '../verdict/span-index.ts';
import { PROMPT_MS } from '../verdict/spans.ts';
import { pointOf } from './episodes.ts';
import type { PeriodLog } from './periods.ts';
import type { Claim } from './service-times.ts';
import { silencesIn } from './silences.ts';
import { overlapOf, stretchOf } from './stretches.ts';

export function* silentUses(
  log: PeriodLog,
  range: { readonly since: Moment; readonly until: Moment },
  uses: readonly ExitUse[],
): Work<readonly Claim[]> {
  const [first, last] = [pointOf(log, range.since, 'first'), pointOf(log, range.until, 'last')];
  const byExit = new Map(
    [...Map.groupBy(uses, ({ tcp }) => tcp)].map(([exit, own]) => [exit, spanIndex(own)]),
  );
  const silences = yield* silencesIn(log, () => undefined, first, last);
  return silences.flatMap(({ about, since, began_by, until }) => {
    // An idle exit is heard only now and then, so its last packet does not date the failure.
    const span = { from: Date.parse(began_by) - Date.parse(since) <= PROMPT_MS ? since : began_by, until };
    return (byExit.get(about.id)?.near(span) ?? []).map(
      (use): Claim => ({
        ...overlapOf(stretchOf(span), stretchOf(use)),
        ...{ service_id: use.service_id, peer_id: log.origin, traffic: 'failed', is_partial: false },
        ...{ basis: 'state', cause: 'exit_silent', text: 'failed: the entry did not hear the exit' },
      }),
    );
  });
}
