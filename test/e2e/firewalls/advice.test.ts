/** Strict firewalls on both hosts: doctor's commands let the service work, and open no port of either host. */

import t from 'tap';
import { commandOf } from '../../kernel/firewalls/survey.ts';
import { findingsOf } from '../scenes/answers.ts';
import { createCluster } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { siteOf } from '../scenes/routed-site.ts';
import { serve } from '../scenes/watched-line.ts';

// Only prerouting closes UDP 7000, and only the forward chain closes the published address 10.91.3.9.
const NFT = `nft 'table ip host {
  chain pre { type filter hook prerouting priority raw; fib saddr . iif oif missing drop; ip daddr { 10.91.1.1, 10.91.3.1 } udp dport 7000 drop; }
  chain publish { type nat hook prerouting priority dstnat; ip daddr 10.91.3.9 fib daddr type local dnat to 10.91.3.2; }
  chain in { type filter hook input priority 0; iif lo accept; ct state established accept; tcp dport { 8080, 61000 } accept; ip protocol tcp drop; }
  chain on { type filter hook forward priority 0; policy drop; }; }'`;
const LEGACY = [
  '-t raw -A PREROUTING -m rpfilter --invert -j DROP',
  '-t raw -A PREROUTING -d 10.91.1.1,10.91.3.1 -p udp --dport 7000 -j DROP',
  '-t nat -A PREROUTING -d 10.91.3.9 -m addrtype --dst-type LOCAL -j DNAT --to 10.91.3.2',
  '-A INPUT ! -i lo -p tcp --syn -m multiport ! --dports 8080,61000 -j DROP',
  '-P FORWARD DROP',
]
  .map((rule) => `iptables-legacy -w ${rule}`)
  .join('\n');

const UNDO = `nft delete table ip host || true
  for table in raw nat filter; do iptables-legacy -w -t $table -F; done; iptables-legacy -w -P FORWARD ACCEPT`;

const cluster = await createCluster({ forwardRules: 'skip' });
const { lab, member } = cluster;
t.teardown(() => lab.destroy());
const { sh, route } = siteOf(lab, member(0), member(1));
const { ask, gives } = await serve(lab);
await sh('exit', 'ip address add 10.91.3.9/24 dev lan0');
// A UDP server answers from the address that the route to its client names.
await sh('exit', 'ip route change 10.91.1.0/24 via 10.91.2.1 src 10.91.3.1');
await route(['10.91.3.0/24']);
for (const host of ['entry', 'exit']) await serve(lab, host);

for (const [name, scripts] of [
  ['nft on the entry', [NFT, LEGACY]],
  ['iptables on the entry', [LEGACY, NFT]],
] as const)
  t.test(name, { timeout: 240_000 }, async (t) => {
    t.teardown(() => Promise.all(['entry', 'exit'].map((host) => sh(host, UNDO))));
    for (const address of ['10.91.1.1', '10.91.3.1']) await gives('10.91.1.2', 'udp', address);
    for (const [index, host] of ['entry', 'exit'].entries()) {
      const obstacles = () => findingsOf(operator(cluster, index), 'host-firewall-obstructs');
      await sh(host, scripts[index] ?? '');
      const commands = (await obstacles()).map(commandOf).join('\n');
      await sh(host, commands);
      t.strictSame(await obstacles(), [], commands);
    }
    for (const protocol of ['tcp', 'udp'] as const) {
      for (const from of ['client', 'entry']) await gives('10.91.3.1', protocol, '10.91.3.2', from);
      await Promise.all(
        ['10.91.1.1', '10.91.3.1', '10.91.3.9'].map(async (address) =>
          t.match(
            await ask(protocol, address),
            /^(EHOSTUNREACH|timeout)$/,
            `${protocol} to ${address} stays closed`,
          ),
        ),
      );
    }
  });
