import { isoTime } from '../../../events/hlc.ts';
import type { Network } from '../answers.ts';
import { EventTable } from '../event-list.tsx';
import { NOTABLE, rateText, rounded, siteName } from '../format.ts';
import { Empty, NeedsScope, Problem } from '../parts.tsx';
import { rangeOf } from '../place.ts';
import { Plot, type PlotKind } from '../plot.tsx';
import { useLoad, useSession } from '../session.ts';

const PLOTS: readonly PlotKind[] = [
  { title: 'Throughput', metrics: ['received', 'sent'], text: rateText },
  { title: 'Waiting for the limit', metrics: ['limit_wait'], text: (value) => `${rounded(value)} ms/s` },
  { title: 'Connections', metrics: ['connections'], text: String },
  { title: 'Round trip', metrics: ['round_trip'], text: (value) => `${rounded(value)} ms` },
  { title: 'Loss', metrics: ['loss'], text: (value) => `${rounded(value)} %` },
];
const MOST_EVENTS = 100;

export function TrafficPage({ network }: { readonly network: Network }) {
  const { api, place, go, pulse } = useSession();
  const peers = network.sites.filter(({ id }) => id !== pulse.peerId);
  const choices = [...network.services, ...peers];
  const chosen = choices.find(({ id }) => id === place.focus) ?? choices[0];
  // Both ends measure a service; any other host asks its entry.
  const host =
    chosen && 'routes' in chosen && chosen.target_peer_id !== pulse.peerId
      ? chosen.source_peer_id
      : pulse.peerId;
  const range = rangeOf(place);
  const { data, error, stale } = useLoad([chosen?.id, host, range], pulse.tick, async () => {
    if (chosen === undefined || !api.may('services.read')) return undefined;
    const samples = await api.get('/v1/traffic/samples', { id: chosen.id, ...range }, { host });
    const [first] = samples.times;
    if (first === undefined) return { samples, events: [] };
    // From a position: a search by time reads the whole log.
    const { position } = await api.get('/v1/timeline/state', { at: isoTime(first) }, place);
    const { events } = await api.get(
      '/v1/timeline/events',
      { since: position + 1, until: range.until, kind: NOTABLE, order: 'desc', limit: MOST_EVENTS },
      place,
    );
    return { samples, events };
  });
  if (!api.may('services.read')) return <NeedsScope scope="services.read" />;
  if (chosen === undefined) return <Empty>There is no service or peer to measure.</Empty>;
  const options = (things: typeof choices) =>
    things.map(({ id, name }) => (
      <option key={id} value={id}>
        {name}
      </option>
    ));
  return (
    <div class="stack" aria-busy={stale}>
      <div class="heading">
        <label>
          Traffic of
          <select value={chosen.id} onChange={(event) => go({ focus: event.currentTarget.value })}>
            <optgroup label="Services">{options([...network.services])}</optgroup>
            <optgroup label="Peers">{options(peers)}</optgroup>
          </select>
        </label>
        <span class="muted">
          Measured on {siteName(network, host ?? '')}. Dashed lines are events. Times are UTC.
        </span>
      </div>
      <Problem error={error} />
      {data &&
        (data.samples.times.length < 2 ? (
          <Empty>
            No samples in this period. The agent keeps those of the last three hours since its start.
          </Empty>
        ) : (
          <div class="plots">
            {PLOTS.map((kind) => (
              <Plot key={kind.title} kind={kind} {...data} mark={place.at && network.time} />
            ))}
          </div>
        ))}
      {data && data.events.length > 0 && (
        <section class="card">
          <h2>
            {data.events.length === MOST_EVENTS ? `The last ${MOST_EVENTS} events` : 'Events'} in the plots
          </h2>
          <EventTable events={data.events} />
        </section>
      )}
    </div>
  );
}
