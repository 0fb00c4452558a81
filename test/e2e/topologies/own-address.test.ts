import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { backUpLog } from '../../../events/log/backup.ts';
import { openLogReader } from '../../../events/log/log.ts';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { conditionsOf, raised, read } from '../scenes/answers.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { learns, renumber } from '../scenes/renumber.ts';

t.test('an agent follows its address, and a clone does not', { timeout: 200_000 }, async (t) => {
  const env = { HEARTBEAT_SECONDS: '1', ADVERTISE_ADDRESS: '' };
  const { lab, member } = await createCluster({ env });
  t.teardown(() => lab.destroy());
  const [entry, exit] = [member(0), member(1)];
  await callerOf(exit)('POST', '/v1/services', {
    target_peer_id: entry.identity.peer_id,
    requires_interface: true,
  });

  const moved = await renumber(lab, 'exit', 77);
  t.same((await learns(entry, exit, moved)).endpoints, [`https://${moved}`], 'the old endpoint is gone');
  await callerOf(entry)('PUT', `/v1/peers/${exit.identity.peer_id}`, { address: exit.agent.address });
  t.ok(await learns(entry, exit, moved), 'the agent corrects an outdated compose file');

  const { directory, address } = lab.host('server');
  cpSync(exit.agent.configDir, join(directory, 'config'), { recursive: true });
  cpSync(join(exit.agent.dataDir, 'peer.key'), join(directory, 'data', 'peer.key'));
  await backUpLog(join(exit.agent.dataDir, 'arctic.db'), join(directory, 'data', 'arctic.db'));
  const head = () => {
    const log = openLogReader({ path: join(directory, 'data', 'arctic.db') });
    const position = log.head;
    log.close();
    return position;
  };
  const copied = head();
  const clone = { ...exit, agent: await lab.startAgent('server', { env }) };
  await raised(clone, 'host-is-clone', moved);
  t.match(await conditionsOf(exit, 'host-has-clone'), [{ text: address.ipv4 }]);
  await t.rejects(callerOf(clone)('POST', '/v1/credentials', {}), /503 .*"UNAVAILABLE"/);
  const interfaces = async () => (await lab.exec('server', ['ip', 'link', 'show', 'type', 'macvlan'])).stdout;
  await callerOf(clone)('POST', '/v1/cluster/sync');
  t.equal(await interfaces(), '', 'the clone has not created the interface of the service');
  await clone.agent.stop();
  t.equal(head(), copied, 'the clone has written no event');
  t.match(
    (await read(entry, '/v1/cluster/status')).peers[1],
    { address: moved, state: 'active' },
    'the members saw nothing',
  );

  await exit.agent.stop();
  await lab.startAgent('server', { env });
  await learns(entry, exit, `${address.ipv4}:8080`);
  t.ok(
    await eventually('the interface', async () => (await interfaces()) !== ''),
    'without the original it is a move',
  );

  await lab.exec('entry', ['ip', '-4', 'address', 'flush', 'scope', 'global']);
  const hosts = join(lab.directory, 'hosts');
  writeFileSync(hosts, '127.0.0.1 localhost\n');
  const withHosts = ['unshare', '-m', 'sh', '-c', 'mount --bind "$0" /etc/hosts && exec "$@"', hosts];
  const health = [...withHosts, ...arcticCommand(), 'health', '--url', 'http://localhost:8080'];
  t.match(
    await lab.exec('entry', health, { check: false }),
    { code: 0 },
    'localhost works on a host without IPv4',
  );
});
