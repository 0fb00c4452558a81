/** A site's internet through an exit. The link-local server has an ordinary address, in a namespace of the lab. */
import type { Test } from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { callerOf, createCluster } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { serve } from '../scenes/watched-line.ts';

export const [SERVER, EXIT] = ['169.254.7.2', '169.254.7.1'];

export async function internetThroughExit(t: Test, entry: readonly string[]) {
  const cluster = await createCluster({
    programOf: async ({ name }) => (name === 'entry' ? entry : arcticCommand()),
  });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  await lab.exec('server', ['ip', 'address', 'add', `${SERVER}/24`, 'dev', 'eth0']);
  await lab.exec('exit', ['ip', 'address', 'add', `${EXIT}/24`, 'dev', 'lan0']);
  // The server answers from the address that was asked.
  await lab.exec('server', ['ip', 'route', 'replace', '169.254.7.0/24', 'dev', 'eth0', 'src', SERVER]);
  // Only a carried packet can reach the server: the entry's own routing ends here.
  await lab.exec('entry', ['ip', 'route', 'add', '169.254.7.0/24', 'dev', 'lan0']);
  const run = operator(cluster, 0);
  await run('services', 'create', '--name', 'internet', '--target-peer', 'exit');
  const { ask, gives } = await serve(lab);
  const add = (dest: string) =>
    run('routes', 'add', '--service', 'internet', '--priority', '100', '--dest-cidr', dest);
  const reaches = async () => {
    await callerOf(member(0))('POST', '/v1/cluster/sync', {});
    const seen = await Promise.all([ask('tcp', SERVER), ask('udp', SERVER), ask('tcp', SERVER, 'entry')]);
    return seen.filter((one) => /^\d/.test(one));
  };
  return { lab, run, add, gives, reaches };
}
