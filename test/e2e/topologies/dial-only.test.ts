/** Two sites that reach a hub, and that nobody can dial. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { jsonOf, raised, read } from '../scenes/answers.ts';
import { replicated } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually, type Member } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';

const SHARED = '192.168.1.2';

t.test('sites behind NAT', { timeout: 300_000 }, async (t) => {
  const cluster = await createCluster({ agents: ['hub', 'east', 'west'], env: { HEARTBEAT_SECONDS: '1' } });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const [hub, east, west] = [member(0), member(1), member(2)];
  const pathOf = ({ identity }: Member) => `/v1/peers/${identity.peer_id}`;
  const seen = async (by: Member, peer: Member) => JSON.parse(await callerOf(by)('GET', pathOf(peer)));
  const within = (what: string, probe: () => Promise<boolean>) => eventually(what, probe, 60_000);
  const refuse = (site: string, match: string) =>
    lab.exec(site, [
      'nft',
      `add table inet line; flush table inet line; add chain inet line in { type filter hook input priority 0; }; add rule inet line in iif != lo ${match} reject with tcp reset`,
    ]);

  await t.test('a change made during an outage arrives over the backup line', async (t) => {
    await within('the sites know each other', async () => (await seen(east, west)).state === 'active');
    await refuse('east', 'tcp dport 8080');
    await lab.exec('west', [
      'nft',
      'add table inet cut; add chain inet cut out { type filter hook output priority 0; }; add rule inet cut out oif != lo drop',
    ]);
    await callerOf(west)('POST', '/v1/services', { name: 'from-west', target_peer_id: hub.identity.peer_id });
    await within('the outage is noticed', async () => (await seen(west, hub)).state === 'unreachable');
    await refuse('west', 'tcp dport 8080');
    // The kernel would otherwise retransmit the lost push.
    await lab.exec('hub', ['ss', '-K', 'dst', west.agent.address.split(':')[0] ?? '']);
    await lab.exec('west', ['nft', 'delete table inet cut']);
    await t.resolves(replicated(cluster.members));
  });

  await t.test('a site is not taken for gone when another has its private address', async (t) => {
    for (const site of [east, west]) {
      await lab.exec(site.agent.host.name, ['ip', 'address', 'add', `${SHARED}/32`, 'dev', 'lo']);
      await callerOf(hub)('PUT', pathOf(site), {
        address: `${SHARED}:8080`,
        endpoints: [`https://${SHARED}:8080`],
      });
    }
    await within('east meets itself there, and asks the hub', async () => {
      const { address, state, reason, reached_by } = await seen(east, west);
      return address.startsWith(SHARED) && state === 'active' && reason === null && reached_by === 'member';
    });
    const arctic = operator(cluster, 1);
    const { findings } = await jsonOf(arctic, 'doctor');
    t.match(
      findings.filter(({ code }) => code === 'peer-indirect'),
      [{ text: /west.*hub/ }],
    );
    t.notMatch(JSON.stringify(findings), 'peers delete');
    t.match((await arctic('cluster', 'identity', '--peer', 'west')).stdout, west.identity.peer_id);

    await arctic('routes', 'add', '--service', 'from-west', '--priority', '1', '--dest-cidr', '192.0.2.0/24');
    const file = join(east.agent.host.directory, 'cluster.yaml');
    await arctic('compose', 'export', '--file', file);
    t.match(readFileSync(file, 'utf8'), '192.0.2.0/24', 'the export has the route of west');
    const diff = await arctic('compose', 'diff', file, '--prune', '--json');
    t.same(JSON.parse(diff.stdout).changes, [], diff.stderr);
    t.notMatch(diff.stdout + diff.stderr, /peers delete/);
  });

  await t.test("such a site's outage is not blamed on its key", async (t) => {
    await lab.exec('west', [
      'nft',
      'add table inet cut; add chain inet cut out { type filter hook output priority 0; }; add rule inet cut out oif != lo drop',
    ]);
    await within('east gives up on west, and names the shared address', async () => {
      const { peers } = await read(east, '/v1/cluster/status');
      const { state, reason_code } = peers.find(({ id }) => id === west.identity.peer_id);
      return state === 'unreachable' && reason_code === 'same_private_address';
    });
    t.match(await raised(east, 'peer-unreachable', 'west'), { subject: 'west' });
    await lab.exec('west', ['nft', 'delete table inet cut']);
  });

  await t.test('a later endpoint is used when another agent answers at the first', async (t) => {
    await lab.exec('west', ['nft', 'delete table inet line']);
    await lab.exec('west', [
      'nft',
      'add table ip port; add chain ip port in { type nat hook prerouting priority -100; }; add rule ip port in tcp dport 9090 redirect to 8080',
    ]);
    await callerOf(east)('PUT', pathOf(west), {
      endpoints: [`https://${SHARED}:8080`, `https://${west.agent.address.replace(/\d+$/, '9090')}`],
    });
    await t.resolves(
      within('east reaches west', async () => (await seen(east, west)).reached_by === 'direct'),
    );
  });
});
