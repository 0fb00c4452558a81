/** An intrusion detector marks the packets that it has seen, with a bit that is part of Arctic's numbers. */
import t from 'tap';
import { callerOf, createCluster } from '../scenes/cluster.ts';
import { SERVER_ROUTES, serve } from '../scenes/watched-line.ts';

const HOOKS = ['filter hook prerouting', 'filter hook input', 'filter hook forward', 'route hook output'];

t.test('traffic is carried whichever of those bits a filter sets', { timeout: 200_000 }, async (t) => {
  const { lab, member } = await createCluster();
  t.teardown(() => lab.destroy());
  const call = callerOf(member(0));
  const { id } = JSON.parse(
    await call('POST', '/v1/services', { target_peer_id: member(1).identity.peer_id }),
  );
  await call('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
  const chains = HOOKS.map(
    (hook, at) => `chain c${at} { type ${hook} priority 0; meta mark set meta mark | 0x3fff; };`,
  );
  for (const host of ['entry', 'exit'])
    await lab.exec(host, ['nft', `table inet detector { ${chains.join(' ')} }`]);
  const { gives } = await serve(lab);

  for (const cookies of [1, 2]) {
    await lab.exec('entry', ['sh', '-c', `echo ${cookies} >/proc/sys/net/ipv4/tcp_syncookies`]);
    for (const protocol of ['tcp', 'udp'] as const)
      for (const from of ['client', 'entry'])
        for (const network of ['10.91.3.', 'fd91:3::'])
          await t.resolves(
            gives(`${network}1`, protocol, `${network}2`, from),
            `${protocol} from the ${from}, tcp_syncookies=${cookies}`,
          );
  }
});
