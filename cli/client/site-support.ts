import { EXIT } from '../../src/vocabulary/errors.ts';
import { FEATURES, type Feature, supports } from '../../src/vocabulary/features.ts';
import type { Answer } from '../answers.ts';
import { Failure } from '../failure.ts';
import type { Client } from './client.ts';

export const knowsSites = async (client: Client, feature: Feature = 'sites'): Promise<boolean> =>
  supports((await client.get('/v1/cluster/identity')).version, feature);

/** An older agent would only say that it does not know a field. */
export async function requireSites(client: Client, feature: Feature = 'sites'): Promise<void> {
  if (await knowsSites(client, feature)) return;
  throw new Failure(
    EXIT.general,
    `the agent at ${client.endpoint().base} does not support ${FEATURES[feature].title}. Nothing was changed. Upgrade it to v${FEATURES[feature].since} or later, or use --url to ask another member.`,
  );
}

/** Undefined unless the sites are connected. An older agent has none, and a narrow credential sees none. */
export async function connectedSites(client: Client): Promise<Answer<'GET /v1/sites'> | undefined> {
  const { status, body } = await client.call('GET', '/v1/sites', { accept: [403, 404] });
  return status === 200 && body.layout ? body : undefined;
}
