import { hasValidAddress } from '../../src/vocabulary/net/address.ts';
import { secured } from '../../src/vocabulary/net/endpoint.ts';
import type { Config, ConfigCluster } from '../config/config.ts';
import { usageFailure } from '../failure.ts';
import { isThisHost } from './this-host.ts';

export interface Endpoint {
  readonly base: string;
  /** The member it belongs to, when the configuration knows. */
  readonly peerId: string | undefined;
  readonly peerName: string | undefined;
}

/** Where requests go, in the order they are tried, and whose credentials they carry. */
export interface Target {
  readonly cluster: ConfigCluster | undefined;
  readonly endpoints: readonly Endpoint[];
  /** An address the person gave that the configuration does not know: whose it is must be asked first. */
  readonly unknown: boolean;
  /** The member that answers first gets all further requests. */
  readonly staysWithOne?: boolean;
}

const DEFAULT_URL = 'http://localhost:8080';

/** The path is that under which a reverse proxy serves the API. */
const baseOf = (url: URL): string => url.origin + url.pathname.replace(/\/+$/, '');

/** `http://HOST:PORT[/PATH]`; a bare `HOST:PORT` is taken as HTTP, a bare `HOST` has the port of the API. @throws Failure (usage) */
export function normaliseUrl(text: string, name: string): string {
  const bare = !/^[a-z]+:\/\//i.test(text);
  const full = bare ? `http://${text}` : text;
  const url = URL.canParse(full) && hasValidAddress(full) ? new URL(full) : undefined;
  if (bare && url?.port === '' && !/:80(\/|$)/.test(text)) url.port = '8080';
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.search !== '')
    throw usageFailure(`${name} must be an address such as http://10.0.0.1:8080, not '${text}'.`);
  if (url.username !== '' || url.password !== '')
    throw usageFailure(
      `${name} must not contain credentials. Use --token, or save a credential with 'arctic login'.`,
    );
  return baseOf(url);
}

/** `http://` to another host is only that host's address: requests go there over TLS. */
export const protectedUrl = (base: string): string => (isThisHost(base) ? base : secured(base));

/** An agent takes both schemes on one port. */
const sameUrl = (a: string, b: string): boolean =>
  URL.canParse(a) && URL.canParse(b) && baseOf(new URL(secured(a))) === baseOf(new URL(secured(b)));

export const peerOf = (cluster: ConfigCluster, base: string) =>
  cluster.peers.find((peer) => peer.endpoints.some((endpoint) => sameUrl(endpoint, base)));

/** The cluster of a URL by the endpoints in the configuration; the current cluster wins over others. */
function clusterOf(config: Config, base: string): ConfigCluster | undefined {
  const current = currentCluster(config);
  const all = Object.values(config.clusters);
  return [...(current === undefined ? [] : [current]), ...all].find((one) => peerOf(one, base) !== undefined);
}

export const currentCluster = (config: Config): ConfigCluster | undefined =>
  config.current_cluster === undefined ? undefined : config.clusters[config.current_cluster];

/** Who may answer: any member, the first one that responds, or only the default peer. Each host has a log and a kernel of its own. */
export type Reach = 'cluster' | 'any one' | 'host';

/** Endpoints in order: the default peer's, then the other peers'; the last good one before all. */
function ordered(cluster: ConfigCluster, reach: Reach, lastGood: string | undefined): readonly Endpoint[] {
  const peers = [...cluster.peers].sort(
    (a, b) => Number(b.peer_id === cluster.default_peer) - Number(a.peer_id === cluster.default_peer),
  );
  const all = peers.flatMap((peer) =>
    peer.endpoints.map((base) => ({
      base: protectedUrl(baseOf(new URL(base))),
      peerId: peer.peer_id,
      peerName: peer.name,
    })),
  );
  const endpoints = all.filter(
    ({ base, peerId }, at) =>
      (reach !== 'host' || peerId === all[0]?.peerId) &&
      all.findIndex((one) => one.peerId === peerId && one.base === base) === at,
  );
  return [
    ...endpoints.filter((endpoint) => endpoint.base === lastGood),
    ...endpoints.filter((endpoint) => endpoint.base !== lastGood),
  ];
}

/**
 * Decides where to send requests: the URL given, else the current cluster's endpoints, else the agent on this host.
 * @param lastGood endpoint that answered last, by cluster id
 */
export function chooseTarget(
  config: Config,
  given: string | undefined,
  reach: Reach,
  lastGood: (clusterId: string) => string | undefined,
): Target {
  if (given !== undefined) {
    const url = protectedUrl(given);
    const cluster = clusterOf(config, url);
    const peer = cluster === undefined ? undefined : peerOf(cluster, url);
    return {
      cluster,
      endpoints: [{ base: url, peerId: peer?.peer_id, peerName: peer?.name }],
      unknown: cluster === undefined,
    };
  }
  const cluster = currentCluster(config);
  const endpoints = cluster === undefined ? [] : ordered(cluster, reach, lastGood(cluster.cluster_id));
  if (endpoints.length > 0) return { cluster, endpoints, unknown: false, staysWithOne: reach === 'any one' };
  return {
    cluster,
    endpoints: [{ base: DEFAULT_URL, peerId: undefined, peerName: undefined }],
    unknown: false,
  };
}

/** The cluster an agent says it belongs to, by cluster id, else by the peer itself (a merged cluster changes its id). */
export function clusterOfIdentity(
  config: Config,
  identity: { readonly cluster_id?: unknown; readonly peer_id?: unknown },
): ConfigCluster | undefined {
  const all = Object.values(config.clusters);
  return (
    all.find((cluster) => cluster.cluster_id === identity.cluster_id) ??
    all.find((cluster) => cluster.peers.some((peer) => peer.peer_id === identity.peer_id))
  );
}
