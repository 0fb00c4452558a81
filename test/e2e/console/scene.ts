/** Three sites with services between them, and a download that never ends. */
import { CLIENT_NETWORK, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { type ClusterOptions, callerOf, createCluster, eventually, obtainToken } from '../scenes/cluster.ts';

const ENDLESS = `require('node:net').createServer((socket) =>
  require('node:stream').pipeline(require('node:fs').createReadStream('/dev/zero'), socket, () => {})
).listen(9000, () => console.log('ready'))`;

export async function createScene(options: ClusterOptions = {}) {
  const cluster = await createCluster({ agents: ['sydney', 'london', 'paris'], ...options });
  const { lab } = cluster;
  const sydney = cluster.member(0);
  const call = async (method: string, path: string, body?: unknown) =>
    JSON.parse(await callerOf(sydney)(method, path, body));
  const idOf = (index: number) => cluster.member(index).identity.peer_id;
  const service = async (
    name: string,
    from: number,
    to: number,
    route: object,
    settings = {},
  ): Promise<string> => {
    const { id } = await call('POST', '/v1/services', {
      name,
      source_peer_id: idOf(from),
      target_peer_id: idOf(to),
      on_failure: 'direct',
      ...settings,
    });
    await call('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 100, ...route }] });
    return id;
  };
  const server = lab.spawn('server', [process.execPath, '-e', ENDLESS]);
  const web = await service(
    'web',
    0,
    1,
    { source_cidr: CLIENT_NETWORK.ipv4, dest_cidr: SERVER_NETWORK.ipv4 },
    { bandwidth_limit_mbps: 8 },
  );
  await service('backup', 1, 2, { dest_cidr: '10.3.0.0/16' }, { on_failure: 'reject' });
  const nightShift = await call('POST', '/v1/credentials', { name: 'night-shift', scopes: ['admin'] });
  const token = await obtainToken(sydney.agent, nightShift.client_id, nightShift.client_secret);
  await eventually(
    'the service carries',
    async () => {
      const { links } = await call('GET', '/v1/traffic');
      const { status } = await call('GET', `/v1/services/${web}`);
      if (status.firewall.state !== 'applied' || !links.some(({ idle }: { idle: number }) => idle > 0))
        throw new Error(JSON.stringify({ links, status }));
      return server.output().includes('ready');
    },
    60_000,
  );
  // Deleting the routing rule resets the connection.
  const download = () =>
    lab.spawn('client', [
      'sh',
      '-c',
      `while sleep 0.3; do curl -s --http0.9 --limit-rate 20M -o /dev/null ${lab.host('server').address.ipv4}:9000; done`,
    ]);
  download();
  return {
    ...cluster,
    sydney,
    call,
    service,
    download,
    /** The command line of a colleague on another machine. */
    colleague: (...argv: readonly string[]) =>
      lab.cli('client', [...argv, '--url', `http://${sydney.agent.address}`, '--token', token]),
    deleteRoutingRule: () => lab.exec('sydney', ['ip', 'rule', 'del', 'pref', '92']),
  };
}
