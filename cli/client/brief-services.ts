import type { BriefService } from '../answers.ts';
import type { Client, Query } from './client.ts';

/** The services without their routes, which can be most of the answer. */
export async function briefServices(client: Client, query: Query = {}): Promise<readonly BriefService[]> {
  const services = await client.list('/v1/services', 'services', { ...query, routes: false });
  return services.map(({ routes: _routes, ...brief }) => brief);
}
