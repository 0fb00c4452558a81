/** The timeline of `arctic history`, newest first. */
import { briefFates, lengthOf } from '../../../projections/verdict/story-text.ts';
import type { Past } from '../answers.ts';
import { Author, Badge, Empty, Link, NeedsScope, Pending, Problem, Table, Time } from '../parts.tsx';
import { type Loaded, useSession } from '../session.ts';

type Entry = Past['entries'][number];

const MAX_NAMES = 8;
const KINDS: Readonly<Record<Entry['kind'], string>> = {
  change: 'Change',
  incident: 'Incident',
  plaintext: 'Plaintext',
  drift: 'Drift',
  repair: 'Drift',
  unknown: 'Unknown',
};

const toneOf = ({ kind, severity }: Entry): string =>
  kind === 'incident' || kind === 'plaintext' ? (severity === 'critical' ? 'fault' : 'warning') : kind;

function Row({ entry }: { readonly entry: Entry }) {
  const { time, kind, text, author, reason, details } = entry;
  const [length, fates] = [lengthOf(entry), briefFates(entry, MAX_NAMES)];
  const sentence = `${text}${length ? ` (${length})` : ''}${fates && `; ${fates}`}`;
  return (
    <tr>
      <td>
        <Link to={{ page: 'map', at: time }}>
          <Time of={time} />
        </Link>
      </td>
      <td>
        <Badge tone={toneOf(entry)}>{KINDS[kind]}</Badge>
      </td>
      <td>
        {details.length === 0 ? (
          sentence
        ) : (
          <details>
            <summary>{sentence}</summary>
            <ul class="differences">
              {details.map((line) => (
                <li key={line}>{line}</li>
              ))}
            </ul>
          </details>
        )}
      </td>
      <td>
        {author && <Author by={{ ...author, actor: author.name, ...(reason !== null && { reason }) }} />}
      </td>
    </tr>
  );
}

export const EntryTable = ({ entries }: { readonly entries: readonly Entry[] }) => (
  <div class="events">
    <Table columns={['Time', 'Kind', 'What happened', 'By']}>
      {entries.toReversed().map((entry) => (
        <Row key={`${entry.time} ${entry.text}`} entry={entry} />
      ))}
    </Table>
  </div>
);

function Choice({
  label,
  filter,
  among = [],
}: {
  readonly label: string;
  readonly filter: 'service' | 'site';
  readonly among: Past['roster']['members'] | undefined;
}) {
  const { place, go } = useSession();
  return (
    <label>
      {label}
      <select value={place[filter] ?? ''} onChange={(event) => go({ [filter]: event.currentTarget.value })}>
        <option value="">All</option>
        {among.map(({ id, name, until }) => (
          <option key={id} value={id}>
            {until === null ? name : `${name} (former)`}
          </option>
        ))}
      </select>
    </label>
  );
}

/** The sites, and the members that are no gateway of one. */
function placesIn({ sites = [], members }: Past['roster']): Past['roster']['members'] {
  const gateways = new Set(sites.flatMap(({ gateway_ids }) => gateway_ids));
  return [
    ...sites.map(({ id, name }) => ({ id, name, from: null, until: null })),
    ...members.filter(({ id }) => !gateways.has(id)),
  ];
}

export function HistoryPage({ past: { data, error, stale } }: { readonly past: Loaded<Past> }) {
  const { api, place, go } = useSession();
  if (!api.may('history.read')) return <NeedsScope scope="history.read" />;
  return (
    <div class="stack">
      <section class="card" aria-busy={stale}>
        <div class="heading">
          <h2 class="grow">
            {data?.is_of_one_host ? 'Changes, and the incidents of this host' : 'History of the cluster'}
          </h2>
          <Choice label="Service" filter="service" among={data?.roster.services} />
          <Choice label="Site" filter="site" among={data && placesIn(data.roster)} />
          <label>
            Network
            <input
              type="search"
              placeholder="10.1.0.0/16"
              maxLength={64}
              defaultValue={place.network ?? ''}
              onChange={(event) => go({ network: event.currentTarget.value.trim() })}
            />
          </label>
        </div>
        {data === undefined ? <Pending error={error} /> : <Problem error={error} />}
        {data?.missing
          .filter(({ explained }) => !explained)
          .map(({ peer_id, host, error }) => (
            <p key={peer_id} class="muted">
              No record of {host}: {error}.
            </p>
          ))}
        {data?.entries.length === 0 && <Empty>Nothing happened in this period.</Empty>}
        {!!data?.entries.length && <EntryTable entries={data.entries} />}
        {data?.is_complete === false && (
          <p class="heading">
            <Link to={{ span: place.span ?? '30d', end: data.entries[0]?.time }}>Older entries</Link>
          </p>
        )}
      </section>
    </div>
  );
}
