/** The exit's reading of its firewall, compared with the kernel's own verdict on a real client. */
import t from 'tap';
import { systemClock } from '../../events/clock.ts';
import { createOwnServices } from '../../src/host/own-services.ts';
import { createKernel } from '../../src/kernel/kernel.ts';
import { joinByVeth, makeNetns } from './netns.ts';
import { dial, outcome, serve } from './tcp-ends.ts';

t.setTimeout(120_000);
const [client, host] = [await makeNetns('client'), await makeNetns('host')];
const kernel = createKernel({ netnsPath: host.path });
t.teardown(async () => {
  await kernel.stop();
  for (const netns of [client, host]) netns.remove();
});
await joinByVeth(
  { netns: client, name: 'eth0', addresses: ['10.1.0.2/24', 'fd01::2/64'] },
  { netns: host, name: 'wan0', addresses: ['10.1.0.1/24', 'fd01::1/64'] },
);
await host.exec('sysctl', '-qw', 'net.ipv4.icmp_ratemask=0', 'net.ipv6.icmp.ratelimit=0');
await kernel.start();
const PORTS = [20, 21, 22, 23, 24, 25, 26, 27];
for (const port of PORTS)
  for (const any of ['0.0.0.0', '::']) await serve(host.path, any, port, (socket) => socket.end('open'));

let legacy: readonly string[] = [];
const ownServices = createOwnServices({ kernel, clock: systemClock, legacyTables: () => legacy });
const judge = (network: string, port: number) =>
  ownServices({
    client: { address: `${network}2`, port: 40_000 },
    destination: { address: `${network}1`, port },
    entryAddress: `${network}2`,
  });
const load = (script: string) => host.exec('sh', '-ec', `nft flush ruleset; ${script}`);
const input = (rules: string, rest = ''): string =>
  `nft 'table inet host { ${rest}\n chain in { type filter hook input priority 0; meta l4proto ipv6-icmp accept; ${rules}; }; }'`;
const iptables = (rules: string): string =>
  ['iptables', 'ip6tables']
    .map((program) => `echo '*filter\n${rules.replaceAll(/\n +/g, '\n')}\nCOMMIT' | ${program}-nft-restore`)
    .join(';');

const FIREWALLS = {
  'a list of open ports':
    input(`policy drop; iif lo accept; ct state vmap { established : accept, invalid : drop }
    tcp flags & (syn|ack) != syn drop; udp dport 21 accept; tcp dport { 20, 22-23 } counter accept
    ip saddr { 10.0.0.0/16, 10.1.0.0/25, 10.7.0.1 } tcp dport 25 accept; ip6 saddr fd01::/61 tcp dport 26 limit rate 99/second accept`),
  'a list of closed ports':
    input(`iifname "wan*" tcp dport 20 reject; iifname "lan0" drop; iif wan0 tcp dport 21 reject with tcp reset
    ip saddr . tcp dport { 10.1.0.2 . 22, 10.1.0.3 . 23 } drop; tcp dport != 20-26 reject with icmpx admin-prohibited
    ip saddr != { 10.1.0.3, 10.1.0.4 } tcp dport 24 drop; meta mark & 0x8000 != 0 drop; ip frag-off & 0x1fff != 0 drop`),
  'zones, as firewalld has them': input(
    'ct status dnat accept; jump zones; reject with icmpx admin-prohibited',
    `counter seen {}
     chain public { counter name seen; tcp dport 20 return; tcp dport vmap { 21-22 : accept, 23-24 : drop, 26-27 : accept }; }
     chain zones { iifname vmap { "lan0" : accept, "wan0" : goto public }; accept; }
     chain pre { type filter hook prerouting priority -300; meta l4proto tcp fib saddr . iif oif missing drop; fib daddr type local tcp dport 27 drop; }`,
  ),
  'iptables, as ufw has it': iptables(`:INPUT DROP
    :not-local -
    -A not-local -m addrtype --dst-type LOCAL -j RETURN
    -A not-local -j DROP
    -A INPUT -i lo -j ACCEPT
    -A INPUT -p 58 -j ACCEPT
    -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
    -A INPUT -m state --state INVALID -j DROP
    -A INPUT -m mark --mark 0x8000/0x8000 -j DROP
    -A INPUT -j not-local
    -A INPUT -p tcp --dport 22 -m conntrack --ctstate NEW -m recent --set
    -A INPUT -p tcp --dport 22 -m recent --update --seconds 30 --hitcount 6 -j REJECT
    -A INPUT -p tcp -m multiport --dports 20,22:24 -m comment --comment open -j ACCEPT
    -A INPUT -p tcp --syn --dport 25 -j REJECT --reject-with tcp-reset
    -A INPUT -p tcp ! --dport 20:26 -j REJECT`),
};

for (const [name, script] of Object.entries(FIREWALLS))
  t.test(name, async (t) => {
    await load(script);
    const compare = async (network: string, port: number): Promise<void> => {
      const verdict = (await judge(network, port))?.verdict ?? 'open';
      const prohibit = network.includes(':') ? 'EACCES' : 'EHOSTUNREACH';
      const expected = {
        open: 'open',
        drop: 'no answer',
        refuse: 'ECONNREFUSED',
        prohibit,
        unknown: 'unknown',
      }[verdict];
      const socket = dial(client.path, `${network}1`, port);
      t.equal(await outcome(socket, verdict === 'drop' ? 300 : 10_000), expected, `${network}1 port ${port}`);
    };
    await Promise.all(PORTS.flatMap((port) => [compare('10.1.0.', port), compare('fd01::', port)]));
  });

t.test('a rule that cannot be evaluated matters only where it could close the port', async (t) => {
  await load(
    input(
      'ip ttl 1 counter; tcp dport 20 accept; tcp dport 21 ip ttl 1 drop; tcp dport 22 meta mark set 1; meta mark 1 drop',
    ),
  );
  const doubt = { verdict: 'unknown', chain: 'inet host in' };
  t.same(await Promise.all([20, 21, 22, 23].map((port) => judge('10.1.0.', port))), [
    undefined,
    doubt,
    doubt,
    undefined,
  ]);
  legacy = ['ip filter'];
  await load('true');
  t.match(await judge('10.1.0.', 20), { verdict: 'unknown', chain: /iptables-legacy/ });
  t.equal(await judge('fd01::', 20), undefined);
});
