import { setTimeout as sleep } from 'node:timers/promises';
import { parseLicense } from '../../src/identity/license.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { authorityOf } from '../../src/vocabulary/net/endpoint.ts';
import type { Answer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { Unreachable } from '../client/exchange.ts';
import { currentCluster } from '../client/target.ts';
import { isThisHost } from '../client/this-host.ts';
import type { Run } from '../command.ts';
import { readAgentSettings, urlHere } from '../config/agent-settings.ts';
import type { Config, ConfigCluster, ConfigPeer } from '../config/config.ts';
import { proveWritable } from '../config/config-file.ts';
import { saveOrPrint } from '../config/new-secret.ts';
import type { Context } from '../context.ts';
import { Failure, systemReason, toFailure, usageFailure } from '../failure.ts';
import { isRow, type Row, show, showTime, textOf } from '../fields.ts';
import { readBounded } from '../files/bounded-read.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';

/** The license document in a file, or on stdin for `-`. @throws Failure (usage) naming the file */
export async function readLicenseFile(context: Context, path: string): Promise<Row> {
  let text: string;
  try {
    text = path === '-' ? await context.terminal.readAll() : readBounded(path).toString();
  } catch (error) {
    throw usageFailure(`cannot read the license file ${path}: ${systemReason(error)}.`);
  }
  let document: unknown;
  try {
    document = parseLicense(text, path);
  } catch (error) {
    throw usageFailure(toFailure(error).message);
  }
  if (!isRow(document)) throw usageFailure(`${path} is not a license: it must be a JSON object.`);
  return document;
}

function required(answer: Answer<'POST /v1/bootstrap'>, field: keyof typeof answer): string {
  const value = textOf(answer, field);
  if (value === undefined)
    throw new Failure(EXIT.general, `the agent was bootstrapped, but its response has no ${field}.`);
  return value;
}

/** What the agent can be reached by, as seen from here, then as it says of itself. */
async function describePeer(context: Context, url: string, cluster: ConfigCluster, config: Config) {
  const peer = cluster.peers[0];
  if (peer === undefined) return cluster;
  try {
    const client = await context.clientFor(url, { ...config, clusters: { [cluster.cluster_id]: cluster } });
    const row = await client.get(`/v1/peers/${peer.peer_id}`);
    const { name, endpoints } = row;
    const more = endpoints.filter((one) => !peer.endpoints.includes(one) && URL.canParse(one));
    return { ...cluster, name, peers: [{ ...peer, name, endpoints: [...peer.endpoints, ...more] }] };
  } catch {
    // The agent said yes and the credentials are what matters; the rest comes with the next 'peers list'.
    return cluster;
  }
}

/** A small or busy host needs several seconds to start its agent. */
const START_MS = 15_000;
const LOOK_AGAIN_MS = 200;

/** `systemctl start arctic` returns when the agent runs, not when it listens, and this is what is typed next. */
async function untilItListens(context: Context, client: Client): Promise<void> {
  const limit = context.clock.monotonic() + START_MS;
  for (;;) {
    try {
      await client.call('GET', '/livez', { open: true, direct: true, accept: [503] });
      return;
    } catch (error) {
      const starting =
        error instanceof Failure && error.cause instanceof Unreachable && error.cause.neverSent;
      // Whatever else is the matter, the request itself says better.
      if (!starting || context.clock.monotonic() > limit) return;
      context.terminal.status('waiting for the agent to start ...');
      await sleep(LOOK_AGAIN_MS);
    }
  }
}

/** What `bootstrapAgent` gave: the agent's answer without the secret, and the cluster as it was saved. */
export interface Bootstrapped {
  readonly answer: Omit<Answer<'POST /v1/bootstrap'>, 'client_secret'>;
  readonly cluster: ConfigCluster;
}

/**
 * Bootstraps the agent at `url`, saves its credentials and makes its cluster the current one.
 * @throws Failure; (configuration) when the credentials cannot be saved
 */
export async function bootstrapAgent(
  context: Context,
  options: {
    readonly url: string;
    readonly license: Row;
    readonly name: string | undefined;
    readonly description: string | undefined;
    readonly credentialName?: string | undefined;
  },
): Promise<Bootstrapped> {
  const { url, license, name, description } = options;
  const config = await context.config();
  await proveWritable(context.configPath);
  const client = await context.anonymousClient(url);
  if (isThisHost(url)) await untilItListens(context, client);
  const answer = await client.post('/v1/bootstrap', {
    open: true,
    direct: true,
    body: {
      license,
      ...(name === undefined ? {} : { name }),
      ...(description === undefined ? {} : { description }),
      credential_name: options.credentialName,
    },
  });
  const clusterId = required(answer, 'cluster_id');
  const peerId = required(answer, 'peer_id');
  // It differs from `url` for another host, which is asked over TLS.
  const { base } = client.endpoint();
  const fresh: ConfigCluster = {
    cluster_id: clusterId,
    customer_id: textOf(license, 'customer_id') ?? '',
    client_id: required(answer, 'client_id'),
    client_secret: required(answer, 'client_secret'),
    peers: [{ peer_id: peerId, name: name ?? peerId, endpoints: [base] }],
    default_peer: peerId,
    name: name ?? clusterId,
  };
  const save = (cluster: ConfigCluster) =>
    context.changeConfig((current) => ({
      ...current,
      current_cluster: clusterId,
      clusters: { ...current.clusters, [clusterId]: cluster },
    }));
  await saveOrPrint(context, fresh, () => save(fresh));
  const described = await describePeer(context, base, fresh, config);
  if (described !== fresh) await save(described);
  const { client_secret: _secret, ...shown } = answer;
  return { answer: shown, cluster: described };
}

/** The peer that this host was by the configuration, if its cluster had other members. */
function formerPeer(config: Config, url: string): ConfigPeer | undefined {
  const { peers = [] } = currentCluster(config) ?? {};
  return peers.length > 1 && isThisHost(url)
    ? peers.find(({ endpoints }) => endpoints.some(isThisHost))
    : undefined;
}

export const bootstrap: Run = async (context, input) => {
  const url = context.url ?? urlHere(readAgentSettings(context.env).settings);
  const former = formerPeer(await context.config(), url);
  const { answer, cluster } = await bootstrapAgent(context, {
    license: await readLicenseFile(context, input.requiredText('license-file')),
    url,
    name: input.text('name'),
    description: input.text('description'),
    credentialName: input.text('credential-name'),
  });
  await context.output.fields(answer, [
    ['Peer ID', show(answer, 'peer_id')],
    ['Cluster ID', cluster.cluster_id],
    ['Client ID', cluster.client_id],
    ['License ID', show(answer, 'license_id')],
    ['Expires', showTime(answer, 'expires_at')],
    ['Max Nodes', show(answer, 'max_nodes')],
    ['Max Services', show(answer, 'max_services')],
  ]);
  context.terminal.note(
    `The credentials are saved in ${context.configPath}. Commands now use this cluster by default.`,
  );
  const endpoint = cluster.peers[0]?.endpoints.at(-1);
  if (former !== undefined && endpoint !== undefined)
    context.terminal.note(
      `This host used to be the peer ${printable(former.name)}. To rejoin with its services, run on a member:\n  arctic peers add ${shellWord(authorityOf(endpoint))} --replace ${shellWord(former.peer_id)}`,
    );
  return EXIT.success;
};
