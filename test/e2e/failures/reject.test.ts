/** The invariant of `on_failure: reject`: the line between the agents carries no unencrypted packet. */
import t from 'tap';
import { callerOf, createCluster } from '../scenes/cluster.ts';
import { SERVER_ROUTES, serve, watchLine } from '../scenes/watched-line.ts';

t.test('no packet leaks while agents stop, die and start', { timeout: 240_000 }, async (t) => {
  const { lab, member } = await createCluster();
  t.teardown(() => lab.destroy());
  const call = callerOf(member(0));
  const exit = member(1).identity.peer_id;
  const { id } = JSON.parse(await call('POST', '/v1/services', { target_peer_id: exit }));
  await call('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
  const { ask, gives } = await serve(lab);
  const carried = async () => {
    await gives('10.91.3.1', 'tcp');
    await gives('10.91.3.1', 'udp');
    await gives('fd91:3::1', 'udp', 'fd91:3::2');
  };
  await carried();
  const { read, nothingLeaked } = await watchLine(t, lab);
  await nothingLeaked('carried');

  // The agent cannot move its rules ahead of priority 1.
  for (const verb of ['add', 'del']) {
    for (const host of ['entry', 'exit'])
      for (const family of ['-4', '-6'])
        await lab.exec(host, ['ip', family, 'rule', verb, 'priority', '1', 'lookup', 'main']);
    await nothingLeaked(`${verb} a foreign routing rule`);
  }

  member(0).agent.kill();
  await member(0).agent.process.ended;
  await nothingLeaked('entry killed');
  t.equal(await ask('tcp'), 'ECONNREFUSED');
  t.equal(await ask('tcp', undefined, 'entry'), 'ECONNREFUSED');
  t.equal(await ask('udp', undefined, 'entry'), 'EPERM');
  const restarted = await lab.startAgent('entry');
  await carried();
  await nothingLeaked('entry restarted');
  await restarted.stop();
  await nothingLeaked('entry stopped');
  await lab.startAgent('entry');
  await carried();

  member(1).agent.kill();
  await nothingLeaked('exit killed');
  await call('DELETE', `/v1/peers/${exit}`);
  await gives('ECONNREFUSED', 'tcp');
  await nothingLeaked('exit removed from the cluster');
  t.match(
    JSON.parse(await call('GET', '/v1/which?address=10.91.3.2')),
    { service: { id } },
    'which names the stopped service that refuses the traffic',
  );

  await call('DELETE', `/v1/services/${id}`);
  await nothingLeaked('service deleted');
  t.match(JSON.parse(await call('GET', '/v1/which?address=10.91.3.2')).verdict, { traffic: 'refused' });
  const { remembered_networks } = JSON.parse(await call('GET', '/v1/sites'));
  await call('POST', '/v1/sites/release', { networks: remembered_networks.map(({ cidr }) => cidr) });
  await gives('10.91.1.2', 'tcp');
  t.notMatch((await lab.exec('entry', ['nft', 'list', 'tables'])).stdout, /arctic_guard/);
  const { seen } = await read();
  for (const flow of [
    '10.91.1.2 . 10.91.3.2',
    '10.91.2.1 . 10.91.3.2',
    'fd91:1::2 . fd91:3::2',
    'fd91:2::1 . fd91:3::2',
  ])
    t.ok(
      seen.filter((one) => one.startsWith(flow)).length >= 4,
      `without the service four protocols are counted: ${flow}`,
    );
});
