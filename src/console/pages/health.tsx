import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Answer, ItemOf } from '../../../cli/answers.ts';
import { connectedText, withJoinedOutages } from '../../../projections/verdict/site-text.ts';
import type { ClusterIncident, Story } from '../../../projections/verdict/story.ts';
import { roleText } from '../../vocabulary/text/role-text.ts';
import type { Network } from '../answers.ts';
import { counted, rounded } from '../format.ts';
import { IncidentList, problemsOf } from '../incident-list.tsx';
import { useObserved } from '../observed.ts';
import { Badge, NeedsScope, Pending, Problem, Table } from '../parts.tsx';
import { PathTable } from '../path-table.tsx';
import { Remedy } from '../remedy.tsx';
import type { Report } from '../reports.ts';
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

/** Each member judges only its own conditions, so every other one is asked too. This host comes first. */
function useMembers<T>({ network }: Scene, own: T | undefined, partOf: (report: Report) => T | undefined) {
  const { pulse } = useSession();
  const { reports, story, sites } = useObserved(network, false);
  const nameOf = (id: string | undefined) => network?.sites.find((one) => one.id === id)?.name;
  const far = [...reports].flatMap(([id, report]) =>
    id === pulse.peerId ? [] : { host: nameOf(id) ?? id, answer: report && partOf(report) },
  );
  return {
    answers: [{ host: nameOf(pulse.peerId) ?? 'this host', answer: own }, ...far].flatMap(
      ({ host, answer }) => (answer ? [{ host, answer }] : []),
    ),
    story: network && reports.size > 0 ? withJoinedOutages(story, sites) : undefined,
    sites: reports.size > 0 ? sites : [],
  };
}

const titleOf = (story: Story | undefined): string => {
  if (story === undefined) return 'Loading…';
  const { length } = problemsOf(story);
  return length === 0 ? 'No problems found' : counted(length, 'incident');
};

/** One fault raises conditions on many hosts, so they are folded while an incident tells it. */
function AllConditions({
  story,
  count,
  children,
}: {
  readonly story: Story | undefined;
  readonly count: number;
  readonly children: ComponentChildren;
}) {
  return count === 0 ? null : (
    <details class="conditions" open={story !== undefined && problemsOf(story).length === 0}>
      <summary>{counted(count, 'condition')} on individual hosts</summary>
      <ul class="stack">{children}</ul>
    </details>
  );
}

/** The condition that is the first cause, or else one about an affected service. */
const causeAmong = (conditions: readonly Condition[], { cause, consequences, services }: ClusterIncident) =>
  conditions.find(
    ({ code, text }) =>
      code === cause && consequences.some((one) => one.cause === code && text.startsWith(one.text)),
  ) ??
  conditions.find(
    ({ severity, subject }) => severity !== 'info' && services.some(({ name }) => name === subject),
  );

/** The conditions that the hosts recorded for the moment of the timeline. */
function PastConditions({ at, network }: Scene & { readonly at: string }) {
  const { zone } = useSession();
  const { data, error } = useAnswer('/v1/problems', { at });
  const { answers, story } = useMembers({ network }, data, ({ problems }) => problems);
  if (data === undefined) return <Pending error={error} />;
  const conditions = worstFirst(
    answers.flatMap(({ host, answer }) => answer.conditions.map((one) => ({ ...one, host }))),
  );
  const unknown = answers.filter(({ answer }) => answer.unrecorded !== null);
  return (
    <div class="stack">
      <div class="heading">
        <h2>{unknown.length === answers.length && !story?.incidents.length ? 'Unknown' : titleOf(story)}</h2>
        <Badge tone="past">{zone.text(data.at)}</Badge>
      </div>
      {unknown.map(({ host, answer }) => (
        <p key={host} class="muted">
          Unknown on {host}: {answer.unrecorded}
        </p>
      ))}
      {story && <IncidentList story={story} day={data.at} />}
      <AllConditions story={story} count={conditions.length}>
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
  return place.at && api.may('history.read') ? (
    <PastConditions at={place.at} network={network} />
  ) : (
    <PresentHealth network={network} />
  );
}

function PresentHealth({ network }: Scene) {
  const { api, place, zone } = useSession();
  const { data, error } = useAnswer('/v1/cluster/status', api.may('peers.read') ? {} : undefined, {
    measured: true,
  });
  const { answers, story, sites } = useMembers({ network }, data, ({ status }) => status);
  if (!api.may('peers.read')) return <NeedsScope scope="peers.read" />;
  if (data === undefined) return <Pending error={error} />;
  const siteOf = (peer: string) =>
    network?.site_map?.sites.filter(({ gateways }) => gateways.some(({ id }) => id === peer)) ?? [];
  const all = answers.flatMap(({ host, answer }) => answer.conditions.map((one) => ({ ...one, host })));
  const conditions = worstFirst(
    [...Map.groupBy(all, ({ code, text, remedy }) => `${code} ${text} ${remedy}`).values()].flatMap((same) =>
      same.slice(0, 1).map((one) => ({ ...one, hosts: same.map(({ host }) => host) })),
    ),
  );
  return (
    <div class="stack">
      <Problem error={error} />
      <div class="heading">
        <h2>{titleOf(story)}</h2>
        {sites.length > 0 && <span>{connectedText(sites)}</span>}
        <span class="muted">
          Arctic {data.version} · license {data.license_state}
        </span>
        {place.at && <Badge tone="past">Without the scope history.read, this page shows the present</Badge>}
      </div>
      {story && (
        <IncidentList
          story={story}
          day={network?.time ?? ''}
          remedyOf={(incident) => {
            const cause = causeAmong(conditions, incident);
            return cause && <Remedy condition={cause} hosts={cause.hosts} />;
          }}
        />
      )}
      <AllConditions story={story} count={conditions.length}>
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
      <PathTable hosts={answers.map(({ host, answer }) => ({ host, peers: answer.peers }))} />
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
