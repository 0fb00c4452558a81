/** Asks whether a client reaches a server, as `arctic which` does. */
import { namedRuleText } from '../../vocabulary/text/access-text.ts';
import type { Network } from '../answers.ts';
import type { Query } from '../api.ts';
import { Author, Badge, Empty, NeedsScope, Pending, Table, Time } from '../parts.tsx';
import { rangeOf } from '../place.ts';
import { useAnswer, useSession } from '../session.ts';

const OUTCOME_TONES = { allowed: 'up', denied: 'fault', down: 'down', unrouted: 'warning' } as const;

const FIELDS = [
  { name: 'client', label: 'Client', placeholder: '10.1.0.7' },
  { name: 'server', label: 'Server', placeholder: '10.0.0.9', required: true },
  { name: 'port', label: 'Port', placeholder: 'any', type: 'number', min: 1, max: 65_535 },
] as const;

function Question() {
  const { place, go } = useSession();
  function submit(event: SubmitEvent): void {
    event.preventDefault();
    const values = new FormData(event.currentTarget as HTMLFormElement);
    go(Object.fromEntries([...values].map(([name, value]) => [name, String(value).trim()])));
  }
  return (
    <form class="card" onSubmit={submit}>
      <div class="heading">
        {FIELDS.map(({ label, ...field }) => (
          <label key={`${field.name} ${place[field.name]}`}>
            {label}
            <input {...field} maxLength={64} defaultValue={place[field.name] ?? ''} />
          </label>
        ))}
        <label key={place.protocol}>
          Protocol
          <select name="protocol">
            {['', 'tcp', 'udp', 'icmp'].map((one) => (
              <option key={one} value={one} selected={one === (place.protocol ?? '')}>
                {one.toUpperCase() || 'Default'}
              </option>
            ))}
          </select>
        </label>
        <button type="submit">Check</button>
      </div>
    </form>
  );
}

/** The same flow in the period of the timeline, newest first. */
function Periods({ flow }: { readonly flow: Query }) {
  const { data, error } = useAnswer('/v1/history/flow', { ...flow, ...rangeOf(useSession().place) });
  return (
    <section class="card events" aria-label="Periods">
      {data === undefined ? (
        <Pending error={error} />
      ) : (
        <Table columns={['From', 'Result', 'Why', 'By']}>
          {data.periods.toReversed().map(({ from, outcome, text, change }) => (
            <tr key={`${from} ${text}`}>
              <td>
                <Time of={from} />
              </td>
              <td>
                <Badge tone={OUTCOME_TONES[outcome]}>{outcome}</Badge>
              </td>
              <td>{change ? `${text}: ${change.text}` : text}</td>
              <td>
                {change && (
                  <Author
                    by={{
                      ...change.author,
                      actor: change.author.name,
                      ...(change.reason && { reason: change.reason }),
                    }}
                  />
                )}
              </td>
            </tr>
          ))}
        </Table>
      )}
    </section>
  );
}

export function WhichPage({ network }: { readonly network: Network }) {
  const { api, place } = useSession();
  const { server: address, client: from, protocol, port } = place;
  const flow = address && api.may('history.read') ? { address, from, protocol, port } : undefined;
  const { data, error, stale } = useAnswer('/v1/which', flow && { ...flow, at: place.at && network.time });
  if (!api.may('history.read')) return <NeedsScope scope="history.read" />;
  const found = data && (data.past ?? data.now);
  const rule = found?.access?.rule;
  return (
    <div class="stack" aria-busy={stale}>
      <Question />
      {flow === undefined ? (
        <Empty>Enter the address of a server, and that of a client at any site.</Empty>
      ) : found?.flow === undefined ? (
        <Pending error={error} />
      ) : (
        <section class="card finding" role="status">
          <div class="heading">
            <Badge tone={OUTCOME_TONES[found.flow.outcome]}>{found.flow.outcome}</Badge>
            <h2 class="grow">
              {found.flow.from_site ?? found.flow.entry} → {found.flow.to_site ?? address}
            </h2>
          </div>
          <p>{found.flow.text}</p>
          {found.flow.way && <p>The traffic {found.flow.way.text}.</p>}
          {rule && (
            <p class="muted">
              {namedRuleText(rule)}{' '}
              {rule.added && (
                <Author
                  by={{
                    ...{
                      actor: rule.added.actor_name,
                      address: rule.added.actor.address,
                      host: rule.added.origin_name,
                    },
                    ...(rule.reason && { reason: rule.reason }),
                  }}
                />
              )}
            </p>
          )}
          {found.others.some(({ reason }) => reason === 'other_source' || reason === 'other_traffic') && (
            <p class="muted">Another route takes a part of this traffic. Enter the client and the port.</p>
          )}
          {found.access?.others.map((other) => (
            <p key={other.key} class="muted">
              For a part of this traffic: {namedRuleText(other)}
            </p>
          ))}
        </section>
      )}
      {flow && found && <Periods flow={flow} />}
    </div>
  );
}
