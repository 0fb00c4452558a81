import { secured } from '../../src/vocabulary/net/endpoint.ts';
import type { Peer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { rememberCertificates } from '../client/known-certificates.ts';
import type { Context } from '../context.ts';
import { show } from '../fields.ts';
import type { ConfigPeer } from './config.ts';
import { rememberNames } from './known-names.ts';

const PRESENT = new Set(['active', 'pending', 'unreachable']);

const endpointsOf = (row: Peer): readonly string[] => {
  const usable = row.endpoints.filter((one) => URL.canParse(one) && /^https?:/.test(one));
  return usable.length > 0 ? usable : [`https://${row.address}`];
};

/**
 * What is listed now behind what was known before: endpoints that were typed by a person and work stay in front. One that is
 * listed with `https://` was given a certificate since.
 */
export const mergeEndpoints = (before: readonly string[], listed: readonly string[]): readonly string[] => [
  ...new Set([...before.map((one) => (listed.includes(secured(one)) ? secured(one) : one)), ...listed]),
];

/** The members that may be sent the credential in use: a limited one that has answered, or else the full ones. */
export function takingCredential<
  Row extends { readonly is_local: boolean; readonly role?: string | undefined },
>(rows: readonly Row[]): readonly Row[] {
  const site = rows.find(({ is_local, role }) => is_local && role === 'limited');
  return site === undefined ? rows.filter(({ role }) => role !== 'limited') : [site];
}

/**
 * Brings the peers of the cluster in the configuration up to date with a full list of peers, so that another member is
 * asked when one is down. A configuration that cannot be written is no reason to fail: the list itself was asked for.
 */
export async function rememberPeers(context: Context, client: Client, rows: readonly Peer[]): Promise<void> {
  rememberNames(
    context.configPath,
    'peer',
    rows.flatMap((row) => (PRESENT.has(row.state) ? [show(row, 'name')] : [])),
  );
  const cluster = client.cluster();
  // The configuration lists no limited member, and the list of one must not decide where the secret goes.
  const { forwardedTo } = client;
  if (forwardedTo !== undefined && !cluster?.peers.some(({ peer_id }) => peer_id === forwardedTo)) return;
  rememberCertificates(context.configPath, client, rows);
  if (cluster === undefined) return;
  const [key, saved] =
    Object.entries((await context.config()).clusters).find(
      ([, one]) => one.cluster_id === cluster.cluster_id,
    ) ?? [];
  if (key === undefined || saved === undefined) return;
  const peers = takingCredential(rows)
    .filter((row) => PRESENT.has(row.state))
    .flatMap((row): ConfigPeer[] => {
      const { id, name } = row;
      const before = saved.peers.find((peer) => peer.peer_id === id)?.endpoints ?? [];
      // The private address of a site behind NAT may be another host's here, which must not get the credential.
      const isHidden = row.reached_by === 'held' || row.reached_by === 'member';
      const endpoints = isHidden ? before : mergeEndpoints(before, endpointsOf(row));
      return endpoints.length === 0 ? [] : [{ peer_id: id, name, endpoints }];
    });
  if (peers.length === 0 || JSON.stringify(peers) === JSON.stringify(saved.peers)) return;
  try {
    await context.changeConfig((config) => {
      const known = config.clusters[key];
      if (known === undefined) return config;
      const stillThere = peers.some((peer) => peer.peer_id === known.default_peer);
      const next = {
        ...known,
        peers,
        default_peer: stillThere ? known.default_peer : (peers[0]?.peer_id ?? known.default_peer),
      };
      return { ...config, clusters: { ...config.clusters, [key]: next } };
    });
  } catch (error) {
    context.terminal.note(`Warning: ${error instanceof Error ? error.message : String(error)}`);
  }
}
