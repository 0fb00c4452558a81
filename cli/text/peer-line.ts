/** The part of `peers get` about the line to that peer and the services on it. */
import type { Static } from 'typebox';
import { DIRECTIONS } from '../../events/line-test.ts';
import { LINE_ROWS, paceText } from '../../events/text/throughput.ts';
import type { PeerWithServices } from '../../src/api/schemas/members.ts';
import type { Immutable, Peer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { Refusal } from '../failure.ts';

type Described = Immutable<Static<typeof PeerWithServices>>;

/** Adds the services between the asked host and the peer. A credential without `services.read` gets none. */
export async function withServices(client: Client, peer: Peer): Promise<Described> {
  if (peer.is_local) return peer;
  const traffic = await client.get('/v1/traffic').catch((error: unknown) => {
    if (!(error instanceof Refusal)) throw error;
  });
  const services = (traffic?.services ?? []).flatMap(({ service_id, name, throughput }) =>
    throughput?.peer_id === peer.id
      ? [{ service_id, name, download: throughput.download, upload: throughput.upload }]
      : [],
  );
  return services.length === 0 ? peer : { ...peer, services };
}

export function lineText({ line, services = [] }: Described, { output }: Context): string {
  const column = (title: string, way: 'out' | 'in') => ({
    title,
    shrinkTo: 22,
    value: ([, text]: (typeof LINE_ROWS)[number]) => (line?.[way] ? text(line[way]) : '-'),
  });
  const moving = services
    .flatMap((service) => DIRECTIONS.map((way) => ({ service, way })))
    .filter(({ service, way }) => service[way].limited_by !== 'idle');
  const tables = [
    line &&
      output.renderTable(LINE_ROWS, [
        { title: 'PATH', value: ([title]) => title },
        column('TO THE PEER', 'out'),
        column('FROM THE PEER', 'in'),
      ]),
    moving.length > 0 &&
      output.renderTable(moving, [
        { title: 'SERVICE', value: ({ service }) => service.name ?? service.service_id, shrinkTo: 8 },
        { title: 'DIRECTION', value: ({ way }) => way },
        { title: 'NOW', value: ({ service, way }) => paceText(service[way]) },
      ]),
  ];
  return tables.map((table) => (table ? `\n${table}` : '')).join('');
}
