import type { Answer } from '../../../cli/answers.ts';
import { HEADLINES, measureText } from '../../vocabulary/text/deviation-text.ts';
import { spreadsheetRow } from '../../vocabulary/text/spreadsheet.ts';
import { utcText } from '../../vocabulary/time/moment.ts';
import type { LogEvent, Network, Past } from '../answers.ts';
import { Forbidden, saveFile } from '../api.ts';
import { Differences, EventList } from '../event-list.tsx';
import { counted } from '../format.ts';
import { Badge, Empty, NeedsScope, Pending, Problem } from '../parts.tsx';
import { type Loaded, type Session, useLoad, useSession } from '../session.ts';
import type { Zone } from '../zone.ts';
import { EntryTable } from './history.tsx';

const MOST_DIFFERENCES = 20;
const ONLY = { kind: 'drift,repair', search: 'drift.' };

interface Verdict {
  readonly reconciler: string;
  readonly state: string;
  readonly text: string;
  readonly differences: LogEvent['differences'];
}

function trafficVerdict(drift: Answer<'GET /v1/drift'>, isPast: boolean, zone: Zone): readonly Verdict[] {
  // Failed connections are an incident, which the pages History and Health show.
  const traffic = drift.traffic.filter(({ outcome }) => outcome !== 'failed');
  if (isPast && traffic.length === 0) return [];
  const lines = traffic
    .slice(0, MOST_DIFFERENCES)
    .map(
      (one) =>
        `Service ${one.service}: ${HEADLINES[one.outcome]} since ${zone.text(one.since)} (${one.at_least ? 'at least ' : ''}${measureText(one)}).`,
    );
  const text = lines.join(' ') || 'This host neither leaks nor drops traffic.';
  return [
    { reconciler: 'traffic', state: traffic.length === 0 ? 'matched' : 'drifted', text, differences: [] },
  ];
}

/** Having the kernel read needs `history.read`. Other readers get the result of each reconciler's last pass. */
async function verdicts({ api, place: { at, host }, zone }: Session): Promise<readonly Verdict[]> {
  const drift =
    api.may('history.read') &&
    (await api.get('/v1/drift', { at }, { host }).catch((error) => {
      if (!(error instanceof Forbidden)) throw error;
    }));
  if (!drift) {
    if (at || !api.may('services.read')) return [];
    return (await api.get('/v1/reconcilers', {}, { host })).reconcilers.map((one) => ({
      reconciler: one.name,
      state: one.state,
      text:
        one.last_error ??
        one.condition ??
        (one.last_run_at ? `Last checked at ${zone.text(one.last_run_at)}.` : 'Not checked yet.'),
      differences: [],
    }));
  }
  if ('at' in drift) return [...drift.reconcilers, ...trafficVerdict(drift, true, zone)];
  const kernel = drift.reconcilers.map(({ reconciler, differences, since }) => {
    if (differences.length === 0) return { reconciler, state: 'matched', text: 'No drift.', differences };
    const began = since ? ` since ${zone.text(since.time)}` : '';
    const text = `${counted(differences.length, 'difference')}${began}, by ${since?.by?.program ?? 'an unknown program'}. ${since?.reason ?? ''}`;
    return { reconciler, state: 'drifted', text, differences };
  });
  return [...kernel, ...trafficVerdict(drift, false, zone)];
}

function csvOf(entries: Past['entries']): Blob {
  const rows = entries.map(({ time, until, sites, text, details }) => [
    ...[utcText(time), until === null ? '' : utcText(until), sites.map(({ name }) => name).join(', ')],
    ...[text, details.join('; ')],
  ]);
  const lines = [['Time', 'Repaired', 'Member', 'Drift', 'Details'], ...rows].map(spreadsheetRow);
  return new Blob(['\ufeff', ...lines], { type: 'text/csv' });
}

/** Drift is recorded on its own host, and a full member has a copy of that record. */
function OtherMembers({ past: { entries, is_of_one_host } }: { readonly past: Past }) {
  const { pulse } = useSession();
  const far = entries.filter(
    ({ kind, sites }) =>
      (kind === 'drift' || kind === 'repair') && sites.some(({ id }) => id !== pulse.peerId),
  );
  return is_of_one_host ? null : (
    <section class="card">
      <div class="heading">
        <h2 class="grow">Drift and repairs on other members</h2>
        {far.length > 0 && (
          <button type="button" onClick={() => saveFile(csvOf(far), 'arctic-drift.csv')}>
            Export these as CSV
          </button>
        )}
      </div>
      {far.length === 0 ? <Empty>None in the period of the timeline.</Empty> : <EntryTable entries={far} />}
    </section>
  );
}

export function DriftPage({ network, past }: { readonly network: Network; readonly past: Loaded<Past> }) {
  const session = useSession();
  const { api, place, pulse } = session;
  const { data, error } = useLoad([place.at, place.host, place.zone], place.at ?? pulse.head, () =>
    verdicts(session),
  );
  if (!api.may('services.read')) return <NeedsScope scope="services.read" />;
  const here = network.sites.find(({ id }) => id === pulse.peerId)?.name ?? 'this host';
  return (
    <div class="stack">
      {data === undefined ? <Pending error={error} /> : <Problem error={error} />}
      <ul class="tiles">
        {data?.map(({ reconciler, state, text, differences }) => (
          <li key={reconciler} class={reconciler === 'traffic' ? 'card finding wide' : 'card finding'}>
            <div class="heading">
              <h2 class="grow">{reconciler}</h2>
              <Badge tone={state} />
            </div>
            <p class="muted">{text}</p>
            <Differences items={differences.slice(0, MOST_DIFFERENCES)} />
          </li>
        ))}
      </ul>
      <EventList title={`Drift and repairs on ${here}`} only={ONLY} none={`No such event on ${here}.`} />
      {past.data && <OtherMembers past={past.data} />}
    </div>
  );
}
