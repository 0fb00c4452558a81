import { EXIT } from '../../events/errors.ts';
import { FEATURES, supports } from '../../events/features.ts';
import { Failure } from '../failure.ts';
import type { Client } from './client.ts';

export const knowsSites = async (client: Client): Promise<boolean> =>
  supports((await client.get('/v1/cluster/identity')).version, 'sites');

/** An older agent would only say that it does not know a field. */
export async function requireSites(client: Client): Promise<void> {
  if (await knowsSites(client)) return;
  throw new Failure(
    EXIT.general,
    `the agent at ${client.endpoint().base} does not support sites. Nothing was changed. Upgrade it to v${FEATURES.sites.since} or later, or use --url to ask another member.`,
  );
}
