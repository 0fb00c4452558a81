/** Two agents with descriptor stores, a service of each kind, and witnesses on every link. */

import { fileURLToPath } from 'node:url';
import type { Test } from 'tap';
import { CLIENT_NETWORK, type LabAgent, type LabProcess, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { applied } from '../scenes/barrier.ts';
import { type ClusterOptions, callerOf, createCluster, eventually } from '../scenes/cluster.ts';

const TRAFFIC = ['python3', '-S', fileURLToPath(new URL('./traffic.py', import.meta.url))];
const LIMIT_MS = 60_000;

export interface Service {
  /** The last part of the addresses that it carries. 1 is the exit itself. */
  readonly hosts: readonly number[];
  readonly settings: Readonly<Record<string, unknown>>;
}

const addressesOf = ({ hosts }: Service): string[] =>
  hosts.flatMap((host) => [`10.91.3.${host}`, `fd91:3::${host}`]);

export const linesOf = (programs: readonly LabProcess[], start: RegExp): string[] =>
  programs.flatMap((one) => one.output().split('\n')).filter((line) => start.test(line));

export async function createSite(t: Test, services: readonly Service[], options: ClusterOptions = {}) {
  const { lab, member, members } = await createCluster({ ...options, descriptorStore: true });
  t.teardown(() => lab.destroy());
  const call = callerOf(member(0));
  for (const service of services) {
    const target = { target_peer_id: member(1).identity.peer_id, on_failure: 'direct', ...service.settings };
    const { id } = JSON.parse(await call('POST', '/v1/services', target));
    const routes = addressesOf(service).map((address) => ({
      priority: 100,
      dest_cidr: `${address}/${address.includes(':') ? 128 : 32}`,
    }));
    await call('POST', `/v1/services/${id}/routes`, { routes });
  }
  const addresses = services.flatMap(addressesOf);
  for (const address of addresses.filter((one) => !/[.:][12]$/.test(one)))
    await lab.exec('server', ['ip', 'address', 'add', address, 'dev', 'eth0']);

  async function start(host: string, ...argv: readonly string[]): Promise<LabProcess> {
    const program = lab.spawn(host, [...TRAFFIC, ...argv]);
    await eventually(
      `${argv[0]} on ${host}`,
      async () => /ready|moved/.test(program.output()),
      LIMIT_MS,
    ).catch((error: Error) => Promise.reject(new Error(`${error.message}\n${program.output()}`)));
    return program;
  }
  const servers = await Promise.all(['server', 'exit'].map((host) => start(host, 'serve')));
  await applied(members);
  const networks = [CLIENT_NETWORK, SERVER_NETWORK].flatMap(Object.values);
  const captures = await Promise.all([
    start('exit', 'capture', 'wan0', ...networks),
    start('client', 'refusals', 'eth0'),
    start('server', 'refusals', 'eth0'),
  ]);
  const clients = await Promise.all(['client', 'entry'].map((host) => start(host, 'connect', ...addresses)));

  const connections = addresses.length * 2 * clients.length;

  const ends = () => linesOf([...clients, ...servers], /^(?!ready|moved|accepted|$)/);
  const tables = async (host: string): Promise<string[]> =>
    (await lab.exec(host, ['nft', 'list tables'])).stdout.match(/arctic\w*/g)?.sort() ?? [];

  function agentOf(name: string): LabAgent {
    const agent = lab.agents.findLast(({ host }) => host.name === name);
    if (agent === undefined) throw new Error(`no agent on ${name}`);
    return agent;
  }

  /** The sockets of a host that have unread bytes. In a gap these have come by way of the gap table. */
  const filled = async (host: string): Promise<number> =>
    (await lab.exec(host, ['ss', '-Htn', 'state', 'established', '( sport = 7000 or dport = 7000 )'])).stdout
      .split('\n')
      .filter((line) => /^[1-9]/.test(line)).length;

  return {
    lab,
    servers,
    connections,
    agentOf,
    tables,
    /** How connections have ended, at either end. */
    ends,
    /** Unencrypted packets on the line, and resets and ICMP errors at client and server. */
    strayPackets: () => linesOf(captures, /^(?!ready|$)/).slice(0, 10),

    /** In the gap, client and server send on every connection. Afterwards each makes a round trip, unless one has ended. */
    async restart(hosts: readonly string[], start = (host: string) => lab.restartAgent(host)): Promise<void> {
      const until = (what: string, probe: () => Promise<boolean>) =>
        eventually(what, async () => ends().length > 0 || (await probe()), LIMIT_MS);
      const rounds = () => linesOf(clients, /^moved/).length;
      const wanted = rounds() + clients.length;
      await Promise.all(hosts.map((host) => agentOf(host).stop()));
      for (const program of [...clients, ...servers]) program.kill('SIGUSR1');
      for (const host of hosts)
        await until(`the sockets of ${host} receive`, async () => (await filled(host)) >= connections);
      await Promise.all(hosts.map((host) => start(host)));
      await until('all connections move', async () => rounds() >= wanted);
      for (const host of hosts)
        await until('the gap table goes', async () => !(await tables(host)).includes('arctic_gap'));
    },

    /** Well before a waiting connection times out, and never by a normal close. */
    async allAreReset(t: Test, when: string): Promise<void> {
      await eventually('all connections end', async () => ends().length >= 2 * connections, 25_000).catch(
        () => {},
      );
      const reset = ends().filter((line) => line.startsWith('reset'));
      t.same([reset.length, ends().length], [2 * connections, 2 * connections], when, { ends: ends() });
    },
  };
}
