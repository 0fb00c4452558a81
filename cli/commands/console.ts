import { EXIT } from '../../src/vocabulary/errors.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Client } from '../client/client.ts';
import { peerId } from '../client/resolve.ts';
import type { Run } from '../command.ts';

const isLoopback = (base: string): boolean => /^(localhost|127\..*|\[::1\])$/.test(new URL(base).hostname);

/** The browser is seldom on the agent's host, so an address with TLS is better than loopback. */
function addressOf(client: Client): string {
  const { base, peerId: asked } = client.endpoint();
  const known = client.cluster()?.peers.find(({ peer_id }) => peer_id === asked)?.endpoints ?? [];
  const remote = known.find((one) => one.startsWith('https:') && !isLoopback(one));
  return (isLoopback(base) ? (remote ?? base) : base).replace(/\/$/, '');
}

export const signInLink: Run = async (context, input) => {
  const client = await context.hostClient();
  const { secret, ...link } = await client.post('/v1/console/links', {
    body: {},
    direct: true,
    newToken: true,
  });
  const peer = input.text('peer');
  const base = addressOf(client);
  const query = new URLSearchParams({ ...(peer && { host: await peerId(peer, client) }), secret });
  // A browser sends the fragment to no server or proxy.
  const url = `${base}/console#/map?${query}`;
  await context.output.either({ url, ...link }, () => `${url}\n`);
  context.terminal.note(`The URL works once, until ${utcText(link.expires_at)}. It gives read-only access.`);
  const { port } = new URL(base);
  if (isLoopback(base) && port !== '')
    context.terminal.note(`On another machine, first run: ssh -L ${port}:localhost:${port} THIS-HOST`);
  return EXIT.success;
};
