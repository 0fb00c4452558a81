import type { Answer } from '../answers.ts';
import type { Client } from './client.ts';

/** Undefined unless the sites are connected. A narrow credential sees none, and a file has no such list. */
export async function connectedSites(client: Client): Promise<Answer<'GET /v1/sites'> | undefined> {
  const { status, body } = await client.call('GET', '/v1/sites', { accept: [403, 404] });
  return status === 200 && body.layout ? body : undefined;
}
