import t from 'tap';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';

t.test("deleting the last service restores the hosts' settings", { timeout: 240_000 }, async (t) => {
  const { lab, member } = await createCluster();
  t.teardown(() => lab.destroy());
  const { sh, route } = siteOf(lab, member(0), member(1));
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
  await callerOf(member(0))('DELETE', service);
  for (const host of ['entry', 'exit'])
    await eventually(
      `${host} restores its settings`,
      async () => !/arctun|rtt_wlen|fwmark_accept/.test(await changes(host)),
    );
  t.equal(await changes('entry'), 'ipv4/tcp_early_demux:0');
  t.match(await changes('exit'), 'ip_forward:1', 'forwarding stays for a program that came meanwhile');
});
