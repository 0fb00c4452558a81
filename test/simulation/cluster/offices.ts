/** Connected offices whose head office has two gateways, and the screens of their operator at 80 columns. */
import type { Test } from 'tap';
import type { Cluster, Plan, Site } from '../../cluster/contract.ts';
import { addressesAt, service } from '../../cluster/plan.ts';
import { call } from '../../cluster/world.ts';
import { matchSnapshot } from '../../snapshot.ts';
import { createTranscript } from '../../transcript.ts';
import { withSimulatedCluster } from './cluster.ts';
import { LAN } from './contract.ts';
import { doctorAt } from './doctor.ts';
import { arctic } from './operator.ts';
import type { World } from './world.ts';

const [COLUMNS, LINES] = [80, 24];
const SHARED = '10.91.1.254';
/** Gossip gives a silent peer up after 26 s, and a fallback ends after 15 s. */
export const NOTICED_MS = 60_000;

function planOf(branches: readonly Site[]): Plan {
  const sites = ['hq', 'hq-2', ...branches];
  const lan = { hq: 1, 'hq-2': 1, ...Object.fromEntries(branches.map((name, at) => [name, at + 2])) };
  return {
    sites,
    lan,
    vlans: Object.fromEntries(sites.map((site) => [site, 'listed'])),
    spares: ['hq-2'],
    lines: sites.map((site) => `${site}/wan0`),
    standby: [],
    behindNat: [],
    workloads: ['rome', 'oslo'].map((to, at) => ({
      name: `paris to ${to}`,
      port: 7001 + at,
      from: addressesAt({ lan }, 'paris', 10),
      to: addressesAt({ lan }, to, 10),
      servers: [to],
      services: [service('', 'paris', 'reject', to)],
    })),
  };
}

function officesOf(t: Test, cluster: Cluster, world: World) {
  const transcript = createTranscript();
  /** `HOST: COMMAND`. */
  function run(line: string) {
    const [site, command, ...rest] = line.split(/:? /);
    const host = world.host(site);
    return command === 'doctor'
      ? doctorAt(host, [...rest, '--no-color'], COLUMNS)
      : arctic(host, [command, ...rest, '--no-color'], COLUMNS);
  }
  async function screens(name: string, ...lines: string[]): Promise<void> {
    for (const line of lines) {
      const { stdout } = transcript.add(line.replace(': ', '$ arctic '), await run(line));
      const rows = stdout.trimEnd().split('\n');
      if (line.endsWith(': status'))
        t.ok(
          rows.length < LINES && rows.every((one) => one.length <= COLUMNS),
          `${name}: ${line} fits a screen`,
        );
    }
    matchSnapshot(t, `sites/${name}`, transcript.take());
  }
  return {
    ...cluster,
    world,
    run,
    screens,
    holdSharedAddress: (gateway: Site) => world.host(gateway).addAddresses(LAN, [`${SHARED}/24`]),
    cut: (...sites: Site[]) => world.network.fail(sites.map((site) => `${site}/wan0`)),
  };
}

/** The branches must include paris, which sends traffic to rome and oslo. */
export const withOffices = (
  t: Test,
  branches: readonly Site[],
  job: (offices: ReturnType<typeof officesOf>) => Promise<void>,
) =>
  withSimulatedCluster(planOf(branches), 1, async (cluster, world) => {
    const offices = officesOf(t, cluster, world);
    const { layout } = await call(cluster, 'hq', 'GET', '/v1/sites');
    await call(cluster, 'hq', 'PUT', `/v1/sites/${layout.hub_id}`, {
      gateway_ids: [cluster.peers['hq'], cluster.peers['hq-2']],
      shared_address: SHARED,
    });
    await offices.holdSharedAddress('hq');
    await cluster.sleep(NOTICED_MS);
    await job(offices);
  });
