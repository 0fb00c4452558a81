/** An operator with a terminal on each of three simulated hosts. Snapshots hold the screens. */
import { join } from 'node:path';
import type { Test } from 'tap';
import type { Cluster, Plan, Site } from '../../cluster/contract.ts';
import { matchSnapshot } from '../../snapshot.ts';
import { createTranscript } from '../../transcript.ts';
import { withSimulatedCluster } from './cluster.ts';
import type { World } from './world.ts';

const THREE_SITES: Plan = {
  sites: ['hq', 'london', 'rome'],
  lan: { hq: 1, london: 2, rome: 3 },
  lines: ['hq/wan0', 'london/wan0', 'rome/wan0'],
  standby: [],
  behindNat: [],
  workloads: [],
};

/** Enough for gossip, handshakes and the reconcilers. */
const SETTLE_MS = 5_000;

function deskOf(t: Test, cluster: Cluster, world: World) {
  const transcript = createTranscript();
  const file = (name: string) => join(world.directory, name);
  /** A word that begins with `./` is a file that all hosts share. */
  const run = (site: Site, line: string) =>
    cluster.arctic(site, ...line.split(' ').map((word) => (word.startsWith('./') ? file(word) : word)));
  /** Throws for a refusal. */
  async function call(site: Site, method: string, path: string, body?: object) {
    const { status, text } = await cluster.request(site, method, path, { body });
    if (status >= 300) throw new Error(`${method} ${path} on ${site}: ${status} ${text}`);
    return JSON.parse(text || 'null');
  }
  return {
    ...cluster,
    world,
    file,
    run,
    call,
    transcript,
    time: () => new Date(cluster.now()).toISOString(),
    settle: () => cluster.sleep(SETTLE_MS),
    /** Gives the service's path in the API. */
    async addService(name: string, entry: Site, exit: Site, dest_cidr: string, settings = {}) {
      const ends = { source_peer_id: cluster.peers[entry], target_peer_id: cluster.peers[exit] };
      const { id } = await call('hq', 'POST', '/v1/services', {
        name,
        ...ends,
        on_failure: 'direct',
        ...settings,
      });
      await call('hq', 'POST', `/v1/services/${id}/routes`, { routes: [{ priority: 100, dest_cidr }] });
      return `/v1/services/${id}`;
    },
    async tokenOf(site: Site, { client_id, client_secret }): Promise<string> {
      const body = new URLSearchParams({ grant_type: 'client_credentials', client_id, client_secret });
      return (await call(site, 'POST', '/v1/oauth/token', body)).access_token;
    },
    async json(site: Site, line: string) {
      const { stdout, stderr } = await run(site, `${line} --json`);
      if (stdout === '') throw new Error(`arctic ${line} on ${site}: ${stderr}`);
      return JSON.parse(stdout);
    },
    /** Runs a command, and adds its screen to the next snapshot. */
    show: async (site: Site, line: string) =>
      transcript.add(`${site}$ arctic ${line}`, await run(site, line)),
    snapshot: (name: string) => matchSnapshot(t, name, transcript.take()),
  };
}

type Desk = ReturnType<typeof deskOf>;

export const atDesk = (t: Test, role: 'limited' | 'full', job: (desk: Desk) => Promise<void>) =>
  withSimulatedCluster(
    THREE_SITES,
    1,
    async (cluster, world) => {
      const desk = deskOf(t, cluster, world);
      await desk.settle();
      await job(desk);
    },
    role,
  );
