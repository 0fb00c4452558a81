import { namedExits } from '../../projections/desired/relevant.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Answer, ItemOf } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { peerNames, serviceId } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { show } from '../fields.ts';
import { askMembers, type Member } from '../members/members.ts';
import type { Column } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import { lossText, millisecondsText, sizeText } from '../text/figures.ts';

type Flow = ItemOf<Answer<'GET /v1/services/:id/flows'>['flows']>;

const endText = ({ address, port }: Flow['client']): string =>
  `${address.includes(':') ? `[${address}]` : address}:${port}`;

const controlText = (path: Flow['path']): string =>
  path?.transport === 'kcp' ? 'kcp' : (path?.congestion_control ?? '-');

function stateText({ state, waiting_ms, resumed }: Flow): string {
  if (waiting_ms != null) return `${state} ${millisecondsText(waiting_ms)}`;
  return resumed ? `${state}, resumed` : state;
}

const FLOWS: readonly Column<Flow>[] = [
  { title: 'CLIENT', value: (row) => endText(row.client), shrinkTo: 15 },
  { title: 'DESTINATION', value: (row) => endText(row.destination), shrinkTo: 15 },
  { title: 'SIDE', value: (row) => show(row, 'side'), dispensable: 1 },
  { title: 'STATE', value: stateText },
  { title: 'AGE', value: (row) => millisecondsText(row.age_ms) },
  { title: 'IN', value: (row) => sizeText(row.bytes_in ?? 0) },
  { title: 'OUT', value: (row) => sizeText(row.bytes_out ?? 0) },
  { title: 'OPEN', value: (row) => millisecondsText(row.open_ms), dispensable: 3 },
  { title: 'RTT', value: (row) => millisecondsText(row.path?.rtt_ms), dispensable: 2 },
  { title: 'LOSS', value: (row) => lossText(row.path?.loss), dispensable: 4 },
  { title: 'CONTROL', value: (row) => controlText(row.path), dispensable: 5 },
  { title: 'WAITS', value: (row) => show(row, 'limiter_waits'), dispensable: 6 },
  {
    title: 'RETAINED',
    value: (row) => (row.resumable ? sizeText(row.retained_bytes) : '-'),
    dispensable: 7,
  },
];

/** The entry of a service, if the asked host is none of its ends. */
async function farEntry(client: Client, path: `/v1/services/${string}`): Promise<Member | undefined> {
  const [service, { peer_id: asked }] = await Promise.all([
    client.get(path),
    client.get('/v1/cluster/identity'),
  ]);
  const { source_peer_id: peer_id } = service;
  if ([peer_id, ...namedExits(service)].includes(asked)) return undefined;
  return { peer_id, name: (await peerNames(client)).get(peer_id) ?? peer_id, is_local: false };
}

/** The client that has moved most comes first, with all its connections. The agent sorts only connections. */
function byClient(rows: readonly Flow[]): readonly Flow[] {
  const sums = new Map<string, number>();
  const sumOf = ({ client }: Flow): number => sums.get(client.address) ?? 0;
  for (const row of rows) sums.set(row.client.address, sumOf(row) + row.bytes_in + row.bytes_out);
  return rows.toSorted((a, b) => sumOf(b) - sumOf(a) || a.client.address.localeCompare(b.client.address));
}

export const flows: Run = async (context, input) => {
  const client = await context.hostClient();
  const id = await serviceId(input.arg(0), client);
  const path = `/v1/services/${encodeURIComponent(id)}` as const;
  const flowsAt = async (host: Client) => (await host.get(`${path}/flows`)).flows;
  let rows = await flowsAt(client);
  const entry = rows.length === 0 ? await farEntry(client, path) : undefined;
  if (entry !== undefined) {
    const [reply] = input.text('peer') === undefined ? await askMembers(client, [entry], flowsAt) : [];
    rows = reply?.answer ?? [];
    const outcome =
      reply === undefined
        ? `Query its entry with --peer ${entry.name}`
        : reply.error === null
          ? `Showing the connections at its entry ${entry.name}`
          : `Its entry ${entry.name} did not respond: ${reply.error}`;
    context.terminal.note(
      printable(`Note: the queried host is neither the entry nor an exit of this service. ${outcome}.`),
    );
    if (reply?.answer == null && context.output.format === 'table') return EXIT.success;
  }
  await context.output.table(byClient(rows), FLOWS, 'No connections.');
  return EXIT.success;
};
