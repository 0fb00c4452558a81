/** The certificates that this user knows: pins in the configuration, and those that a trusted member reports for its peers. */
import type { Peer } from '../answers.ts';
import { cachePath, openCache } from '../config/cache.ts';
import type { Config } from '../config/config.ts';
import { Failure } from '../failure.ts';
import type { Client } from './client.ts';
import { currentCluster, isExposed } from './target.ts';
import { judgeCertificate, type Trust } from './trust.ts';

/** Keeps the members' fingerprints of a full list of peers, and returns them. A list that came unencrypted proves nothing. */
export function rememberCertificates(
  configPath: string,
  client: Client,
  rows: readonly Peer[],
): readonly string[] {
  const cluster = client.cluster();
  if (cluster === undefined || isExposed(client.endpoint().base)) return [];
  const fingerprints = rows.flatMap(({ certificate, role, is_local }) =>
    // A limited member could show its certificate at the address of another.
    typeof certificate === 'string' && (role !== 'limited' || is_local) ? [certificate] : [],
  );
  openCache(cachePath(configPath)).keepCertificates(cluster.cluster_id, fingerprints);
  return fingerprints;
}

export interface KnownCertificates {
  /** Trusts what is stored. `clusterId` names the cluster of the requests, once it is known. */
  stored(clusterId: () => string | undefined, using?: Config): Trust;
  /** Also asks the current cluster, once, whether an unknown certificate is a member's. */
  asking(clusterId?: () => string | undefined, using?: Config): Trust;
}

export function createKnownCertificates(deps: {
  readonly configPath: string;
  readonly config: () => Promise<Config>;
  /** A client of the current cluster that trusts only what is stored. */
  readonly connect: () => Promise<Client>;
}): KnownCertificates {
  let reported: Promise<readonly string[]> | undefined;
  const askCluster = async () => {
    try {
      const client = await deps.connect();
      return rememberCertificates(deps.configPath, client, await client.list('/v1/peers', 'peers'));
    } catch (error) {
      if (error instanceof Failure) return [];
      throw error;
    }
  };

  const stored: KnownCertificates['stored'] = (clusterId, using) => async (shown) => {
    const all = [using, await deps.config()].flatMap((config) => Object.values(config?.clusters ?? {}));
    const clusters = all.filter(({ cluster_id }) => cluster_id === (clusterId() ?? cluster_id));
    const cache = openCache(cachePath(deps.configPath));
    return judgeCertificate(
      shown,
      clusters,
      clusters.flatMap(({ cluster_id }) => cache.certificates(cluster_id)),
    );
  };

  return {
    stored,
    asking:
      (clusterId = () => undefined, using = undefined) =>
      async (shown) => {
        const verdict = await stored(clusterId, using)(shown);
        const current = currentCluster(await deps.config())?.cluster_id;
        if (verdict !== 'unknown' || current === undefined || current !== (clusterId() ?? current))
          return verdict;
        reported ??= askCluster();
        return (await reported).includes(shown.fingerprint) ? 'trusted' : 'unknown';
      },
  };
}
