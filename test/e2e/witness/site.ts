/** Three agents, two services from sydney to london, and a client that notes the fate of its connections. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { ROOT } from '../../../ops/lab/lab.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';

export const HOSTS = ['sydney', 'london', 'paris'] as const;
export type Host = (typeof HOSTS)[number];
/** `refused` is any connection without an answer. */
export type Fate = 'carried' | 'direct' | 'refused';

export interface Service {
  readonly name: string;
  readonly id: string;
  readonly address: string;
  on_failure: 'direct' | 'reject';
  /** The number of its only route; undefined while it has none. */
  route: number | undefined;
}

const FATES: Readonly<Record<string, Fate>> = { '10.91.3.1': 'carried', '10.91.1.2': 'direct' };

export type Site = Awaited<ReturnType<typeof createSite>>;

export async function createSite(t: Test, program: readonly string[] = arcticCommand()) {
  const env = { HEARTBEAT_SECONDS: '1' };
  const { lab, member } = await createCluster({ agents: HOSTS, env, programOf: async () => program });
  t.teardown(() => lab.destroy());
  const memberOf = (host: Host) => member(HOSTS.indexOf(host));
  const agents = Object.fromEntries(HOSTS.map((host) => [host, memberOf(host).agent])) as Record<
    Host,
    ReturnType<typeof member>['agent']
  >;
  /** A host refuses changes for a moment after its start, and until it knows the service. */
  const call = async (host: Host, ...request: Parameters<ReturnType<typeof callerOf>>) =>
    JSON.parse(
      (await eventually(request.join(' '), () => callerOf(memberOf(host))(...request), 60_000)) || '{}',
    );

  async function addRoute(host: Host, service: Service): Promise<void> {
    const routes = [{ priority: 1, dest_cidr: `${service.address}/32` }];
    [service.route] = (await call(host, 'POST', `/v1/services/${service.id}/routes`, { routes })).route_ids;
  }
  async function addService(name: string, address: string, on_failure: Service['on_failure']) {
    const target_peer_id = memberOf('london').identity.peer_id;
    const { id } = await call('sydney', 'POST', '/v1/services', { name, target_peer_id, on_failure });
    const service: Service = { name, id, address, on_failure, route: undefined };
    await addRoute('sydney', service);
    return service;
  }
  await lab.exec('server', ['ip', 'address', 'add', '10.91.3.3/24', 'dev', 'eth0']);
  const services = [
    await addService('web', '10.91.3.2', 'direct'),
    await addService('payroll', '10.91.3.3', 'reject'),
  ] as const;

  const spawn = (host: string, ...argv: string[]) =>
    lab.spawn(host, ['python3', '-S', join(ROOT, 'test/e2e/witness/witness.py'), ...argv]);
  const server = spawn('server', 'serve');
  await eventually('the server starts', async () => server.output().includes('ready'));
  const client = spawn('client', 'watch', ...services.map(({ address }) => address));
  /** The connections to a service, each with the time of its answer, or else of its beginning. */
  const notes = ({ address }: Service) =>
    [...client.output().matchAll(/^(\d+) (\S+) (\S+)\n/gm)]
      .filter((note) => note[2] === address)
      .map(([, ms, , seen = '']) => ({ ms: Number(ms), fate: FATES[seen] ?? 'refused' }))
      .sort((a, b) => a.ms - b.ms);

  return {
    lab,
    services,
    agents,
    memberOf,
    call,
    addRoute,
    notes,
    async start(host: Host) {
      agents[host] = await lab.startAgent(host, { env, program });
    },
    arctic: (host: Host, ...argv: string[]) =>
      lab.exec(host, [...program, ...argv], {
        env: { ...operatorEnvironment(lab.host(host)), ARCTIC_TOKEN: memberOf(host).token },
        check: false,
      }),
    /** Applies rules on the router between the agents, in place of the previous ones. */
    filter: (...rules: string[]) =>
      lab.exec('core', ['nft', '-f', '-'], {
        input: `table ip cut\ndelete table ip cut\ntable ip cut { chain forward { type filter hook forward priority 0; ${rules.map((rule) => `${rule};`).join(' ')} }; }\n`,
      }),
    /** Waits until the last connections of each service have had this fate for so long. */
    async settles(fateOf: (service: Service) => Fate, ms: number): Promise<void> {
      const since = Date.now();
      const probe = async () => {
        await sleep(200);
        for (const service of services) {
          const recent = notes(service).filter((note) => note.ms >= since);
          const run = recent.slice(recent.findLastIndex(({ fate }) => fate !== fateOf(service)) + 1);
          if ((run.at(-1)?.ms ?? 0) - (run[0]?.ms ?? 1) < ms)
            throw new Error(`${service.name} is ${recent.at(-1)?.fate}, not ${fateOf(service)}`);
        }
        return true;
      };
      await eventually('the traffic settles', probe, 180_000);
    },
  };
}
