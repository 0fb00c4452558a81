/** A cluster of a released agent and the current one. Each feature has its test beside the release in this folder. */
import type { Test } from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually, type Member } from '../scenes/cluster.ts';

/** Settings for a test in which the current agent forwards requests to the release, which needs TLS. */
export const WITH_CERTIFICATE = {
  API_TLS_CERT: `${import.meta.dirname}/../../unit/api/tls/test.crt`,
  API_TLS_KEY: `${import.meta.dirname}/../../unit/api/tls/test.key`,
};

export type Role = 'entry' | 'exit';

/** `role`: the host that runs the release. The lab is removed with the test. */
export async function createMixedCluster(
  t: Test,
  release: Release,
  role: Role,
  settings: Readonly<Record<string, string>> = {},
) {
  const programs = { released: await releaseCommand(release), current: arcticCommand() };
  const env = { HEARTBEAT_SECONDS: '1', ...settings };
  const { lab, member, issuer } = await createCluster({
    env,
    programOf: async ({ name }) => (name === role ? programs.released : programs.current),
  });
  t.teardown(() => lab.destroy());
  const [entry, exit] = [member(0), member(1)];
  return {
    lab,
    issuer,
    programs,
    entry,
    exit,
    released: role === 'entry' ? entry : exit,
    current: role === 'entry' ? exit : entry,
    agree: () => agreement([entry, exit]),
    /** Upgrades or downgrades a host. Requests of the `Member` reach the new agent. */
    async restart({ agent: { host } }: Member, as: keyof typeof programs): Promise<void> {
      await lab.agents.findLast((agent) => agent.host === host)?.stop();
      await lab.startAgent(host.name, { env, program: programs[as] });
    },
  };
}

/** Waits until the agents hold the same events and compute the same digest of projections. */
export const agreement = (members: readonly Member[]) =>
  eventually(
    'all agents have the same digest',
    async () => {
      const digests = new Set(await Promise.all(members.map(settledDigest)));
      return digests.size === 1 && !digests.has(undefined);
    },
    60_000,
  );

async function settledDigest(member: Member): Promise<string | undefined> {
  const status: { projection_digest: string; peers: { state: string; lag: number }[] } = JSON.parse(
    await callerOf(member)('GET', '/v1/cluster/status'),
  );
  const settled = status.peers.every(({ state, lag }) => state === 'active' && lag === 0);
  return settled ? status.projection_digest : undefined;
}
