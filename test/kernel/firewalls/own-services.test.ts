/** The exit's reading of its firewall, compared with the kernel's own verdict on a real client. */
import t from 'tap';
import { createOwnServices } from '../../../src/host/firewall/own-services.ts';
import { createKernel } from '../../../src/kernel/kernel.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import { joinByVeth, makeNetns } from '../netns.ts';
import { dial, outcome, serve } from '../tcp-ends.ts';

t.setTimeout(120_000);
const [client, host] = [await makeNetns('client'), await makeNetns('host')];
const container = await makeNetns('container');
const kernel = createKernel({ netnsPath: host.path });
t.teardown(async () => {
  await kernel.stop();
  for (const netns of [client, host, container]) netns.remove();
});
await joinByVeth(
  { netns: client, name: 'eth0', addresses: ['10.1.0.2/24', 'fd01::2/64'] },
  { netns: host, name: 'wan0', addresses: ['10.1.0.1/24', 'fd01::1/64'] },
);
await host.exec('sysctl', '-qw', 'net.ipv4.icmp_ratemask=0', 'net.ipv6.icmp.ratelimit=0');
await joinByVeth(
  { netns: container, name: 'eth0', addresses: ['10.2.0.2/24'] },
  { netns: host, name: 'lan0', addresses: ['10.2.0.1/24'] },
);
await container.exec('ip', 'route', 'add', 'default', 'via', '10.2.0.1');
await client.exec('ip', 'route', 'add', 'default', 'via', '10.1.0.1');
await host.exec('sysctl', '-qw', 'net.ipv4.ip_forward=1');
for (const port of [80, 81]) await serve(container.path, '0.0.0.0', port, (socket) => socket.end('open'));
await kernel.start();
const PORTS = [20, 21, 22, 23, 24, 25, 26, 27];
for (const port of PORTS)
  for (const any of ['0.0.0.0', '::']) await serve(host.path, any, port, (socket) => socket.end('open'));

const ownServices = createOwnServices({ kernel, clock: systemClock });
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
  'iptables against floods and scans': `${iptables(`-A INPUT -p tcp -m hashlimit --hashlimit-above 999/s --hashlimit-burst 999 --hashlimit-name flood -j DROP
    -A INPUT -p tcp --syn -m connlimit --connlimit-above 999 -j DROP
    -A INPUT -m pkttype --pkt-type broadcast -j DROP
    -A INPUT -m devgroup --src-group 7 -j DROP
    -A INPUT -p tcp -m tcpmss --mss 1:500 -j DROP
    -A INPUT -p tcp --dport 20 -j NFQUEUE --queue-bypass
    -A INPUT -p tcp --dport 20:21 -j NFQUEUE`)}
    iptables-nft -A INPUT -p tcp --dport 22 -m iprange --src-range 10.1.0.1-10.1.0.9 -j DROP
    iptables-nft -t mangle -A PREROUTING -j TTL --ttl-inc 1`,
  'nft against floods and scans': input(
    `policy drop; limit name flood drop; iifgroup 7 drop; iiftype ppp drop; ct state untracked accept
    ct state new meter each { ip saddr limit rate over 999/second burst 999 packets } drop
    ip saddr . tcp dport { 10.0.0.0/8 . 22 } accept; tcp dport 23 meta mark set 1; meta mark 1 accept`,
    `limit flood { rate over 999/second burst 999 packets; }
     chain pre { type filter hook prerouting priority raw; tcp dport 20 notrack; }`,
  ),
  'a catch-all': input('tcp dport vmap { 22 : drop, * : accept }; drop'),
  'a dormant table': input('drop', 'flags dormant'),
  'a table with a name like ours': input('tcp dport 22 drop').replace('host', 'arctic_host'),
  'ingress and output': `nft 'table netdev early {
    chain wan { type filter hook ingress device wan0 priority 0; tcp dport 20 drop; }
    chain lan { type filter hook ingress device lan0 priority 0; drop; }; }
    table inet late { chain out { type filter hook output priority 0; oifname wan0 tcp sport 21 drop; }; }'`,
  'published ports, as Docker has them': [
    '-t nat -N DOCKER',
    '-t nat -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER',
    '-t nat -A OUTPUT -m addrtype --dst-type LOCAL -j DOCKER',
    '-t nat -A DOCKER ! -i lan0 -p tcp --dport 20 -j DNAT --to 10.2.0.2:80',
    '-t nat -A DOCKER ! -i lan0 -p tcp --dport 21 -j DNAT --to 10.2.0.2:81',
    '-t nat -A DOCKER -p tcp --dport 22 -j REDIRECT --to-ports 23',
    '-t nat -A DOCKER -p tcp --dport 24 -j REDIRECT --to-ports 25',
    '-A FORWARD -i wan0 -o lan0 -p tcp --dport 81 -j DROP',
    '-A INPUT -p tcp -m multiport --dports 20,23,24 -j DROP',
  ]
    .map((rule) => `iptables-nft ${rule}`)
    .join('\n'),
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
      'ip ttl 1 counter; tcp dport 20 accept; tcp dport 21 ip ttl 1 drop; tcp dport 22 ip ttl 64 accept; tcp dport 22 drop',
    ),
  );
  const doubt = (rule: number) => ({
    verdict: 'unknown',
    chain: 'inet host in',
    rule: `rule ${rule} of the chain in in table inet host`,
  });
  t.strictSame(await Promise.all([20, 21, 22, 23].map((port) => judge('10.1.0.', port))), [
    undefined,
    doubt(4),
    doubt(5),
    undefined,
  ]);
});

