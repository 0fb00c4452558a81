/** The agent leaves a host as it found it: after its last service, and after `agent --cleanup`. */

import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { siteOf } from '../scenes/routed-site.ts';

const cluster = await createCluster();
const { lab, members } = cluster;
t.teardown(() => lab.destroy());
const [entry, exit] = members;

t.test("deleting the last service restores the hosts' settings", { timeout: 240_000 }, async (t) => {
  const { sh, route } = siteOf(lab, entry, exit);
  const settings = async (host: string) =>
    (await sh(host, 'cd /proc/sys/net; grep -s . ipv4/ip_* ipv4/tcp_* ipv?/conf/*/* || true')).split('\n');
  const before = new Map<string, readonly string[]>();
  for (const host of ['entry', 'exit']) {
    await sh(host, 'sysctl -qw net.ipv4.ip_forward=0 net.ipv6.conf.all.forwarding=0');
    before.set(host, await settings(host));
  }
  const changes = async (host: string) =>
    (await settings(host)).filter((line) => !before.get(host)?.includes(line)).join(' ');
  const service = await route();
  t.match(await changes('entry'), /ip_forward:1.*tcp_fwmark_accept:1.*tcp_min_rtt_wlen:5/);
  await sh(
    'exit',
    "nft 'table ip vpn { chain out { type nat hook postrouting priority 100; ip saddr 10.8.0.0/24 masquerade; }; }'",
  );
  await callerOf(entry)('DELETE', service);
  for (const host of ['entry', 'exit'])
    await eventually(
      `${host} restores its settings`,
      async () => !/arctun|rtt_wlen|fwmark_accept/.test(await changes(host)),
    );
  t.equal(await changes('entry'), 'ipv4/tcp_early_demux:0');
  t.match(await changes('exit'), 'ip_forward:1', 'forwarding stays for a program that came meanwhile');
});

t.test('cleanup takes everything of ours out of the kernel, after a crash too', async (t) => {
  const run = operator(cluster, 0);
  const kernel = async () => {
    const seen = [
      ['nft', 'list', 'tables'],
      ['ip', 'rule', 'show'],
      ['ip', '-6', 'rule', 'show'],
      ['ip', '-details', 'link', 'show'],
      ['sysctl', 'net.ipv4.tcp_fwmark_accept'],
    ].map((argv) => lab.exec('entry', argv));
    return (await Promise.all(seen)).map(({ stdout }) => stdout).join('');
  };
  const links = (text: string) => text.split('\n').filter((line) => /alias arctic:svc_/.test(line)).length;

  const before = await kernel();
  const send = (path: string, body: object) =>
    entry.agent.request('POST', path, { body, token: entry.token });
  const service = await send('/v1/services', {
    name: 'web',
    target_peer_id: exit.identity.peer_id,
    on_failure: 'direct',
    requires_interface: true,
    desired_ipv4_cidr: '10.91.2.77/24',
  });
  t.equal(service.status, 201, service.text);
  const { id } = service.json<{ id: string }>();
  t.equal(
    (await send(`/v1/services/${id}/routes`, { routes: [{ priority: 1, dest_cidr: '10.91.3.0/24' }] }))
      .status,
    201,
  );
  await applied(members);
  t.match(await kernel(), 'table inet arctic');
  t.equal(links(await kernel()), 1);

  const refused = await run('agent', '--cleanup');
  t.equal(refused.code, 3, 'not under a running agent, which would put it all back');

  entry.agent.kill();
  await entry.agent.process.ended;
  const cleaned = await run('agent', '--cleanup');
  t.equal(cleaned.code, 0, cleaned.stderr);
  const after = await kernel();
  t.notMatch(after, /table inet arctic|arctun|alias arctic:/);
  t.equal(links(after), 0);
  const rules = (text: string) =>
    text
      .split('\n')
      .filter((line) => /^\d+:\t?.*lookup/.test(line))
      .sort();
  t.same(rules(after), rules(before), 'policy routing is as it was');
  t.match(after, 'tcp_fwmark_accept = 0', 'and so are kernel parameters');
  t.equal((await run('agent', '--cleanup')).code, 0, 'and again there is nothing to do');
});
