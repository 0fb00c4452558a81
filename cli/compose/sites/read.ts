import { EXIT } from '../../../src/vocabulary/errors.ts';
import { FEATURES, supports } from '../../../src/vocabulary/features.ts';
import type { Peer, Service } from '../../answers.ts';
import type { Client } from '../../client/client.ts';
import { Failure } from '../../failure.ts';
import { shellWord } from '../../output/shell-word.ts';

/** Undefined for an agent before 1.10. */
export async function listSites(client: Client) {
  const { status, body } = await client.call('GET', '/v1/sites', { accept: [404] });
  return status === 404 ? undefined : body;
}

export const sitesUnseen = (agent: string, remedy: string): Failure =>
  new Failure(
    EXIT.general,
    `${agent} is older than v${FEATURES.sites.since}, and cannot see the sites of this cluster. Nothing was changed. ${remedy}`,
  );

/** An older agent shows the services between sites without their routes. An export would lose them, and a prune would delete them. */
export async function refuseUnseenSites(
  client: Client,
  peers: readonly Peer[],
  services: readonly Service[],
): Promise<void> {
  if (services.every(({ routes }) => routes.length > 0)) return;
  for (const { id, state, role, agent_version, endpoints } of peers) {
    if (state !== 'active' || role === 'limited' || !supports(agent_version, 'sites')) continue;
    const seen = await client
      .get('/v1/peers', { headers: { 'x-arctic-peer': id }, query: { limit: 500 } })
      .catch(() => undefined);
    if (seen === undefined) continue;
    if (!seen.peers.some(({ site_id }) => site_id)) return;
    throw sitesUnseen(
      `the agent at ${client.endpoint().base}`,
      `Ask a newer member, with --url ${shellWord(endpoints[0] ?? 'URL')}`,
    );
  }
}
