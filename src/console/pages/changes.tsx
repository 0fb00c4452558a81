import { shellWord } from '../../../cli/output/shell-word.ts';
import { lateLines } from '../../vocabulary/text/late-text.ts';
import type { Change, Network } from '../answers.ts';
import type { Query } from '../api.ts';
import { EffectCard } from '../effect-card.tsx';
import { EventTable } from '../event-list.tsx';
import { counted } from '../format.ts';
import { Author, Badge, Copyable, Empty, Link, Pending, Problem, Table, Time } from '../parts.tsx';
import { useAnswer, useLoad, useSession } from '../session.ts';
import { undoCommand } from '../undo.ts';

const MAX_COMMANDS = 20;

const Signature = ({ by }: { readonly by: Change['by'] }) =>
  by && (
    <span class="signature">
      <Author by={by} /> ·{' '}
      <Link to={{ page: 'map', at: String(by.position) }}>
        <Time of={by.time} />
      </Link>
    </span>
  );

function ChangeCard({ change, undo }: { readonly change: Change; readonly undo: string | undefined }) {
  return (
    <li class="card finding">
      <div class="heading">
        <Badge tone={change.kind} />
        <h3 class="grow">{change.label}</h3>
        <Signature by={change.by} />
      </div>
      <dl class={change.kind}>
        {change.fields.map(({ field, label, before, after, by }) => (
          <div key={field}>
            <dt>{label}</dt>
            <dd>
              {before !== null && <del>{before}</del>}
              {before !== null && after !== null && ' → '}
              {after !== null && <ins>{after}</ins>}
              {by?.position !== change.by?.position && <Signature by={by} />}
            </dd>
          </div>
        ))}
      </dl>
      {undo && <Copyable label="Undo" text={undo} />}
    </li>
  );
}

/** One command to a site changes many peers, services and routes, so the commands come first. */
function Commands({ after, until }: { readonly after: string; readonly until: string | undefined }) {
  const { api } = useSession();
  const query = api.may('history.read') ? { since: after, until, limit: MAX_COMMANDS } : undefined;
  const { data } = useAnswer('/v1/history/outline', query);
  const changes = data?.changes.filter(({ time }) => time > after) ?? [];
  if (changes.length === 0) return null;
  return (
    <section class="card events" aria-label="Commands">
      <h3>{data?.has_older_changes ? `The last ${MAX_COMMANDS} commands` : 'Commands'}</h3>
      <Table columns={['Time', 'What changed', 'By']}>
        {changes.map(({ time, text, more, author, reason }) => (
          <tr key={`${time} ${text}`}>
            <td>
              <Link to={{ page: 'map', at: time }}>
                <Time of={time} />
              </Link>
            </td>
            <td>{more === 0 ? text : `${text} (and ${more} more)`}</td>
            <td>
              <Author by={{ ...author, actor: author.name, ...(reason !== null && { reason }) }} />
            </td>
          </tr>
        ))}
      </Table>
    </section>
  );
}

export function ChangesPage({ network }: { readonly network: Network }) {
  const { api, place, pulse, zone } = useSession();
  const { from, at, host } = place;
  const { data, error, stale } = useLoad([from, at, host], at ?? pulse.head, async () => {
    // A position means nothing without its host, so both are loaded together.
    const peer = host ?? (await api.get('/v1/timeline/head')).peer_id;
    const compare = async (query: Query) => ({
      ...(await api.get('/v1/timeline/difference', query, { host })),
      peer,
    });
    if (from === undefined) return compare({ from: at ?? '1h' });
    // The marks may have crossed. "Undo" must still lead back in time.
    const found = await compare({ from, to: at });
    return found.from.position > found.to.position ? compare({ from: at, to: from }) : found;
  });
  if (data === undefined) return <Pending error={error} />;
  const shown = network.sites.find(({ id }) => id === data.peer) ?? { id: data.peer };
  const others = data.other_events ?? [];
  const untilNow = from === undefined || at === undefined;
  return (
    <div class="stack" aria-busy={stale}>
      <Problem error={error} />
      <div class="heading">
        <h2>{counted(data.total, 'difference')}</h2>
        <span class="muted">
          between {zone.text(data.from.time)} and {untilNow ? 'now' : zone.text(data.to.time)}
        </span>
      </div>
      {network.site_map && <Commands after={data.from.time} until={untilNow ? undefined : data.to.time} />}
      {data.late && (
        <div class="card finding">
          <p>
            This page compares the states that {data.late.host} had applied. These changes took effect there
            at a different time than they were made:
          </p>
          {lateLines(data.late).map((line) => (
            <p key={line} class="muted">
              {line}
            </p>
          ))}
        </div>
      )}
      {data.total + others.length === 0 && (
        <Empty>No differences. Drag a mark on the timeline to compare other times.</Empty>
      )}
      {data.effect && data.total > 0 && <EffectCard effect={data.effect} />}
      <ul class="stack">
        {data.changes.map((change) => (
          <ChangeCard key={change.id} change={change} undo={undoCommand(change, data.changes, shown)} />
        ))}
      </ul>
      {data.total > data.changes.length && (
        <Empty>
          These are the first {data.changes.length}. Move the marks closer together, or run arctic replay
          --diff-with.
        </Empty>
      )}
      {others.length > 0 && (
        <section class="card" aria-label="Other changes">
          <h3>Other changes</h3>
          <EventTable events={others} />
        </section>
      )}
      {untilNow && data.total > 0 && data.from.position > 0 && (
        <Copyable
          label="Restore all services and routes"
          text={`arctic compose rollback --to ${data.from.position} --peer ${shellWord(data.peer)}`}
        />
      )}
    </div>
  );
}
