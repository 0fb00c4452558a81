/** `reject` holds for one direction, so the other one may still leave unencrypted. */
import type { BriefService } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { printable } from '../output/terminal.ts';

export async function oppositeNotes(client: Client, service: BriefService): Promise<readonly string[]> {
  const ends = { source_peer_id: service.target_peer_id, target_peer_id: service.source_peer_id };
  // The change is already made, and the credential may lack the scope to read.
  const opposite = await briefServices(client, ends).catch(() => []);
  return opposite
    .filter(({ on_failure }) => on_failure !== 'reject')
    .map(
      ({ id, name }) =>
        `Note: service ${printable(name)} carries the other direction, and is still bypassed, NOT encrypted, during an outage. ` +
        `To block that traffic too, run 'arctic services update ${id} --on-failure reject' on a full member.`,
    );
}
