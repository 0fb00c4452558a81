/** A service that has carried a connection, and the questions about its failures. */
import type { Test } from 'tap';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { SERVER_ROUTES, serve } from '../scenes/watched-line.ts';

export const CARRIED = '10.91.3.1';
const HOLD = `
import socket
held = [socket.create_connection(('10.91.3.2', 7001)) for _ in range(5)]
for s in held: s.recv(1)
print('open', flush=True)
for s in held:
    try:
        while s.recv(999): pass
    except ConnectionResetError: print('reset', flush=True)`;

export async function createScene(t: Pick<Test, 'teardown'>) {
  const cluster = await createCluster({ descriptorStore: true });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const call = callerOf(member(0));
  const { id } = JSON.parse(
    await call('POST', '/v1/services', {
      name: 'web',
      target_peer_id: member(1).identity.peer_id,
      on_failure: 'direct',
    }),
  );
  await call('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
  const { ask, gives } = await serve(lab);
  await gives(CARRIED, 'tcp');
  const arctic = operator(cluster, 0);
  const json = async (...argv: string[]) => JSON.parse((await arctic(...argv, '--json')).stdout);
  const get = async (side: number, path: string) => JSON.parse(await callerOf(member(side))('GET', path));
  const failures = async (side: number, since = '1h') =>
    (await get(side, `/v1/history?of=web&since=${since}`)).periods.filter(
      ({ cause }: { cause: string }) => cause === 'failed',
    );
  const agentOf = (name: string) => lab.agents.findLast(({ host }) => host.name === name) ?? member(0).agent;
  const now = () => new Date().toISOString();

  /** Five connections that receive until they end. */
  async function hold() {
    const client = lab.spawn('client', ['python3', '-Sc', HOLD]);
    await eventually('the client connects', async () => client.output().includes('open'));
    return client;
  }
  return { lab, member, id, call, ask, gives, arctic, json, get, failures, agentOf, now, hold };
}
