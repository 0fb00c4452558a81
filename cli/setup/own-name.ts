/** Checks the DNS name that the first host of a cluster puts into its invitations. */
import { lookup } from 'node:dns/promises';
import { splitAddress } from '../../src/vocabulary/net/address.ts';
import { asRoot, step } from '../../src/vocabulary/remedy.ts';
import type { Obstacle } from './verdict.ts';

/** Undefined for an IP address, and for a name that resolves. */
export async function findUnknownName(address: string | undefined): Promise<Obstacle | undefined> {
  const host = address && splitAddress(address).host;
  if (!host || (await lookup(host).catch(() => undefined))) return undefined;
  return {
    text: `this host's name ${host} does not resolve, so no other host can join it.`,
    steps: [
      step("Create the DNS record, and run 'arctic setup' again."),
      asRoot('Or give another address.', 'arctic setup --advertise-address ADDRESS'),
    ],
  };
}
