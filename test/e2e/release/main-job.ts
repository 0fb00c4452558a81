import { join } from 'node:path';
import type { Test } from 'tap';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import type { Release } from '../../../ops/lab/release.ts';
import { readVersion } from '../../../src/version.ts';
import { callerOf, eventually, type Member, obtainToken } from '../scenes/cluster.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';
import { createMixedCluster, type Role, WITH_CERTIFICATE } from './mixed-cluster.ts';

const get = async (member: Member, path: string) => JSON.parse(await callerOf(member)('GET', path));

/** Changes and traffic cross a mixed cluster, also after its hosts swap versions. `role`: the host that runs the release. */
export async function mainJobBeside(t: Test, release: Release, role: Role): Promise<void> {
  const { lab, programs, entry, exit, released, current, agree, restart } = await createMixedCluster(
    t,
    release,
    role,
    WITH_CERTIFICATE,
  );
  const isCarried = await serveSourceEcho(lab);

  const service = {
    name: 'mixed',
    target_peer_id: exit.identity.peer_id,
    on_failure: 'direct',
    transport_type: 'tcp',
  };
  const path = `/v1/services/${JSON.parse(await callerOf(entry)('POST', '/v1/services', service)).id}`;
  await agree();
  await callerOf(exit)('POST', `${path}/routes`, {
    routes: [{ priority: 100, dest_cidr: SERVER_NETWORK.ipv4 }],
  });
  await agree();
  for (const member of [entry, exit])
    t.match(await get(member, path), { name: 'mixed', route_count: 1 }, 'changes replicate both ways');

  for (const [maker, other] of [
    [released, current],
    [current, released],
  ] as const) {
    const issuedThere = await obtainToken(
      other.agent,
      maker.identity.client_id,
      maker.identity.client_secret,
    );
    for (const token of [maker.token, issuedThere])
      t.equal((await other.agent.request('GET', path, { token })).status, 200, 'tokens work on both');
  }

  t.ok(await isCarried('tcp'), 'TCP flows');
  t.equal((await get(current, `/v1/peers/${released.identity.peer_id}`)).key_exchange, 'X25519+ML-KEM-768');
  t.ok(await isCarried('udp'), 'UDP flows');
  await callerOf(current)('PUT', path, { transport_type: 'kcp' });
  await eventually(
    'KCP is chosen',
    async () => (await get(entry, path)).carried_by?.transport === 'kcp',
    60_000,
  );
  t.ok(await isCarried('tcp'), 'KCP flows');
  t.match(
    await callerOf(released)('GET', '/metrics'),
    /^arctic_tunnel_\w+\{.*reason="malformed"\} 0$/m,
    'the release gets no probe that it cannot read',
  );

  t.match(
    await callerOf(current)('GET', `/v1/peers/${released.identity.peer_id}/metrics`),
    `peer_id="${released.identity.peer_id}"} 1`,
    'Prometheus reaches the release through the current agent',
  );

  await restart(current, 'released');
  await restart(released, 'current');
  await eventually(
    'each agent has announced its new version',
    async () => {
      const versionOf = async (peer: Member, asked: Member) =>
        (await get(asked, '/v1/cluster/status')).peers.find(
          ({ id }: { id: string }) => id === peer.identity.peer_id,
        ).agent_version;
      return (
        (await versionOf(current, released)) === `v${release}` &&
        (await versionOf(released, current)) === readVersion()
      );
    },
    60_000,
  );
  await agree();
  t.ok(await isCarried('tcp'), 'TCP flows after the hosts have swapped versions');
  t.ok(await isCarried('udp'), 'UDP too');
  const verify = [
    ...programs.released,
    'log',
    'verify',
    '--full',
    '--db',
    join(current.agent.dataDir, 'arctic.db'),
  ];
  const verified = await lab.exec(current.agent.host.name, verify, { check: false });
  t.equal(verified.code, 0, `the release verifies a log of the current agent ${verified.stderr}`);
}
