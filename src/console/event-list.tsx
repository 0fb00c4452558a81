/** Events between the marks of the timeline, with a filter and an export. */
import { useState } from 'preact/hooks';
import type { LogEvent } from './answers.ts';
import { messageOf, type Query } from './api.ts';
import { KIND_NAMES } from './format.ts';
import { Author, Badge, Empty, Link, Problem, Table, Time } from './parts.tsx';
import { useAnswer, useSession } from './session.ts';

export const Differences = ({ items }: { readonly items: LogEvent['differences'] }) => (
  <ul class="differences">
    {items.map(({ item, desired, observed }) => (
      <li key={item}>
        <b>{item}</b>: desired <ins>{desired ?? 'nothing'}</ins>, found <del>{observed ?? 'nothing'}</del>
      </li>
    ))}
  </ul>
);

/** `host`: the member whose log holds the events, if it is not the one in view. */
export const EventTable = ({
  events,
  host,
}: {
  readonly events: readonly LogEvent[];
  readonly host?: string;
}) => (
  <div class="events">
    <Table columns={['Time', 'Kind', 'Event', 'By']}>
      {events.map((event) => (
        <tr key={event.position}>
          <td>
            <Link
              to={{
                page: 'map',
                at: String(event.position),
                search: undefined,
                ...(host && { host, from: undefined }),
              }}
            >
              <Time of={event.time} />
            </Link>
          </td>
          <td>
            <Badge tone={event.kind}>{KIND_NAMES[event.kind]}</Badge>
          </td>
          <td>
            {event.text}{' '}
            {/^(service|route|site|access)\.|^peer\.(updated|uplinks_set|settings_set)/.test(event.type) &&
              event.kind === 'change' && (
                <Link to={{ page: 'changes', from: String(event.position - 1), at: String(event.position) }}>
                  Details
                </Link>
              )}
            <Differences items={event.differences} />
          </td>
          <td>
            <Author by={event} />
          </td>
        </tr>
      ))}
    </Table>
  </div>
);

/** @param only a filter that the page fixes; the reader's words narrow it */
export function EventList({
  title,
  only,
  none = 'No matching events.',
}: {
  readonly none?: string;
  readonly title: string;
  readonly only?: { readonly kind: string; readonly search: string };
}) {
  const { api, place, go } = useSession();
  const [exported, setExported] = useState<{ running?: boolean; error?: string }>({});
  const range = { since: place.from, until: place.at };
  const kind = only?.kind ?? place.kind ?? 'change';
  const filter = {
    ...range,
    kind: kind === 'all' ? undefined : kind,
    search: [only?.search, place.search].join(' ').trim(),
  };
  const { data, error, stale } = useAnswer('/v1/timeline/events', {
    ...filter,
    order: 'desc',
    limit: 50,
    cursor: place.cursor,
  });
  const save = (path: string, query: Query, name: string) => {
    if (exported.running) return;
    setExported({ running: true });
    api.download(path, query, place, name).then(
      () => setExported({}),
      (error) => setExported({ error: messageOf(error) }),
    );
  };
  return (
    <section class="card" aria-busy={stale}>
      <div class="heading">
        <h2>{title}</h2>
        <span class="muted grow" role="status">
          {exported.running ? 'Exporting…' : place.from ? 'between the marks' : place.at && 'up to the mark'}
        </span>
        <label>
          Filter
          <input
            type="search"
            placeholder="name or network"
            maxLength={150}
            value={place.search ?? ''}
            onInput={(event) => go({ search: event.currentTarget.value }, 'replace')}
          />
        </label>
        {!only && (
          <label>
            Kind
            <select value={kind} onChange={(event) => go({ kind: event.currentTarget.value })}>
              <option value="all">All</option>
              {Object.entries(KIND_NAMES).map(([kind, name]) => (
                <option key={kind} value={kind}>
                  {name}
                </option>
              ))}
            </select>
          </label>
        )}
        <button type="button" onClick={() => save('/v1/timeline/export', filter, 'arctic-events.csv')}>
          Export CSV
        </button>
        {!only && api.may('audit.read') && (
          <button
            type="button"
            title="All events of this period, without the license, for 'arctic audit verify'"
            onClick={() => save('/v1/audit', range, 'arctic-audit.jsonl')}
          >
            Export signed log
          </button>
        )}
      </div>
      <Problem error={error ?? exported.error} />
      {data && (data.events.length > 0 ? <EventTable events={data.events} /> : <Empty>{none}</Empty>)}
      <p class="heading">
        {place.cursor && <Link to={{}}>Newest events</Link>}
        {data?.next_cursor && <Link to={{ cursor: data.next_cursor }}>Older events</Link>}
      </p>
    </section>
  );
}
