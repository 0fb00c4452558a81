/** A route leaves the entry's own networks alone. The server runs on the client's host, and the entry asks it. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { serve } from '../scenes/watched-line.ts';

t.test('a host keeps its own networks', { timeout: 240_000 }, async (t) => {
  const cluster = await createCluster();
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const [call, run] = [callerOf(member(0)), operator(cluster, 0)];
  const target_peer_id = member(1).identity.peer_id;
  const { id } = JSON.parse(
    await call('POST', '/v1/services', { name: 'web', target_peer_id, on_failure: 'reject' }),
  );
  const routes = `/v1/services/${id}/routes`;
  async function add(route: object): Promise<string> {
    const { route_ids } = JSON.parse(await call('POST', routes, { routes: [{ priority: 1, ...route }] }));
    const [path, ipv6Twin] = route_ids.map((number: number) => `${routes}/${number}`);
    if (ipv6Twin) await call('DELETE', ipv6Twin);
    return path;
  }
  const { ask, gives } = await serve(lab, 'client');
  for (const host of ['exit', 'server']) await serve(lab, host);
  /** Whom the server at an address sees over TCP and UDP, once every change is applied. */
  const seenAt = async (address: string): Promise<string> => {
    await applied(cluster.members);
    return [...new Set([await ask('tcp', address, 'entry'), await ask('udp', address, 'entry')])].join();
  };

  const wide = await run('routes', 'add', '--service', 'web', '--priority', '1', '--dest-cidr', '10.0.0.0/8');
  t.match(
    wide,
    { code: 0, stderr: /10\.91\.1\.0\/24.*lan0.*--include-local/s },
    'a note names the excluded network',
  );
  await add({ dest_cidr: '10.91.1.0/24' });
  await add({ source_cidr: 'fd91::/16' });
  await gives('10.91.3.1', 'tcp', '10.91.3.1');
  t.equal(await seenAt('10.91.1.2'), '10.91.1.1', 'wider and equal prefixes');
  t.match(JSON.parse(await call('GET', '/v1/which?address=10.91.1.2')), {
    service: null,
    local: '10.91.1.0/24 on lan0',
  });
  t.equal(await seenAt('fd91:1::2'), 'fd91:1::1', 'a route without a destination');
  t.match(
    (await lab.exec('entry', ['nft', 'list', 'ruleset'])).stdout,
    '!= @m6_s16_local64',
    'nft reads the rules',
  );

  t.equal(await ask('tcp', '10.91.2.2'), '10.91.1.2', 'a wider prefix excludes the link to the exit too');
  for (const route of [
    { dest_cidr: '10.91.2.0/24' },
    { dest_cidr: '10.91.2.0/25' },
    { dest_cidr: '0.0.0.0/0', include_local: null },
  ]) {
    const path = await add(route);
    t.ok(await gives('10.91.2.2', 'tcp', '10.91.2.2'), `${JSON.stringify(route)} is captured`);
    await call('DELETE', path);
    await gives('10.91.1.2', 'tcp', '10.91.2.2');
  }

  await lab.exec('client', ['ip', 'address', 'add', '10.7.0.2/16', 'dev', 'eth0']);
  await lab.exec('entry', ['ip', 'address', 'add', '10.7.0.1/16', 'dev', 'lan0']);
  t.ok(await gives('10.7.0.1', 'tcp', '10.7.0.2', 'entry'), 'a network that comes later');

  await lab.exec('entry', ['ip', 'address', 'add', '10.91.3.77/25', 'dev', 'wan0']);
  await eventually('the agent sees the address', async () =>
    (await call('GET', '/v1/networks')).includes('10.91.3.77'),
  );
  t.equal(await seenAt('10.91.3.2'), '10.91.3.1', 'an address on the uplink takes nothing from reject');
  t.equal(await ask('udp', '10.91.3.2'), '10.91.3.1', 'nor for a client');
  t.equal(await seenAt('10.91.2.2'), '10.91.2.1', 'the entry reaches its next hop');
  await lab.exec('entry', ['ip', 'address', 'del', '10.91.3.77/25', 'dev', 'wan0']);

  const file = join(lab.directory, 'cluster.yaml');
  const exported = (await run('compose', 'export')).stdout;
  writeFileSync(file, exported.replace(/( +)dest_cidr: 10.0.0.0\/8\n/, '$&$1include_local: true\n'));
  const { code, stdout, stderr } = await run('compose', 'apply', file, '--yes', '--strict', '--json');
  t.equal(code, 0, stderr);
  t.match(JSON.stringify(JSON.parse(stdout).plan.changes), '"include_local"');
  t.match(stderr, /10\.7\.0\.0\/16.*lan0/s, 'a note names the captured network');
  t.ok(await gives('10.91.2.2', 'tcp', '10.91.2.2'), 'include_local');
  await run('compose', 'rollback', '--yes');
  t.ok(await gives('10.91.1.2', 'tcp', '10.91.2.2'), 'rolled back');

  await member(0).agent.stop();
  t.equal(await ask('udp', '10.91.1.2', 'entry'), '10.91.1.1', 'the guard leaves them alone too');
});
