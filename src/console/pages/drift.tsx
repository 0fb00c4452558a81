import { utcText } from '../../../events/moment.ts';
import type { LogEvent } from '../answers.ts';
import type { Api } from '../api.ts';
import { Differences, EventList } from '../event-list.tsx';
import { counted } from '../format.ts';
import { Badge, NeedsScope, Pending, Problem } from '../parts.tsx';
import type { Place } from '../place.ts';
import { useLoad, useSession } from '../session.ts';

const MOST_DIFFERENCES = 20;

interface Verdict {
  readonly reconciler: string;
  readonly state: string;
  readonly text: string;
  readonly differences: LogEvent['differences'];
}

/** Only `admin` may have the kernel read. Other readers get the result of each reconciler's last pass. */
async function verdicts(api: Api, { at, host }: Place): Promise<readonly Verdict[]> {
  if (!api.may('admin')) {
    if (at || !api.may('services.read')) return [];
    return (await api.get('/v1/reconcilers', {}, { host })).reconcilers.map((one) => ({
      reconciler: one.name,
      state: one.state,
      text:
        one.last_error ??
        one.condition ??
        (one.last_run_at ? `Last pass at ${utcText(one.last_run_at)}.` : 'No pass yet.'),
      differences: [],
    }));
  }
  const drift = await api.get('/v1/drift', { at }, { host });
  if ('at' in drift) return drift.reconcilers;
  return drift.reconcilers.map(({ reconciler, differences, since }) => {
    if (differences.length === 0)
      return { reconciler, state: 'matched', text: 'No difference from the log.', differences };
    const began = since ? ` since ${utcText(since.time)}` : '';
    const text = `${counted(differences.length, 'difference')}${began}, by ${since?.by?.program ?? 'an unknown program'}. ${since?.reason ?? ''}`;
    return { reconciler, state: 'drifted', text, differences };
  });
}

export function DriftPage() {
  const { api, place, pulse } = useSession();
  const { data, error } = useLoad([place.at, place.host], place.at ?? pulse.head, () => verdicts(api, place));
  if (!api.may('services.read')) return <NeedsScope scope="services.read" />;
  return (
    <div class="stack">
      {data === undefined ? <Pending error={error} /> : <Problem error={error} />}
      <ul class="tiles">
        {data?.map(({ reconciler, state, text, differences }) => (
          <li key={reconciler} class="card finding">
            <div class="heading">
              <h2 class="grow">{reconciler}</h2>
              <Badge tone={state} />
            </div>
            <p class="muted">{text}</p>
            <Differences items={differences.slice(0, MOST_DIFFERENCES)} />
          </li>
        ))}
      </ul>
      <EventList title="Drift and repairs" only={{ kind: 'drift,repair', search: 'drift.' }} />
    </div>
  );
}
