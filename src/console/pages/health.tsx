import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Answer, ItemOf } from '../../../cli/answers.ts';
import { roleText } from '../../vocabulary/text/role-text.ts';
import type { Network, State } from '../answers.ts';
import { useClusterState } from '../cluster.ts';
import { counted, rounded } from '../format.ts';
import { IncidentList } from '../incident-list.tsx';
import { Badge, NeedsScope, Pending, Problem, Table } from '../parts.tsx';
import { PathTable } from '../path-table.tsx';
import { Remedy } from '../remedy.tsx';
import { useAnswer, useSession } from '../session.ts';
import { SiteLink } from '../sites/table.tsx';

const MOST_ALIKE = 3;
const SEVERITIES = ['critical', 'warning', 'info'];

type Condition = ItemOf<Answer<'GET /v1/cluster/status'>['conditions']> & {
  readonly hosts: readonly string[];
};

const worstFirst = <T extends { readonly severity: string }>(conditions: readonly T[]): readonly T[] =>
  conditions.toSorted((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));

const whereText = (subject: string | null | undefined, hosts: readonly string[]): string =>
  `${subject ? `${subject} · ` : ''}on ${hosts.join(', ')}`;

/** The findings of one condition. One lost exit is a finding for each of its services, so many are folded behind the first. */
function Findings({ alike }: { readonly alike: readonly Condition[] }) {
  const [unfolded, setUnfolded] = useState(false);
  const areMany = alike.length > MOST_ALIKE;
  return (
    <>
      {(areMany && !unfolded ? alike.slice(0, 1) : alike).map(
        ({ code, subject, severity, text, steps, hosts }, at) => (
          <li key={`${hosts} ${text}`} class="card finding">
            <div class="heading">
              <Badge tone={severity} />
              <h3>{code}</h3>
              <span class="muted grow">{whereText(subject, hosts)}</span>
              {areMany && at === 0 && (
                <button type="button" aria-expanded={unfolded} onClick={() => setUnfolded(!unfolded)}>
                  {unfolded ? 'Hide' : 'Show'} {alike.length - 1} more
                </button>
              )}
            </div>
            <p>{text}</p>
            <Remedy condition={{ steps }} hosts={hosts} />
          </li>
        ),
      )}
    </>
  );
}

const megabytes = (bytes: number): string => `${rounded(bytes / 1e6)} MB`;

interface Scene {
  readonly network: Network | undefined;
}

const titleOf = ({ problems: { length } }: State): string =>
  length === 0 ? 'No problems found' : counted(length, 'incident');

/** One fault raises conditions on many hosts, so they are folded while an incident tells it. */
function AllConditions({
  state,
  count,
  children,
}: {
  readonly state: State;
  readonly count: number;
  readonly children: ComponentChildren;
}) {
  return count === 0 ? null : (
    <details class="conditions" open={state.problems.length === 0}>
      <summary>{counted(count, 'condition')} on individual hosts</summary>
      <ul class="stack">{children}</ul>
    </details>
  );
}

/** The conditions that the hosts recorded for the moment of the timeline. */
function PastConditions({ state }: { readonly state: State }) {
  const { zone } = useSession();
  const { time } = state;
  const { data, error } = useAnswer('/v1/history/cluster', {
    since: time,
    until: time,
    limit: 0,
    problems: 'all',
  });
  if (data === undefined) return <Pending error={error} />;
  const answers = (data.members ?? []).flatMap(({ name: host, answer }) => (answer ? { host, answer } : []));
  const conditions = worstFirst(
    answers.flatMap(({ host, answer }) => answer.conditions.map((one) => ({ ...one, host }))),
  );
  const unknown = answers.filter(({ answer }) => answer.unrecorded !== null);
  return (
    <div class="stack">
      <div class="heading">
        <h2>
          {unknown.length === answers.length && state.problems.length === 0 ? 'Unknown' : titleOf(state)}
        </h2>
        <Badge tone="past">{zone.text(time)}</Badge>
      </div>
      {unknown.map(({ host, answer }) => (
        <p key={host} class="muted">
          Unknown on {host}: {answer.unrecorded}
        </p>
      ))}
      <IncidentList problems={state.problems} missing={state.missing} day={time} />
      <AllConditions state={state} count={conditions.length}>
        {conditions.map(({ host, code, subject, severity, text, since, until }) => (
          <li key={`${host} ${code} ${text}`} class="card finding">
            <div class="heading">
              <Badge tone={severity} />
              <h3>{code}</h3>
              <span class="muted grow">{whereText(subject, [host])}</span>
            </div>
            <p>{text}</p>
            <p class="muted">
              From {zone.text(since)}
              {until && ` until ${zone.text(until)}`}
            </p>
          </li>
        ))}
      </AllConditions>
    </div>
  );
}

