/** The model of the line between two hosts, and the limits of the services on it, as the near host has them now. */
import { LINE_ROWS, paceText } from '../../events/text/throughput.ts';
import { Table } from './parts.tsx';
import { useLoad, useSession } from './session.ts';

interface End {
  readonly id: string;
  readonly name: string;
}

/** With `serviceId`, only that service is listed; otherwise all that move data. */
export function LineNow({ near, far, serviceId }: { near: End; far: End; serviceId: string | undefined }) {
  const { api, pulse } = useSession();
  const { data, stale } = useLoad(near.id, pulse.tick, () => api.get('/v1/traffic', {}, { host: near.id }));
  if (data === undefined || stale) return null;
  const line = data.lines.find(({ peer_id }) => peer_id === far.id);
  const services = data.services.flatMap(({ service_id, name, side, throughput }) => {
    if (throughput === undefined) return [];
    const both = [throughput.download, throughput.upload];
    const moves = throughput.peer_id === far.id && both.some(({ limited_by }) => limited_by !== 'idle');
    if (serviceId ? service_id !== serviceId : !moves) return [];
    const paces = both.map(paceText);
    return [[name ?? service_id, ...(side === 'entry' ? paces : paces.reverse())]];
  });
  const figures = line
    ? LINE_ROWS.map(([title, text]) => [title, ...[line.in, line.out].map((one) => (one ? text(one) : '-'))])
    : [];
  const tables = Object.entries({ 'Service now': services, 'Path now': figures }).filter(
    ([, rows]) => rows.length > 0,
  );
  if (tables.length === 0) return null;
  return (
    <section class="card line-now" aria-label="Current link and bottlenecks">
      {tables.map(([title, rows]) => (
        <Table key={title} columns={[title, `${far.name} → ${near.name}`, `${near.name} → ${far.name}`]}>
          {rows.map(([name, from, to]) => (
            <tr key={name}>
              <th scope="row">{name}</th>
              <td>{from}</td>
              <td>{to}</td>
            </tr>
          ))}
        </Table>
      ))}
    </section>
  );
}
