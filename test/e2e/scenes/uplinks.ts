/** A cluster whose sites have declared their uplinks. */
import { type ClusterOptions, callerOf, createCluster, eventually, type TestCluster } from './cluster.ts';

export const TWO_WIRES = ['wire', 'wire'] as const;

export interface UplinkOptions extends ClusterOptions {
  readonly uplinks: NonNullable<ClusterOptions['uplinks']>;
  /** Lines such as `entry/wan1` that are declared as standbys. */
  readonly standbys?: readonly string[];
}

/** Returns once every member knows the addresses of these uplinks. */
export async function declareUplinks(
  cluster: TestCluster,
  site: string,
  active: string[],
  standby: string[] = [],
) {
  const own = cluster.members.find(({ agent }) => agent.host.name === site);
  if (own === undefined) throw new Error(`no agent runs on ${site}`);
  const id = own.identity.peer_id;
  await callerOf(own)('PUT', `/v1/peers/${id}`, { uplinks: active, standby_uplinks: standby });
  for (const member of cluster.members)
    await eventually(`${member.agent.host.name} learns the uplinks of ${site}`, async () =>
      (await callerOf(member)('GET', `/v1/events?entity=${id}`)).includes('peer.uplinks_announced'),
    );
}

export async function createUplinkCluster({
  standbys = [],
  ...options
}: UplinkOptions): Promise<TestCluster> {
  const cluster = await createCluster(options);
  try {
    for (const [site, lines] of Object.entries(options.uplinks)) {
      const names = lines.map((_, at) => `wan${at}`);
      const standby = names.filter((name) => standbys.includes(`${site}/${name}`));
      await declareUplinks(
        cluster,
        site,
        names.filter((name) => !standby.includes(name)),
        standby,
      );
    }
    return cluster;
  } catch (error) {
    await cluster.lab.destroy();
    throw error;
  }
}
