import { useState } from 'preact/hooks';
import type { Answer, ItemOf } from '../../../cli/answers.ts';
import { groupBy } from '../../../events/group-by.ts';
import { roleText } from '../../../events/text/role-text.ts';
import type { Network } from '../answers.ts';
import type { Asking } from '../api.ts';
import { counted, rounded } from '../format.ts';
import { askEach } from '../members.ts';
import { Badge, NeedsScope, Pending, Problem, Table } from '../parts.tsx';
import { PathTable } from '../path-table.tsx';
import { Remedy } from '../remedy.tsx';
import { useAnswer, useLoad, useSession } from '../session.ts';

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
        ({ code, subject, severity, text, remedy, steps, hosts }, at) => (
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
            <Remedy condition={{ remedy, steps }} hosts={hosts} />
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
function useMembers<T>(
  { network }: Scene,
  own: T | undefined,
  version: unknown,
  ask: (how: Asking) => Promise<T>,
) {
  const { pulse } = useSession();
  const sites = network?.sites.filter(({ member }) => member !== false) ?? [];
  const others = sites.filter(({ id }) => id !== pulse.peerId);
  const ids = others.map(({ id }) => id);
  const { data } = useLoad(ids, version, () => askEach(ids, ask));
  const here = sites.find(({ id }) => id === pulse.peerId)?.name ?? 'this host';
  const far = others.map(({ id, name }) => ({ host: name, answer: data?.get(id), wasAsked: data?.has(id) }));
  const silent = far
    .filter(({ answer, wasAsked }) => wasAsked && answer === undefined)
    .map(({ host }) => host);
  return {
    answers: [{ host: here, answer: own }, ...far].flatMap(({ host, answer }) =>
      answer ? [{ host, answer }] : [],
    ),
    silence: silent.length > 0 && <p class="muted">No answer from {silent.join(', ')}.</p>,
  };
}

/** The conditions that the hosts recorded for the moment of the timeline. */
function PastConditions({ at, network }: Scene & { readonly at: string }) {
  const { api, zone } = useSession();
  const { data, error } = useAnswer('/v1/problems', { at });
  // Positions belong to one log, so the others are asked by time.
  const { answers, silence } = useMembers({ network }, data, network?.time, (how) =>
    api.get('/v1/problems', { at: network?.time }, how),
  );
  if (data === undefined) return <Pending error={error} />;
  const conditions = worstFirst(
    answers.flatMap(({ host, answer }) => answer.conditions.map((one) => ({ ...one, host }))),
  );
  const unknown = answers.filter(({ answer }) => answer.unrecorded !== null);
  return (
    <div class="stack">
      <div class="heading">
        <h2>{unknown.length === answers.length ? 'Unknown' : counted(conditions.length, 'condition')}</h2>
        <Badge tone="past">{zone.text(data.at)}</Badge>
      </div>
      {unknown.map(({ host, answer }) => (
        <p key={host} class="muted">
          Unknown on {host}: {answer.unrecorded}
        </p>
      ))}
      {silence}
      <ul class="stack">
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
      </ul>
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
  const { api, place, pulse, zone } = useSession();
  const { data, error } = useAnswer('/v1/cluster/status', api.may('peers.read') ? {} : undefined, {
    measured: true,
  });
  const { answers, silence } = useMembers({ network }, data, pulse.tick, (how) =>
    api.get('/v1/cluster/status', {}, how),
  );
  if (!api.may('peers.read')) return <NeedsScope scope="peers.read" />;
  if (data === undefined) return <Pending error={error} />;
  const all = answers.flatMap(({ host, answer }) => answer.conditions.map((one) => ({ ...one, host })));
  const conditions = worstFirst(
    [...groupBy(all, ({ code, text, remedy }) => `${code} ${text} ${remedy}`).values()].flatMap((same) =>
      same.slice(0, 1).map((one) => ({ ...one, hosts: same.map(({ host }) => host) })),
    ),
  );
  return (
    <div class="stack">
      <Problem error={error} />
      <div class="heading">
        <h2>
          {conditions.length === 0 ? 'No condition needs attention' : counted(conditions.length, 'condition')}
        </h2>
        <span class="muted">
          Arctic {data.version} · license {data.license_state}
        </span>
        {place.at && <Badge tone="past">Without the scope history.read, this page shows the present</Badge>}
      </div>
      {silence}
      <ul class="stack">
        {[...groupBy(conditions, ({ code }) => code)].map(([code, alike]) => (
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
                {peer.is_local ? 'this host' : peer.last_seen_at ? zone.text(peer.last_seen_at) : 'never'}
              </td>
            </tr>
          ))}
        </Table>
      </section>
      <PathTable hosts={answers.map(({ host, answer }) => ({ host, peers: answer.peers }))} />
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
