/** The limit of a service in the minute of the timeline's mark, and its line beside the usual values. */
import { callLossText } from '../../events/call-loss.ts';
import { paceText } from '../../events/text/throughput.ts';
import { rateText, rounded } from './format.ts';
import { Table } from './parts.tsx';
import { useLoad, useSession } from './session.ts';

/** The rest of the mark's minute, and its last reading. */
const COMPLETE_AFTER_MS = 65_000;

const megabits = (value: number) => rateText(value * 1e6);
const LINE_ROWS = [
  ['Download rate', 'download_mbps', megabits],
  ['Upload rate', 'upload_mbps', megabits],
  ['RTT', 'round_trip_ms', (value: number) => `${rounded(value)} ms`],
  ['Loss', 'loss_percent', (value: number) => `${rounded(value)} %`],
] as const;

export function LineThen({ entry, service, at }: { entry: string; service: string; at: string }) {
  const { api, pulse } = useSession();
  const isGrowing = Date.now() + pulse.skew - Date.parse(at) < COMPLETE_AFTER_MS;
  const { data } = useLoad([entry, service, at], isGrowing ? pulse.tick : at, () =>
    api.get('/v1/measurements', { service, since: at, until: at }, { host: entry }),
  );
  if (!data?.download || !data.upload) return null;
  const calls = data.call_loss && callLossText(data.call_loss);
  const row = (title: string, ...cells: readonly string[]) => (
    <tr key={title}>
      <th scope="row">{title}</th>
      {cells.map((cell, column) => (
        <td key={String(column)}>{cell}</td>
      ))}
    </tr>
  );
  return (
    <section class="card line-now" aria-label="Past link and bottlenecks">
      <Table columns={['Service', 'Then']}>
        {row('Download', paceText(data.download))}
        {row('Upload', paceText(data.upload))}
        {data.connections !== null && row('New connections', `${data.connections}, ${data.failures} failed`)}
        {calls && row('VoIP loss', calls)}
      </Table>
      {data.line && (
        <Table columns={['Path', 'Then', 'Usually']}>
          {LINE_ROWS.map(([title, key, text]) =>
            row(
              title,
              ...[data.line?.[key], data.usual_line?.[key]].map((one) => (one == null ? '-' : text(one))),
            ),
          )}
        </Table>
      )}
    </section>
  );
}