export function HealthPage({ network }: Scene) {
  const { api, place } = useSession();
  const { data, error } = useClusterState(!place.at);
  if (!api.may('peers.read')) return <NeedsScope scope="peers.read" />;
  if (place.at && !api.may('history.read')) return <NeedsScope scope="history.read" />;
  if (data === undefined) return <Pending error={error} />;
  return place.at ? <PastConditions state={data} /> : <PresentHealth network={network} state={data} />;
}

function PresentHealth({ network, state }: Scene & { readonly state: State }) {
  const { zone } = useSession();
  const { data, error } = useAnswer('/v1/cluster/status', {}, { measured: true });
  if (data === undefined) return <Pending error={error} />;
  const siteOf = (peer: string) =>
    network?.site_map?.sites.filter(({ gateways }) => gateways.some(({ id }) => id === peer)) ?? [];
  const all = state.members.flatMap(({ name: host, conditions = [] }) =>
    conditions.map((one) => ({ ...one, host })),
  );
  const conditions = worstFirst(
    [...Map.groupBy(all, ({ code, text, remedy }) => `${code} ${text} ${remedy}`).values()].flatMap((same) =>
      same.slice(0, 1).map((one) => ({ ...one, hosts: same.map(({ host }) => host) })),
    ),
  );
  return (
    <div class="stack">
      <Problem error={error} />
      <div class="heading">
        <h2>{titleOf(state)}</h2>
        <span>{state.summary}</span>
        <span class="muted">
          Arctic {data.version} · license {data.license_state}
        </span>
      </div>
      <IncidentList problems={state.problems} missing={state.missing} day={state.time} />
      <AllConditions state={state} count={conditions.length}>
        {[...Map.groupBy(conditions, ({ code }) => code)].map(([code, alike]) => (
          <Findings key={code} alike={alike} />
        ))}
      </AllConditions>
      <section class="card events">
        <h2>Peers</h2>
        <Table
          columns={[
            'Name',
            ...(network?.site_map ? ['Site'] : []),
            'State',
            'Role',
            'Address',
            'Version',
            'Log',
            'Last seen',
          ]}
        >
          {data.peers.map((peer) => (
            <tr key={peer.id}>
              <td>
                <b>{peer.name}</b>
              </td>
              {network?.site_map && (
                <td>
                  {siteOf(peer.id).map((site) => (
                    <SiteLink key={site.id} site={site} />
                  ))}
                </td>
              )}
              <td>
                <Badge tone={peer.state} />
              </td>
              <td>{roleText(peer)}</td>
              <td>{peer.address}</td>
              <td>{peer.agent_version}</td>
              <td>{peer.lag === 0 ? 'up to date' : `${counted(peer.lag, 'event')} behind`}</td>
              <td>
                {peer.is_local ? 'this host' : peer.last_seen_at ? zone.text(peer.last_seen_at) : 'never'}
              </td>
            </tr>
          ))}
        </Table>
      </section>
      <PathTable
        hosts={[
          { host: state.members.find(({ is_local }) => is_local)?.name ?? 'this host', peers: state.peers },
        ]}
      />
      <section class="card events">
        <h2>Interrupted connections</h2>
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
    </div>
  );
}
