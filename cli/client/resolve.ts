import { EXIT } from '../../src/vocabulary/errors.ts';
import { didYouMean } from '../../src/vocabulary/text/suggest.ts';
import type { Config } from '../config/config.ts';
import type { Context } from '../context.ts';
import { Failure, Refusal } from '../failure.ts';
import { briefServices } from './brief-services.ts';
import type { Client } from './client.ts';
import { currentCluster } from './target.ts';

const PEER_ID = /^peer_[0-9A-HJKMNP-TV-Z]{26}$/;
const SERVICE_ID = /^svc_[0-9A-HJKMNP-TV-Z]{26}$/;

interface Named {
  readonly id: string;
  readonly name: string;
  readonly state?: string;
}

/** A peer that is no member any more. */
const isGone = (row: Named): boolean => row.state === 'left' || row.state === 'removed';

/**
 * The one row with this name, or with an id that begins so. A host that was set up anew has the name of the peer it was before.
 * @throws Failure when there is none, or more than one
 */
export function pick(kind: string, wanted: string, rows: readonly Named[]): string {
  const ids = (found: readonly Named[]) => found.map((row) => row.id);
  const bearers = rows.filter((row) => row.name === wanted);
  const present = bearers.filter((row) => !isGone(row));
  const named = ids(present.length > 0 ? present : bearers);
  const prefixed = wanted.includes('_') ? ids(rows).filter((id) => id.startsWith(wanted)) : [];
  const found = named.length > 0 ? named : prefixed;
  const only = found[0];
  if (found.length > 1)
    throw new Failure(
      EXIT.usage,
      `there are ${found.length} ${kind}s that match '${wanted}': ${found.join(', ')}. Give the id.`,
    );
  if (only !== undefined) return only;
  const names = rows.map((row) => row.name);
  throw new Failure(
    EXIT.general,
    `there is no ${kind} '${wanted}'.${didYouMean(wanted, names)} 'arctic ${kind}s list' shows them.`,
  );
}

/** The id of a member given by id or name; the configuration is looked at before the agent is asked. */
export async function resolvePeer(
  wanted: string,
  config: Config,
  connect: () => Promise<Client>,
): Promise<string> {
  if (PEER_ID.test(wanted)) return wanted;
  const known = currentCluster(config)?.peers.filter((peer) => peer.name === wanted) ?? [];
  if (known.length === 1 && known[0] !== undefined) return known[0].peer_id;
  const client = await connect();
  const rows = await client
    .list('/v1/peers', 'peers')
    .catch(async (error: unknown): Promise<readonly Named[]> => {
      if (!(error instanceof Refusal) || error.status !== 403) throw error;
      // An auditor may not list the peers, but may look up a name.
      const found = await client
        .get('/v1/names', { query: { name: wanted, as: 'origin' } })
        .catch(() => Promise.reject(error));
      return found.matches.filter(({ gone }) => !gone);
    });
  return pick('peer', wanted, rows);
}

/** The id of a peer given by id or name, as the agent knows it now. An id is taken as it is. */
export async function peerId(wanted: string, client: Client): Promise<string> {
  if (PEER_ID.test(wanted)) return wanted;
  return pick('peer', wanted, await client.list('/v1/peers', 'peers'));
}

export async function serviceId(wanted: string, client: Client): Promise<string> {
  if (SERVICE_ID.test(wanted)) return wanted;
  return pick('service', wanted, await briefServices(client));
}

export async function credentialId(wanted: string, client: Client): Promise<string> {
  if (wanted.startsWith('cli_')) return wanted;
  const rows = await client.list('/v1/credentials', 'credentials');
  // A limited member can give its own credential any name.
  const isOfCluster = rows.some(({ name, site }) => name === wanted && !site);
  return pick(
    'credential',
    wanted,
    rows
      .filter(({ site }) => !isOfCluster || !site)
      .map(({ client_id, name }) => ({ id: client_id, name: name ?? client_id })),
  );
}

/** Names of the peers by id, for people; a client that may not read peers sees ids. */
export const peerNames = (client: Client): Promise<ReadonlyMap<string, string>> =>
  namesOf(client.list('/v1/peers', 'peers'));

/** Names of peers and services by id. */
export async function allNames(client: Client): Promise<ReadonlyMap<string, string>> {
  return new Map([...(await peerNames(client)), ...(await namesOf(briefServices(client)))]);
}

/** Names that differ only in case are allowed, and easily confused. */
export async function noteLookalike(context: Context, client: Client, { name }: Named): Promise<void> {
  if (!context.terminal.stderrIsTerminal) return;
  const names = [...(await namesOf(briefServices(client))).values()];
  const other = names.find((one) => one !== name && one.toLowerCase() === name.toLowerCase());
  if (other !== undefined)
    context.terminal.note(
      `Warning: service '${other}' has almost the same name. The two names differ only in upper and lower case.`,
    );
}

async function namesOf(rows: Promise<readonly Named[]>): Promise<ReadonlyMap<string, string>> {
  try {
    return new Map((await rows).map(({ id, name }) => [id, name]));
  } catch {
    return new Map();
  }
}
