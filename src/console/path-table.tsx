/** The paths over uplinks, as each host has them now. */

import type { Answer } from '../../cli/answers.ts';
import { pathRateText, pathText, roundTripText, stateText } from '../../events/text/uplink-text.ts';
import { Badge, Table, Time } from './parts.tsx';
import { useLoad, useSession } from './session.ts';
import { uplinkTone } from './sites/states.ts';

type Peer = Pick<Answer<'GET /v1/peers/:id'>, 'id' | 'name' | 'paths'>;

/** Nothing for hosts without paths. */
export function PathTable({
  hosts,
}: {
  readonly hosts: readonly { readonly host: string; readonly peers: readonly Peer[] }[];
}) {
  const rows = hosts.flatMap(({ host, peers }) =>
    peers.flatMap(({ id, name, paths = [] }) => paths.map((path) => ({ host, id, name, path }))),
  );
  if (rows.length === 0) return null;
  return (
    <section class="card events">
      <h2>Paths now</h2>
      <Table columns={['Hosts', 'Path', 'State', 'Since', 'RTT', 'Rate to the peer', 'Rate from the peer']}>
        {rows.map(({ host, id, name, path }) => (
          <tr key={`${host} ${id} ${pathText(path)}`}>
            <td>
              {host} → {name}
            </td>
            <td>
              <b>{pathText(path)}</b>
            </td>
            <td>
              <Badge tone={uplinkTone(path)}>{stateText(path)}</Badge> {path.reason}
            </td>
            <td>
              <Time of={path.since} />
            </td>
            <td>{roundTripText(path.rtt_ms)}</td>
            <td>{pathRateText(path.line?.out)}</td>
            <td>{pathRateText(path.line?.in)}</td>
          </tr>
        ))}
      </Table>
    </section>
  );
}

export function PathsBetween({ near, far }: Record<'near' | 'far', Pick<Peer, 'id' | 'name'>>) {
  const { api, pulse } = useSession();
  const { data, stale } = useLoad([near.id, far.id], pulse.tick, async () =>
    api.may('peers.read') ? api.get(`/v1/peers/${far.id}`, {}, { host: near.id }) : undefined,
  );
  return data === undefined || stale ? null : <PathTable hosts={[{ host: near.name, peers: [data] }]} />;
}
