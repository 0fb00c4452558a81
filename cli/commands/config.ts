import { EXIT } from '../../src/vocabulary/errors.ts';
import { didYouMean } from '../../src/vocabulary/text/suggest.ts';
import { maskValue } from '../client/masking.ts';
import { currentCluster } from '../client/target.ts';
import type { Run } from '../command.ts';
import { cachePath, openCache } from '../config/cache.ts';
import type { Config, ConfigCluster } from '../config/config.ts';
import { dropOldVersions } from '../config/config-file.ts';
import { configurationFailure, usageFailure } from '../failure.ts';

/** The key of a cluster given by id or name. @throws Failure (usage) */
function findCluster(config: Config, wanted: string): string {
  const entries = Object.entries(config.clusters);
  const byId = entries.find(([id]) => id === wanted);
  if (byId !== undefined) return byId[0];
  const named = entries.filter(([, cluster]) => cluster.name === wanted);
  if (named.length > 1)
    throw usageFailure(`'${wanted}' is the name of ${named.length} clusters; give the id.`);
  const only = named[0];
  if (only !== undefined) return only[0];
  const names = entries.flatMap(([id, cluster]) => [id, cluster.name]);
  throw usageFailure(
    `the configuration has no cluster '${wanted}'.${didYouMean(wanted, names)} 'arctic config view' shows them.`,
  );
}

export const view: Run = async (context) => {
  const config = maskValue(await context.config());
  if (context.output.format !== 'table') {
    await context.output.either(config, () => '');
    return EXIT.success;
  }
  const { toYaml } = await import('../output/yaml-writer.ts');
  context.terminal.data(`# ${context.configPath}\n${toYaml(config)}`);
  return EXIT.success;
};

export const use: Run = async (context, input) => {
  const id = findCluster(await context.config(), input.arg(0));
  const config = await context.changeConfig((current) => ({ ...current, current_cluster: id }));
  const name = config.clusters[id]?.name ?? id;
  await context.output.either({ current_cluster: id }, () => `Current cluster: ${name} (${id})\n`);
  return EXIT.success;
};

const withCluster = (
  config: Config,
  id: string,
  change: (cluster: ConfigCluster) => ConfigCluster,
): Config => {
  const cluster = config.clusters[id];
  return cluster === undefined
    ? config
    : { ...config, clusters: { ...config.clusters, [id]: change(cluster) } };
};

export const rename: Run = async (context, input) => {
  const config = await context.config();
  const id = findCluster(config, input.arg(0));
  const name = input.arg(1);
  if (name.trim() === '') throw usageFailure('NAME must not be empty.');
  const taken = Object.entries(config.clusters).find(([other, one]) => other !== id && one.name === name);
  if (taken !== undefined)
    throw usageFailure(`the name '${name}' is already used by cluster ${taken[0]}. Choose another name.`);
  await context.changeConfig((current) => withCluster(current, id, (cluster) => ({ ...cluster, name })));
  await context.output.either({ cluster_id: id, name }, () => `Cluster ${id} is now called ${name}.\n`);
  return EXIT.success;
};

export const deletePeer: Run = async (context, input) => {
  const config = await context.config();
  const cluster = currentCluster(config);
  const key = config.current_cluster;
  if (cluster === undefined || key === undefined)
    throw configurationFailure("there is no current cluster; choose one with 'arctic config use'.");
  const wanted = input.arg(0);
  const matching = cluster.peers.filter((peer) => peer.peer_id === wanted || peer.name === wanted);
  if (matching.length > 1)
    throw usageFailure(`'${wanted}' is the name of ${matching.length} peers; give the id.`);
  const peer = matching[0];
  if (peer === undefined)
    throw usageFailure(
      `the configuration has no peer '${wanted}' in ${cluster.name}.` +
        didYouMean(
          wanted,
          cluster.peers.map((one) => one.name),
        ),
    );
  await context.confirm(`Forget peer ${peer.name} (${peer.peer_id}) in ${context.configPath}?`);
  await context.changeConfig((current) =>
    withCluster(current, key, (known) => {
      const peers = known.peers.filter((one) => one.peer_id !== peer.peer_id);
      const gone = known.default_peer === peer.peer_id;
      return { ...known, peers, default_peer: gone ? (peers[0]?.peer_id ?? '') : known.default_peer };
    }),
  );
  await context.output.either({ deleted: peer.peer_id }, () => `Peer ${peer.name} forgotten.\n`);
  return EXIT.success;
};

export const logout: Run = async (context, input) => {
  const config = await context.config();
  const wanted = input.optionalArg(0);
  const key = wanted === undefined ? config.current_cluster : findCluster(config, wanted);
  const cluster = key === undefined ? undefined : config.clusters[key];
  if (cluster === undefined)
    throw configurationFailure(
      "there is no current cluster to log out of; 'arctic config view' shows the clusters.",
    );
  const { cluster_id, client_id, name } = cluster;
  await context.confirm(`Forget cluster ${name} and the secret of ${client_id}?`);
  await context.changeConfig(({ current_cluster, clusters, preferences }) => ({
    ...(current_cluster === undefined || current_cluster === key ? {} : { current_cluster }),
    clusters: Object.fromEntries(Object.entries(clusters).filter(([id]) => id !== key)),
    preferences,
  }));
  dropOldVersions(context.configPath, client_id);
  const cache = openCache(cachePath(context.configPath));
  cache.dropToken(client_id);
  cache.keepCertificates(cluster_id, []);
  await context.output.either({ cluster_id, client_id }, () => `Logged out of ${name}.\n`);
  context.terminal.note(
    `The credential stays valid. To revoke it, run on a member:\n  arctic credentials revoke ${client_id}`,
  );
  return EXIT.success;
};
