/** Gives the asked agent an address of a member that it knows. */

import { isIssuedBy } from '../../src/identity/invitation.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Peer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { Failure } from '../failure.ts';

export const giveHint = (client: Client, id: string, address: string) =>
  client.post(`/v1/peers/${encodeURIComponent(id)}/hint`, { body: { address } });

export const issuerOf = (secret: string, peers: readonly Peer[]): Peer | undefined =>
  peers.find(
    ({ is_local, public_key }) => !is_local && isIssuedBy(secret, Buffer.from(public_key, 'base64')),
  );

/** The member that has issued an invitation, if this host knows its key. The invitation's address becomes a hint. */
export async function findIssuer(
  client: Client,
  peers: readonly Peer[],
  { address, secret = '' }: { readonly address: string; readonly secret?: string | undefined },
  did: (text: string) => void,
): Promise<Peer | undefined> {
  const issuer = issuerOf(secret, peers);
  if (issuer === undefined || issuer.address === address) return issuer;
  const answer = await giveHint(client, issuer.id, address);
  if (answer.fault)
    throw new Failure(
      EXIT.connection,
      `${issuer.name} issued this invitation, but has not proved its key at ${address}: ${answer.fault}. Check the address after the @.`,
    );
  did(`found ${issuer.name} at ${address}; this host is already a member, so the invitation stays unused`);
  return answer.peer;
}
