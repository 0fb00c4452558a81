import type { Client } from '../client/client.ts';
import type { Config, ConfigCluster } from '../config/config.ts';
import { mergeEndpoints, takingCredential } from '../config/known-peers.ts';
import type { Context } from '../context.ts';
import { show } from '../fields.ts';
import type { MemberState } from './cluster-state.ts';
import type { Credentials } from './credentials-file.ts';

/** A cluster as the configuration keeps it. */
export function clusterEntry(
  facts: { readonly clusterId: string; readonly customerId: string; readonly name: string },
  credentials: Credentials,
  peers: readonly { readonly peerId: string; readonly name: string; readonly endpoints: readonly string[] }[],
  first: string,
): ConfigCluster {
  return {
    cluster_id: facts.clusterId,
    customer_id: facts.customerId,
    client_id: credentials.client_id,
    client_secret: credentials.client_secret,
    peers: peers.map(({ peerId, name, endpoints }) => ({ peer_id: peerId, name, endpoints })),
    default_peer: first,
    name: facts.name,
  };
}

/** Saves a cluster and makes it the current one. */
export const saveCluster = (context: Context, entry: ConfigCluster): Promise<Config> =>
  context.changeConfig((config) => withCluster(config, entry, true));

/** Replaces the cluster's entry, also one under the id that it had before a merge. */
export function withCluster(config: Config, entry: ConfigCluster, makeCurrent: boolean): Config {
  const mine = (one: ConfigCluster) =>
    one.cluster_id === entry.cluster_id ||
    (one.client_id === entry.client_id && one.peers.some(({ peer_id }) => peer_id === entry.default_peer));
  const others = Object.entries(config.clusters).filter(([, one]) => !mine(one));
  const old = Object.entries(config.clusters).find(([, one]) => mine(one));
  const wasCurrent = old !== undefined && config.current_cluster === old[0];
  return {
    ...config,
    ...(makeCurrent || wasCurrent ? { current_cluster: entry.cluster_id } : {}),
    clusters: {
      ...Object.fromEntries(others),
      [entry.cluster_id]: { ...old?.[1], ...entry, name: old?.[1].name ?? entry.name },
    },
  };
}

/** The cluster as it stands after a run: its id may be another after a merge, and it may have more peers. */
export async function rememberCluster(
  context: Context,
  client: Client,
  members: readonly MemberState[],
  options: { readonly credentials: Credentials | undefined; readonly save: boolean; readonly base: string },
): Promise<void> {
  const status = await client.get('/v1/cluster/status');
  const local = members.find(({ is_local }) => is_local);
  const clusterId = show(status, 'cluster_id');
  // Read under the lock: another command may have rotated the secret since this one started.
  const remembered = (config: Config): Config => {
    const known = Object.values(config.clusters).find(
      (one) => one.cluster_id === clusterId || one.peers.some(({ peer_id }) => peer_id === local?.id),
    );
    const credentials = options.save ? (options.credentials ?? known) : known;
    if (credentials === undefined || local === undefined) return config;
    const endpointsOf = (member: MemberState): readonly string[] => {
      const before = known?.peers.find(({ peer_id }) => peer_id === member.id)?.endpoints ?? [];
      const own = member.is_local ? [options.base] : [];
      const usable = member.endpoints.filter((one) => URL.canParse(one));
      const listed = usable.length > 0 ? usable : [`https://${member.address}`];
      return mergeEndpoints([...before, ...own], listed);
    };
    const entry = clusterEntry(
      {
        clusterId,
        customerId: show(status, 'customer_id'),
        name: known?.name ?? local.name,
      },
      credentials,
      takingCredential(members).map((member) => ({
        peerId: member.id,
        name: member.name,
        endpoints: endpointsOf(member),
      })),
      known?.default_peer ?? local.id,
    );
    return withCluster(config, entry, options.save);
  };
  const config = await context.config();
  if (remembered(config) !== config) await context.changeConfig(remembered);
}
