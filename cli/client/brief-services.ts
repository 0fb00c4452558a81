import type { BriefService } from '../answers.ts';
import { Refusal } from '../failure.ts';
import type { Client, Query } from './client.ts';

/** The services without their routes, which can be most of the answer. */
export async function briefServices(client: Client, query: Query = {}): Promise<readonly BriefService[]> {
  const services = await client
    .list('/v1/services', 'services', { ...query, routes: false })
    .catch((error: unknown) => {
      // An agent of v1.4 refuses the parameter.
      if (error instanceof Refusal && error.status === 400)
        return client.list('/v1/services', 'services', query);
      throw error;
    });
  return services.map(({ routes: _routes, ...brief }) => brief);
}