t.test('a port that NAT hides from clients stays closed', async (t) => {
  await load(
    input('accept', 'chain pre { type nat hook prerouting priority dstnat; tcp dport 22 redirect to 9; }'),
  );
  t.equal(await outcome(dial(client.path, '10.1.0.1', 22)), 'ECONNREFUSED');
  t.match(await judge('10.1.0.', 22), { chain: 'inet host pre' });
});

t.test('rules about routes see the interface that leads to the entry', async (t) => {
  await load(
    input(
      'accept',
      `chain pre { type filter hook prerouting priority 0
    fib daddr . iif type != { local, broadcast, multicast } drop; fib saddr . iif oif missing drop; }`,
    ),
  );
  const ask = (from: string, address: string) =>
    ownServices({
      client: { address: from, port: 40_000 },
      destination: { address, port: 22 },
      entryAddress: '10.1.0.2',
    });
  t.equal(await ask('10.1.0.2', '10.1.0.1'), undefined);
  t.equal(await outcome(dial(client.path, '10.2.0.1', 22), 300), 'no answer');
  t.match(await ask('10.1.0.2', '10.2.0.1'), { verdict: 'drop', rule: /^rule 1 / }, 'the inner address');
  t.match(
    await ask('10.2.0.9', '10.1.0.1'),
    { verdict: 'drop', rule: /^rule 2 / },
    'a client with an inner address',
  );
});

t.test('a blocklist is never listed, and an address that a rule adds counts at once', async (t) => {
  await load(`${input('ip saddr @listed drop; ip saddr @banned drop; tcp dport 9 add @banned { ip saddr }', 'set listed { type ipv4_addr; flags interval; }; set banned { type ipv4_addr; flags dynamic; }')}
    awk 'BEGIN { print "add element inet host listed {"
      for (n = 0; n < 100000; n++) printf "%d.%d.%d.0/25,\\n", 20 + n / 65536, n / 256 % 256, n % 256; print "}" }' | nft -f -`);
  const reads = t.capture(kernel.nft, 'readTable', kernel.nft.readTable);
  t.match(await judge('21.7.7.', 22), { verdict: 'drop', rule: /^rule 2 / });
  t.equal(await judge('10.1.0.', 22), undefined);
  await outcome(dial(client.path, '10.1.0.1', 9));
  t.match(await judge('10.1.0.', 22), { verdict: 'drop', rule: /^rule 3 / });
  t.strictSame(reads.args(), [['inet', 'host', { elements: false }]]);
});
