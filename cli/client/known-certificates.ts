/** The certificates that this user knows: pins, those that a trusted member reports, and those that a known member has signed. */

import { isMadeOfKey } from '../../events/proof/peer-id.ts';
import type { PeerId } from '../../src/vocabulary/brand.ts';
import type { Peer } from '../answers.ts';
import { cachePath, openCache } from '../config/cache.ts';
import type { Config, ConfigCluster } from '../config/config.ts';
import { Failure } from '../failure.ts';
import type { Client } from './client.ts';
import { currentCluster, peerOf } from './target.ts';
import { judgeCertificate, type Shown, type Trust } from './trust.ts';

/** Keeps the members' fingerprints of a full list of peers, and returns them. */
export function rememberCertificates(
  configPath: string,
  client: Client,
  rows: readonly Peer[],
): readonly string[] {
  const cluster = client.cluster();
  if (cluster === undefined) return [];
  const fingerprints = rows.flatMap(({ certificate, role, is_local }) =>
    // A limited member could show its certificate at the address of another.
    typeof certificate === 'string' && (role !== 'limited' || is_local) ? [certificate] : [],
  );
  openCache(cachePath(configPath)).keepCertificates(cluster.cluster_id, fingerprints);
  return fingerprints;
}

/** Whose secrets the requests of a client carry. */
export interface Speaker {
  /** Undefined until the cluster of the requests is known. */
  readonly clusterId?: () => string | undefined;
  readonly using?: Config | undefined;
  /** The value of `--token`. */
  readonly token?: string | undefined;
}

export interface KnownCertificates {
  /** Trusts what is stored, and a certificate that a known member has signed. */
  stored(speaker: Speaker): Trust;
  /** Also asks the current cluster, once, whether an unknown certificate is a member's. */
  asking(speaker: Speaker): Trust;
  /** For requests without a credential. */
  readonly unlessChanged: Trust;
}

/** The peer that has issued a token may be sent it. */
function issuerOf(token: string | undefined): unknown {
  try {
    return JSON.parse(Buffer.from(token?.split('.')[1] ?? '', 'base64url').toString()).iss;
  } catch {
    return undefined;
  }
}

/** The members that may answer at this address: the one that is listed there, or else any. */
function expectedAt(cluster: ConfigCluster, base: string): readonly string[] {
  const listed = peerOf(cluster, base);
  return (listed ? [listed] : cluster.peers).map(({ peer_id }) => peer_id);
}

/** This user has always sent the credential to this address in plain HTTP, so the first certificate there is no worse. */
const wasPlain = (cluster: ConfigCluster, base: string, peer: string): boolean =>
  !cluster.tls_only &&
  cluster.certificates?.[base] === undefined &&
  cluster.peers.some(
    (one) => one.peer_id === peer && one.endpoints.includes(base.replace(/^https:/, 'http:')),
  );

export function createKnownCertificates(deps: {
  readonly configPath: string;
  readonly config: () => Promise<Config>;
  readonly changeConfig: (change: (config: Config) => Config) => Promise<void>;
  /** A client of the current cluster that trusts only what is stored. */
  readonly connect: () => Promise<Client>;
  readonly signerAt: (shown: Shown) => Promise<string | undefined>;
}): KnownCertificates {
  /** By fingerprint and address. */
  const signers = new Map<string, Promise<string | undefined>>();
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

  /** The ID of an old peer is random, and proves nothing about its key. Its first certificate is pinned instead. */
  async function pinFirst({ base, fingerprint }: Shown, peer: string): Promise<boolean> {
    const { clusters } = await deps.config();
    const key = Object.entries(clusters).find(([, one]) => wasPlain(one, base, peer))?.[0];
    if (key === undefined) return false;
    const pin = (config: Config): Config => {
      const cluster = config.clusters[key];
      if (cluster === undefined) return config;
      const certificates = { ...cluster.certificates, [base]: fingerprint };
      return { ...config, clusters: { ...config.clusters, [key]: { ...cluster, certificates } } };
    };
    return deps.changeConfig(pin).then(
      () => true,
      () => false,
    );
  }

  async function clustersOf({ clusterId, using }: Speaker): Promise<readonly ConfigCluster[]> {
    const all = [using, await deps.config()].flatMap((config) => Object.values(config?.clusters ?? {}));
    return all.filter(({ cluster_id }) => cluster_id === (clusterId?.() ?? cluster_id));
  }

  const stored: KnownCertificates['stored'] = (speaker) => async (shown) => {
    const clusters = await clustersOf(speaker);
    const cache = openCache(cachePath(deps.configPath));
    const members = clusters.flatMap(({ cluster_id }) => cache.certificates(cluster_id));
    const verdict = judgeCertificate(shown, clusters, members);
    if (verdict === 'trusted') return verdict;
    const expected = [issuerOf(speaker.token), ...clusters.flatMap((one) => expectedAt(one, shown.base))];
    if (!expected.some(Boolean)) return verdict;
    const signer = await signers.getOrInsertComputed(`${shown.fingerprint} ${shown.base}`, () =>
      deps.signerAt(shown),
    );
    if (signer === undefined || !expected.includes(signer)) return verdict;
    return isMadeOfKey(signer as PeerId) || (await pinFirst(shown, signer)) ? 'trusted' : verdict;
  };

  return {
    stored,
    asking: (speaker) => async (shown) => {
      const verdict = await stored(speaker)(shown);
      const current = currentCluster(await deps.config())?.cluster_id;
      if (verdict !== 'unknown' || current === undefined || current !== (speaker.clusterId?.() ?? current))
        return verdict;
      reported ??= askCluster();
      return (await reported).includes(shown.fingerprint) ? 'trusted' : 'unknown';
    },
    unlessChanged: async (shown) =>
      judgeCertificate(shown, await clustersOf({})) === 'changed' ? stored({})(shown) : 'trusted',
  };
}
