import { useRef } from 'preact/hooks';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { Network, Samples } from '../answers.ts';
import { EventTable } from '../event-list.tsx';
import { NOTABLE, placeName, rateText, rounded, siteName } from '../format.ts';
import { LargestUsers } from '../largest-users.tsx';
import { LineNow } from '../line-now.tsx';
import { LineThen } from '../line-then.tsx';
import { Empty, NeedsScope, Problem } from '../parts.tsx';
import { PathsBetween } from '../path-table.tsx';
import { rangeOf } from '../place.ts';
import { Plot } from '../plot.tsx';
import { aligned, type Metric, ticksOf } from '../samples.ts';
import { TICK_MS, useLoad, useSession } from '../session.ts';

const MOST_EVENTS = 100;

/** Only the sender sees loss and waits for the limit, so each direction comes from its own end. The far end's line comes first. */
function plotsOf(near: Samples, far: Samples | undefined) {
  const both = (metric: Exclude<Metric, 'between_branches'>) => [
    aligned(far, metric, near.times),
    near[metric],
  ];
  const unit = (name: string) => (value: number) => `${rounded(value)} ${name}`;
  const whole = (value: number) => (Number.isInteger(value) ? String(value) : '');
  const ofFar = aligned(far, 'between_branches', near.times);
  const total = near.between_branches?.map((bits, at) => (bits === null ? null : bits + (ofFar[at] ?? 0)));
  const together = total
    ? [{ title: 'Throughput on any path, both directions', lines: [total], text: rateText, isWide: true }]
    : [];
  // Two branches without a link exchange everything through the hub.
  if (total && !near.round_trip.some(Boolean) && !near.sent.some(Boolean)) return together;
  return [
    ...together,
    { title: 'Throughput', lines: [near.received, near.sent], text: rateText, isWide: true },
    { title: 'Waiting for the bandwidth limit', lines: both('limit_wait'), text: unit('ms/s') },
    { title: 'Open connections', lines: [near.connections], text: whole },
    ...(near.waiting_connections?.some(Boolean)
      ? [{ title: 'Connections waiting to resume', lines: [near.waiting_connections], text: whole }]
      : []),
    { title: 'New connections', lines: [near.new_connections], text: unit('/s') },
    { title: 'RTT', lines: both('round_trip'), text: unit('ms') },
    { title: 'Loss', lines: both('loss'), text: unit('%') },
  ];
}

export function TrafficPage({ network }: { readonly network: Network }) {
  const { api, place, go, pulse, zone } = useSession();
  const here = pulse.peerId ?? '';
  const peers = network.sites
    .filter(({ id }) => id !== here)
    .map((one) => ({ id: one.id, name: placeName(network, one) }));
  const sites = network.site_map?.sites ?? [];
  const gateways = new Set(sites.flatMap((site) => site.gateways.map(({ id }) => id)));
  const groups = {
    Sites: peers.filter(({ id }) => gateways.has(id)),
    Services: network.services,
    Peers: peers.filter(({ id }) => !gateways.has(id)),
  };
  const choices = Object.values(groups).flat();
  const ofSite = sites.find((one) => one.id === place.focus)?.gateways ?? [];
  const focus = (ofSite.find(({ is_active }) => is_active) ?? ofSite[0])?.id ?? place.focus;
  const { id } = choices.find((one) => one.id === focus) ?? choices[0] ?? {};
  const service = network.services.find((one) => one.id === id);
  const ends = service ? [service.source_peer_id, service.target_peer_id] : [here, id];
  const [near = '', far = ''] = ends[1] === here ? ends.reverse() : ends;
  // Position 0 is the beginning of the log, as on the timeline.
  const range = { since: '0', ...rangeOf(place) };
  const ticksAStep = useRef(1);
  const version = place.end ?? Math.floor((pulse.tick ?? 0) / ticksAStep.current);
  const { data, error, stale } = useLoad([id, near, far, range], version, async () => {
    if (id === undefined || !api.may('services.read')) return undefined;
    const [samples, farSamples] = await Promise.all([
      api.get('/v1/traffic/samples', { id, ...range }, { host: near }),
      api
        .get('/v1/traffic/samples', { id: service ? id : near, ...range }, { host: far, timeoutMs: TICK_MS })
        .catch(() => undefined),
    ]);
    const { times, step_ms } = samples;
    ticksAStep.current = ticksOf(step_ms);
    const query = {
      since: isoTime(times[0] ?? Date.now() + pulse.skew),
      until: range.until,
      kind: NOTABLE,
      order: 'desc',
      limit: MOST_EVENTS,
    };
    const { events } = await api.get('/v1/timeline/events', { ...query, about: id }, place);
    return { times, events, plots: plotsOf(samples, farSamples), oneEnd: farSamples === undefined };
  });
  if (!api.may('services.read')) return <NeedsScope scope="services.read" />;
  if (id === undefined) return <Empty>There is no service or peer to measure.</Empty>;
  const options = (things: Readonly<typeof choices>) =>
    things.map(({ id, name }) => (
      <option key={id} value={id}>
        {name}
      </option>
    ));
  const [nearName, farName] = [siteName(network, near), siteName(network, far)];
  return (
    <div class="stack" aria-busy={stale}>
      <div class="heading directions">
        <label>
          Traffic of
          <select value={id} onChange={(event) => go({ focus: event.currentTarget.value })}>
            {Object.entries(groups).map(
              ([label, things]) =>
                things.length > 0 && (
                  <optgroup key={label} label={label}>
                    {options(things)}
                  </optgroup>
                ),
            )}
          </select>
        </label>
        <b>
          {farName} → {nearName}
        </b>
        <b class="grow">
          {nearName} → {farName}
        </b>
        <span class="muted">
          {data?.oneEnd && `${farName} has no measurements. `}Dashed markers are events. Drag to zoom. Times
          are {zone.isLocal ? 'local' : 'UTC'}.
        </span>
      </div>
      <Problem error={error} />
      {!place.at && (
        <LineNow
          near={{ id: near, name: nearName }}
          far={{ id: far, name: farName }}
          serviceId={service?.id}
        />
      )}
      {!place.at && <PathsBetween near={{ id: near, name: nearName }} far={{ id: far, name: farName }} />}
      {place.at && service && <LineThen entry={service.source_peer_id} service={id} at={network.time} />}
      {data &&
        (data.times.length < 2 ? (
          <Empty>No measurements in this period.</Empty>
        ) : (
          <div class="plots">
            {data.plots.length > 1 && (
              <LargestUsers
                host={service?.source_peer_id ?? near}
                of={service ? { service: id } : { peer: id }}
                range={range}
                version={version}
              />
            )}
            {data.plots.map((plot) => (
              <Plot
                key={plot.title}
                {...plot}
                times={data.times}
                events={data.events}
                mark={place.at && network.time}
              />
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
