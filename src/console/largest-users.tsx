/** The largest users in the period of the plots: the clients of a service, or the services of a peer. */
import type { Answer } from '../../cli/answers.ts';
import type { Query } from './api.ts';
import { sizeText } from './format.ts';
import { Empty, NeedsScope, Pending, Table, Time } from './parts.tsx';
import { useLoad, useSession } from './session.ts';

const MOST_USERS = 5;
const NO_CLIENTS: Partial<Record<NonNullable<Answer<'GET /v1/usage'>['clients']>, string>> = {
  off: 'This host does not record client addresses.',
  expired: 'The client addresses for this period have expired.',
  partly_expired: 'The oldest addresses have expired.',
};

interface Props {
  /** The host that measured. Only the entry of a service knows its clients. */
  readonly host: string;
  readonly of: { readonly service: string } | { readonly peer: string };
  readonly range: Query;
  readonly version: unknown;
}

export function LargestUsers({ host, of, range, version }: Props) {
  const { api } = useSession();
  const by = 'service' in of ? 'client' : 'service';
  const isAllowed = by === 'service' || api.may('history.read');
  const { data, error } = useLoad([host, of, range], version, async () =>
    isAllowed
      ? api.get('/v1/usage', { by, ...of, ...range, exact: 'true', limit: MOST_USERS }, { host })
      : undefined,
  );
  const row = (name: string, received: number, sent: number) => (
    <tr key={name}>
      <th scope="row" title={name}>
        {name}
      </th>
      <td>{sizeText(received)}</td>
      <td>{sizeText(sent)}</td>
    </tr>
  );
  const title = `Largest ${by}s`;
  const content = () => {
    if (!isAllowed) return <NeedsScope scope="history.read" />;
    if (data === undefined) return <Pending error={error} />;
    const { rows, total, clients, measured_ms } = data;
    if (rows.length === 0) return <Empty>{measured_ms ? 'No traffic.' : 'No measurements.'}</Empty>;
    const { line_received_bytes: received, line_sent_bytes: sent } = total;
    return (
      <>
        <Table columns={by === 'client' ? ['Client', 'Download', 'Upload'] : ['Service', 'Received', 'Sent']}>
          {rows.map((one) => row(one.name ?? one.key ?? 'all others', one.received_bytes, one.sent_bytes))}
          {by === 'service' && received !== null && sent !== null && row('total on the wire', received, sent)}
        </Table>
        <p class="muted">
          <Time of={data.since} /> to <Time of={data.until} />. {clients && NO_CLIENTS[clients]}
        </p>
      </>
    );
  };
  return (
    <section class="card users" aria-label={title}>
      <h2>{title}</h2>
      {content()}
    </section>
  );
}
