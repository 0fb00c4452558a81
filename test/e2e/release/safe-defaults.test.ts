/** A cluster of 1.11 with its defaults is upgraded host by host. The witnesses are the log, the line, and 1.11 itself. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually, type Member } from '../scenes/cluster.ts';
import { serve } from '../scenes/watched-line.ts';
import { agreement } from './mixed-cluster.ts';
import { checkUpgrade } from './upgrade-check.ts';

const PUBLIC_EXIT = '203.0.113.2';

t.test('an upgraded cluster becomes safe where that cuts nothing', { timeout: 400_000 }, async (t) => {
  const released = await releaseCommand('1.11.0');
  const env = { HEARTBEAT_SECONDS: '1' };
  const { lab, member, members } = await createCluster({ env, programOf: async () => released });
  t.teardown(() => lab.destroy());
  const [entry, exit] = [member(0), member(1)];
  const call = async (method: string, path: string, body?: object) =>
    JSON.parse((await callerOf(exit)(method, path, body)) || '{}');
  const sh = (host: string, script: string) => lab.exec(host, ['sh', '-ec', script]);
  async function restart({ agent: { host } }: Member, program?: readonly string[]): Promise<void> {
    await lab.agents.findLast((agent) => agent.host === host)?.stop();
    await lab.startAgent(host.name, { env, program: program ?? arcticCommand() });
  }

  await sh('exit', `ip address add ${PUBLIC_EXIT}/32 dev lo`);
  await sh('entry', 'ip route flush exact 10.91.3.0/24; ip route replace default via 10.91.2.2');
  await sh('entry', 'ip route add 10.8.1.0/24 via 10.91.1.2');
  await call('PUT', `/v1/peers/${exit.identity.peer_id}`, { address: `${PUBLIC_EXIT}:8080` });
  const networks = {
    private: '10.91.3.0/24',
    public: '198.51.100.0/24',
    routed: '10.8.0.0/16',
    chosen: '10.9.0.0/16',
  };
  const ends = { source_peer_id: entry.identity.peer_id, target_peer_id: exit.identity.peer_id };
  for (const [name, dest_cidr] of Object.entries(networks)) {
    const path = `/v1/services/${(await call('POST', '/v1/services', { name, ...ends })).id}`;
    await call('POST', `${path}/routes`, { routes: [{ priority: 1, dest_cidr }] });
    if (name === 'chosen')
      for (const on_failure of ['reject', 'direct']) await call('PUT', path, { on_failure });
  }
  await call('PUT', '/v1/cluster/admission', { invitation_required: true });
  await call('POST', '/v1/invitations', {});
  await call('PUT', `/v1/peers/${entry.identity.peer_id}`, {
    role: 'limited',
    reach: Object.values(networks),
  });
  await agreement(members);
  const { gives } = await serve(lab);
  await gives('10.91.3.1', 'tcp');

  await sh(
    'entry',
    `nft 'table inet site { chain f { type filter hook forward priority 0; tcp dport 23 drop; }; }'`,
  );
  t.same((await checkUpgrade(lab, entry)).match(/(?<=arctic )\w+ update \S+/g), [
    'services update public',
    'services update routed',
    'peers update entry',
  ]);
  await sh('entry', 'nft delete table inet site');
  writeFileSync(join(entry.agent.configDir, 'keep-old-defaults'), '');
  t.equal(await checkUpgrade(lab, entry), '', 'the operator has chosen');

  await sh('exit', 'sysctl -w net.ipv4.conf.all.rp_filter=2');
  t.match(await checkUpgrade(lab, exit), /rp_filter is on.*peers update exit/s, 'it has no default route');
  await sh('exit', 'ip route add default via 10.91.2.1');

  const logged = async (type: string) => (await call('GET', `/v1/events?type=${type}`)).events;
  const switches = async () =>
    (await logged('change.explained')).filter(({ data }) => /safe default/.test(data.reason));
  await restart(exit);
  await restart(entry);
  await eventually('both hosts have switched', async () => (await switches()).length === 3, 90_000);
  t.same(
    (await call('GET', '/v1/peers')).peers.map(({ forward_rules }) => forward_rules),
    ['apply', 'apply'],
  );
  const actions = async () =>
    (await call('GET', '/v1/services')).services.map(({ name, on_failure }) => `${name} ${on_failure}`);
  t.same(await actions(), ['private reject', 'public direct', 'routed direct', 'chosen direct']);
  t.ok(await gives('10.91.3.1', 'tcp'), 'traffic goes on');

  await restart(entry, released);
  await agreement(members);
  t.ok(await gives('10.91.3.1', 'tcp'), '1.11 runs on the same log');
});
