import type { Client } from '../client/client.ts';
import { isThisHost } from '../client/this-host.ts';
import { Failure } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';

/** The `arctic login` command for a credential of this client's cluster, with the fingerprint where it is known. */
export async function loginLine(client: Client, clientId: string): Promise<string> {
  // The credential exists by now, so a refused list must not fail the command.
  const peers = await client.list('/v1/peers', 'peers').catch((error: unknown) => {
    if (error instanceof Failure) return [];
    throw error;
  });
  const { base } = client.endpoint();
  const local = peers.find(({ is_local }) => is_local);
  const url = isThisHost(base) ? (local?.endpoints[0] ?? 'HOST') : base;
  // Another URL may be that of a proxy, with a certificate of its own.
  const own = local?.endpoints.includes(url) ? local.certificate : undefined;
  const fingerprint = own ?? client.cluster()?.certificates?.[url];
  const words = [
    'arctic',
    'login',
    url,
    '--client-id',
    clientId,
    ...(fingerprint ? ['--fingerprint', fingerprint] : []),
  ];
  return words.map(shellWord).join(' ');
}
