import { namedExits } from '../../projections/desired/relevant.ts';
import type { BriefService } from '../answers.ts';
import type { Client, Query } from './client.ts';

/** The services without their routes, which can be most of the answer. */
export async function briefServices(client: Client, query: Query = {}): Promise<readonly BriefService[]> {
  const services = await client.list('/v1/services', 'services', { ...query, routes: false });
  return services.map(({ routes: _routes, ...brief }) => brief);
}

const ONE_BY_ONE = 16;

/** All services. The connections between other hosts may lack their routes, because each lists the networks of every site. */
export async function servicesAround(client: Client, host: string | undefined) {
  const all = await client.list('/v1/services', 'services', { routes: false });
  const wanted = all.filter(
    (one) => !one.connects || [one.source_peer_id, ...namedExits(one)].some((id) => id === host),
  );
  if (wanted.length > Math.min(ONE_BY_ONE, all.length / ONE_BY_ONE))
    return client.list('/v1/services', 'services');
  return Promise.all(all.map((one) => (wanted.includes(one) ? client.get(`/v1/services/${one.id}`) : one)));
}
