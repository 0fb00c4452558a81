/** Three agents, two services from sydney to london, and a client that keeps connecting. */
import type { Test } from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';

const HOSTS = ['sydney', 'london', 'paris'] as const;
type Host = (typeof HOSTS)[number];

const SERVER = `
import socket
server = socket.create_server(('', 7000), backlog=128)
print('ready', flush=True)
while True: server.accept()[0].close()`;
const CLIENT = `
import socket, time
while True:
    for address in '10.91.3.2', '10.91.3.3':
        try: socket.create_connection((address, 7000), 2).recv(1)
        except OSError: pass
    time.sleep(0.5)`;

export async function createSite(t: Test) {
  const program = arcticCommand();
  const env = { HEARTBEAT_SECONDS: '1' };
  const { lab, member, members } = await createCluster({ agents: HOSTS, env });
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

  async function addService(name: string, address: string, on_failure: string): Promise<void> {
    const target_peer_id = memberOf('london').identity.peer_id;
    const { id } = await call('sydney', 'POST', '/v1/services', { name, target_peer_id, on_failure });
    const routes = [{ priority: 1, dest_cidr: `${address}/32` }];
    await call('sydney', 'POST', `/v1/services/${id}/routes`, { routes });
  }
  await lab.exec('server', ['ip', 'address', 'add', '10.91.3.3/24', 'dev', 'eth0']);
  await addService('web', '10.91.3.2', 'direct');
  await addService('payroll', '10.91.3.3', 'reject');
  const server = lab.spawn('server', ['python3', '-Sc', SERVER]);
  await eventually('the server starts', async () => server.output().includes('ready'));
  lab.spawn('client', ['python3', '-Sc', CLIENT]);

  return {
    lab,
    agents,
    members,
    call,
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
  };
}
