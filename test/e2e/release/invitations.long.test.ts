import t from 'tap';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { createMixedCluster } from './mixed-cluster.ts';

t.test(
  'a cluster closes after its last upgrade, and a downgrade is reported',
  { timeout: 1_200_000 },
  async (t) => {
    const { current, released, agree, restart } = await createMixedCluster(t, '1.4.0', 'exit');
    const call = callerOf(current);
    const close = () => call('PUT', '/v1/cluster/admission', { invitation_required: true });
    await t.rejects(close(), /peer exit runs v1\.4\.0/);
    const { id } = JSON.parse(await call('POST', '/v1/invitations'));
    await call('DELETE', `/v1/invitations/${id}`);
    await agree();

    await restart(released, 'current');
    await eventually('the cluster closes', close, 60_000);
    t.match(JSON.parse(await callerOf(released)('GET', '/v1/invitations')), {
      invitations: [{ id, state: 'revoked' }],
    });

    await restart(released, 'released');
    await eventually(
      'a condition names the peer',
      async () =>
        /"peer-ignores-invitations"[^}]*"subject":"exit"/.test(await call('GET', '/v1/cluster/status')),
      60_000,
    );
    t.ok(await agree());
  },
);
