import { useState } from 'preact/hooks';
import type { Answer } from '../../../cli/answers.ts';
import { groupBy } from '../../../events/group-by.ts';
import { roleText } from '../../../events/text/role-text.ts';
import { utcText } from '../../../events/time/moment.ts';
import { counted, rounded } from '../format.ts';
import { Badge, Copyable, NeedsScope, Pending, Problem, Table } from '../parts.tsx';
import { useAnswer, useSession } from '../session.ts';

/** A remedy quotes its commands, or ends with one after a colon. It may hold a name, so no shell syntax is accepted. */
const COMMAND =
  /(?<!\w)'((?:arctic|systemctl|journalctl|sysctl|modprobe|timedatectl) [\w =:,./@-]+)'(?![\w'])|: (arctic [\w =:,./@-]*\w)\.?$/g;

function Remedy({ text }: { readonly text: string }) {
  const commands = [...new Set([...text.matchAll(COMMAND)].map(([, quoted, last = '']) => quoted ?? last))];
  if (commands.length === 0) return <Copyable label="Remedy" text={text} />;
  return (
    <>
      <p class="muted">{text}</p>
      {commands.map((command) => (
        <Copyable key={command} label="Run" text={command} />
      ))}
    </>
  );
}

const MOST_ALIKE = 3;

/** The findings of one condition. One lost exit is a finding for each of its services, so many are folded behind the first. */
function Findings({ alike }: { readonly alike: Answer<'GET /v1/cluster/status'>['conditions'] }) {
  const [unfolded, setUnfolded] = useState(false);
  const areMany = alike.length > MOST_ALIKE;
  return (
    <>
      {(areMany && !unfolded ? alike.slice(0, 1) : alike).map(
        ({ code, subject, severity, text, remedy }, at) => (
          <li key={text} class="card finding">
            <div class="heading">
              <Badge tone={severity} />
              <h3>{code}</h3>
              <span class="muted grow">{subject}</span>
              {areMany && at === 0 && (
                <button type="button" aria-expanded={unfolded} onClick={() => setUnfolded(!unfolded)}>
                  {unfolded ? 'Hide' : 'Show'} {alike.length - 1} more
                </button>
              )}
            </div>
            <p>{text}</p>
            <Remedy text={remedy} />
          </li>
        ),
      )}
    </>
  );
}

const megabytes = (bytes: number): string => `${rounded(bytes / 1e6)} MB`;

/** The conditions that the host recorded for the moment of the timeline. */
function PastConditions({ at }: { readonly at: string }) {
  const { data, error } = useAnswer('/v1/problems', { at });
  if (data === undefined) return <Pending error={error} />;
  const { unrecorded, conditions } = data;
  return (
    <div class="stack">
      <div class="heading">
        <h2>{unrecorded === null ? counted(conditions.length, 'condition') : `Unknown: ${unrecorded}`}</h2>
        <Badge tone="past">{utcText(data.at)}</Badge>
      </div>
      <ul class="stack">
        {conditions.map(({ code, subject, severity, text, since, until }) => (
          <li key={`${code} ${text}`} class="card finding">
            <div class="heading">
              <Badge tone={severity} />
              <h3>{code}</h3>
              <span class="muted grow">{subject}</span>
            </div>
            <p>{text}</p>
            <p class="muted">
              From {utcText(since)}
              {until && ` until ${utcText(until)}`}
            </p>
          </li>
        ))}
      </ul>
    </div>
  );
}

export function HealthPage() {
  const { api, place } = useSession();
  return place.at && api.may('admin') ? <PastConditions at={place.at} /> : <PresentHealth />;
}

function PresentHealth() {
  const { api, place } = useSession();
  const { data, error } = useAnswer('/v1/cluster/status', api.may('peers.read') ? {} : undefined, {
    measured: true,
  });
  if (!api.may('peers.read')) return <NeedsScope scope="peers.read" />;
  if (data === undefined) return <Pending error={error} />;
  return (
    <div class="stack">
      <Problem error={error} />
      <div class="heading">
        <h2>
          {data.conditions.length === 0
            ? 'No condition needs attention'
            : counted(data.conditions.length, 'condition')}
        </h2>
        <span class="muted">
          Arctic {data.version} · license {data.license_state}
        </span>
        {place.at && <Badge tone="past">Without the scope admin, this page shows the present</Badge>}
      </div>
      <ul class="stack">
        {[...groupBy(data.conditions, ({ code }) => code)].map(([code, alike]) => (
          <Findings key={code} alike={alike} />
        ))}
      </ul>
      <section class="card events">
        <h2>Peers</h2>
        <Table columns={['Name', 'State', 'Role', 'Address', 'Version', 'Log', 'Last seen']}>
          {data.peers.map((peer) => (
            <tr key={peer.id}>
              <td>
                <b>{peer.name}</b>
              </td>
              <td>
                <Badge tone={peer.state} />
              </td>
              <td>{roleText(peer)}</td>
              <td>{peer.address}</td>
              <td>{peer.agent_version}</td>
              <td>{peer.lag === 0 ? 'up to date' : `${counted(peer.lag, 'event')} behind`}</td>
              <td>
                {peer.is_local ? 'this host' : peer.last_seen_at ? utcText(peer.last_seen_at) : 'never'}
              </td>
            </tr>
          ))}
        </Table>
      </section>
      {data.resumption && (
        <section class="card events">
          <h2>Connections that lost their link</h2>
          <Table columns={['Waiting now', 'Resumed', 'Not resumed', 'Retained data']}>
            <tr>
              <td>{data.resumption.waiting}</td>
              <td>{data.resumption.resumed}</td>
              <td>{data.resumption.not_resumed}</td>
              <td>
                {megabytes(data.resumption.retained_bytes)} of {megabytes(data.resumption.budget_bytes)}
              </td>
            </tr>
          </Table>
        </section>
      )}
    </div>
  );
}
