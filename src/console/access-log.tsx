/** The connections that a gateway has refused. The gateway is asked only on demand, because its line may be metered. */
import { useState } from 'preact/hooks';
import { refusalTexts } from '../vocabulary/text/access-text.ts';
import { utcText } from '../vocabulary/time/moment.ts';
import { Badge, Pending } from './parts.tsx';
import { useAnswer } from './session.ts';

const MAX_SHOWN = 50;

export function AccessLog({ host, name }: { readonly host: string; readonly name: string }) {
  const [isOpen, setOpen] = useState(false);
  const { data, error, stale } = useAnswer('/v1/access-log', isOpen ? { since: '7d' } : undefined, { host });
  const entries = data?.entries.filter(({ is_allowed_now }) => !is_allowed_now);
  return (
    <section class="card" aria-label={`Access log of ${name}`} aria-busy={isOpen && stale}>
      <h2>
        Access log of <bdi>{name}</bdi>
      </h2>
      <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {isOpen ? 'Hide' : 'Show the last 7 days'}
      </button>
      {isOpen && entries === undefined && <Pending error={error} />}
      {isOpen && entries?.length === 0 && <p class="muted">No refused or logged connections.</p>}
      <ul class="rows">
        {(isOpen ? entries : [])?.slice(0, MAX_SHOWN).map((entry) => {
          const { from, to, traffic, rule } = refusalTexts(entry);
          return (
            <li key={[entry.rule_key, from, to, traffic].join()}>
              <Badge tone={entry.log_only ? 'up' : 'down'}>{entry.log_only ? 'logged' : 'refused'}</Badge>{' '}
              <bdi>{from}</bdi> → <bdi>{to}</bdi>, {traffic}
              <p class="muted">
                count {entry.connections}, last at {utcText(entry.last_at)}; rule <bdi>{rule}</bdi>
              </p>
            </li>
          );
        })}
      </ul>
      {isOpen && entries && entries.length > MAX_SHOWN && (
        <p class="muted">
          <code>arctic access log</code> shows the other {entries.length - MAX_SHOWN}.
        </p>
      )}
    </section>
  );
}
