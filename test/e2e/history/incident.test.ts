/** An incident on three real hosts. Each question of the engineer on call takes one command. */
import { join } from 'node:path';
import t from 'tap';
import { callerOf, createCluster, eventually, obtainToken } from '../scenes/cluster.ts';

t.setTimeout(240_000);

/** Replaces the parts that differ between runs. */
const stable = (text: string): string =>
  text
    .replaceAll(/(\d{4}-\d\d-\d\d )?\d\d:\d\d:\d\d/g, 'TIME')
    .replaceAll(/, round trip [\d.]+ ms/g, '')
    .replaceAll(/(pid|repaired in) \d+/g, '$1 N')
    .replaceAll(/, from [\d.]+/g, '');

t.test('who changed what, and when', async (t) => {
  const { lab, member } = await createCluster({
    agents: ['sydney', 'london', 'paris'],
    env: { HEARTBEAT_SECONDS: '1' },
  });
  t.teardown(() => lab.destroy());
  const [sydney, london, paris] = [member(0), member(1), member(2)];
  const call = async (method: string, path: string, body?: unknown) =>
    JSON.parse(await callerOf(sydney)(method, path, body));
  const arctic = async (...words: string[]) =>
    stable(
      (await lab.cli('sydney', [...words, '--url', 'http://127.0.0.1:8080', '--token', sydney.token])).stdout,
    );
  const settled = (what: string, probe: () => Promise<boolean>) => eventually(what, probe, 60_000);

  const colleague = await call('POST', '/v1/credentials', { name: 'night-shift' });
  const { id } = await call('POST', '/v1/services', { name: 'web', target_peer_id: london.identity.peer_id });
  await call('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 100, dest_cidr: '10.2.0.0/16' }] });
  const before = String((await call('GET', '/v1/cluster/status')).log_head);
  await eventually('london knows the routes', async () =>
    (await callerOf(london)('GET', `/v1/services/${id}`)).includes('10.2.0.0'),
  );
  const token = await obtainToken(london.agent, colleague.client_id, colleague.client_secret);
  await callerOf({ ...london, token })('PUT', `/v1/services/${id}`, {
    target_peer_id: paris.identity.peer_id,
  });
  await settled('sydney carries the service to paris', async () => {
    const { tunnel, status, unreachable } = await call('GET', `/v1/services/${id}`);
    return (
      tunnel?.peer_id === paris.identity.peer_id &&
      !unreachable &&
      !/pending|failed/.test(JSON.stringify(status))
    );
  });
  await lab.exec('sydney', ['sh', '-c', 'nft add table inet docker & ip rule del pref 92; wait']);
  await settled('the rule is repaired', async () =>
    (await call('GET', '/v1/drift')).repaired.some(({ item }: { item: string }) =>
      item.startsWith('ip rule 92'),
    ),
  );

  const status = await arctic('status');
  t.match(
    status,
    '\nPeers:\n  active: london, paris\nServices:\n  web: sydney -> paris, 1 route, encrypted over tcp\n',
  );
  t.match(
    status,
    /\nChanges since TIME UTC: \d+ more in .*\n {2}TIME night-shift: service web changed: target peer from london to paris\n/,
  );
  t.match(status, /\nDrift repaired since TIME UTC:\n {2}TIME ip rule 92.* removed by an unknown program\n/);
  t.match(
    await arctic('drift'),
    /\nRepaired since TIME UTC:\n {2}TIME UTC {2}firewall: ip rule 92.* removed by an unknown program; repaired in N ms\n/,
  );

  const life = `  TIME UTC  service web created: sydney -> london over tcp (by sydney-admin on sydney)
  TIME UTC  route 1 added to web: anywhere -> 10.2.0.0/16, priority 100 (by sydney-admin on sydney)
  TIME UTC  service web changed: target peer from london to paris (by night-shift on london)
`;
  t.equal(
    await arctic('which', '10.2.0.10'),
    `10.2.0.10 on sydney: route 1 of web: anywhere -> 10.2.0.0/16, from sydney to paris, priority 100
${life}Now: encrypted over tcp (service web to paris)
`,
  );
  t.equal(await arctic('history', 'web/1'), `History of route web/1\n${life}`);
  t.match(
    await arctic('history', '10.2.0.0/16', '--at', before),
    `
  Any client at sydney could reach 10.2.0.0/16 through london (route 1 of web)
    allowed TIME UTC by sydney-admin on sydney
    ended TIME UTC by night-shift on london

`,
  );
  t.match(
    await arctic('events', 'list', '--entity', 'web', '--since', '10m'),
    'london/night-shift  service web updated',
  );

  // A token from london, used on sydney: only the log carries that use across the restore.
  await callerOf({ ...sydney, token })('GET', '/v1/services');
  const backup = join(lab.directory, 'backup.tar.gz');
  const env = { DATA_DIR: sydney.agent.dataDir, CONFIG_DIR: sydney.agent.configDir };
  await lab.cli('sydney', ['backup', backup], { env });
  await sydney.agent.stop();
  await lab.cli('sydney', ['restore', backup, '--yes'], { env });
  await lab.startAgent('sydney');
  t.match(await arctic('status'), /TIME system: log restored to position \d+, from the backup of /);
  t.match(await arctic('credentials', 'list'), /night-shift .*(ago|now)\n/);
});
