/** A local command refuses `--url` and `--peer` unless they name the host on which it runs. */
import { lookup } from 'node:dns/promises';
import { isIPv6 } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { readPeerKey } from '../../src/identity/peer-key.ts';
import type { Client } from '../client/client.ts';
import { resolvePeer } from '../client/resolve.ts';
import { meetAgent } from '../client/stranger.ts';
import { normaliseUrl, protectedUrl } from '../client/target.ts';
import { isThisHost } from '../client/this-host.ts';
import { readAgentSettings, urlHere } from '../config/agent-settings.ts';
import type { Context } from '../context.ts';
import { usageFailure } from '../failure.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from './input.ts';

const orUnknown = <T>(find: () => Promise<T>): Promise<T | undefined> => find().catch(() => undefined);

const keyOwner = (context: Context): Promise<string | undefined> =>
  orUnknown(async () => readPeerKey(join(readAgentSettings(context.env).dataDir, 'peer.key'))?.peerId);

const peerAt = (context: Context, input: Input, url: string): Promise<string | undefined> =>
  orUnknown(async () => (await meetAgent(context, input, protectedUrl(url))).identity.peer_id);

/** A user who cannot read the key asks the agent. */
const ownId = async (context: Context, input: Input): Promise<string | undefined> =>
  (await keyOwner(context)) ?? peerAt(context, input, urlHere(readAgentSettings(context.env).settings));

async function isOwnUrl(context: Context, input: Input, url: string): Promise<boolean> {
  const { hostname: name, port, protocol } = new URL(url);
  const { apiPort = 8080 } = readAgentSettings(context.env).settings ?? {};
  // Another port of this host may be a tunnel to another agent.
  if (Number(port || (protocol === 'https:' ? 443 : 80)) === apiPort) {
    const found = await orUnknown(() => lookup(name.replace(/^\[|\]$/g, ''), { all: true }));
    if (found?.every(({ address }) => isThisHost(`http://${isIPv6(address) ? `[${address}]` : address}`)))
      return true;
  }
  // A proxy or a NAT may lead back to this host.
  const own = await ownId(context, input);
  return own !== undefined && own === (await peerAt(context, input, url));
}

async function isOwnPeer(context: Context, input: Input, peer: string): Promise<boolean> {
  const config = (await orUnknown(context.config)) ?? { clusters: {}, preferences: {} };
  const named = await orUnknown(() => resolvePeer(peer, config, context.client));
  // A peer's default name is its host name.
  return named === undefined ? peer === hostname() : named === (await ownId(context, input));
}

/** `host london`, for a question. The name of its peer follows, where the configuration has another. */
export async function thisHostText(context: Context): Promise<string> {
  const [id, config] = await Promise.all([keyOwner(context), orUnknown(context.config)]);
  const peers = Object.values(config?.clusters ?? {}).flatMap(({ peers }) => peers);
  const name = peers.find(({ peer_id }) => peer_id === id)?.name ?? hostname();
  return printable(`host ${hostname()}${name === hostname() ? '' : ` (peer ${name})`}`);
}

/** The same for the agent that answers a client. A request with `--peer` does not end at the client's endpoint. */
export async function askedHostText(client: Client): Promise<string> {
  const { peer_id } = await client.get('/v1/cluster/identity');
  const peer = await orUnknown(() => client.get(`/v1/peers/${encodeURIComponent(peer_id)}`));
  return printable(peer === undefined ? peer_id : `peer ${peer.name} (${peer.address})`);
}

/** @throws Failure (usage) */
export async function requireThisHost(command: string, context: Context, input: Input): Promise<void> {
  const [url, peer] = [input.text('url'), input.text('peer')];
  const other =
    url !== undefined && !(await isOwnUrl(context, input, normaliseUrl(url, '--url')))
      ? `--url ${url}`
      : peer !== undefined && !(await isOwnPeer(context, input, peer))
        ? `--peer ${peer}`
        : undefined;
  if (other !== undefined)
    throw usageFailure(
      `'arctic ${command}' acts only on this machine, ${await thisHostText(context)}, but ${other} ` +
        'names a different host. Nothing was done. Run the command on the other host. To act on ' +
        'this machine, leave out the flag.',
    );
}
