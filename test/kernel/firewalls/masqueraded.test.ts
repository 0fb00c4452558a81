/** The networks that an entry shows with its own address. test/e2e/routed compares the result with a routed line. */
import t from 'tap';
import { isMasqueraded } from '../../../src/host/firewall/masqueraded.ts';
import { createFirewallReader } from '../../../src/host/firewall/reader.ts';
import { createKernel } from '../../../src/kernel/kernel.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import { makeSpaces } from '../netns.ts';

const chain = (table: string, type: string, rules: string) =>
  `nft 'table inet ${table} { chain c { type ${type}; ${rules}; }; }'`;
const nat = (table: string, rules: string) => chain(table, 'nat hook postrouting priority srcnat', rules);
const forward = (rules: string) => chain('filter', 'filter hook forward priority filter', rules);
const UPLINK = nat('uplink', 'oifname wan0 masquerade');
const DOCKER = `iptables -t nat -A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE; iptables -P FORWARD DROP
  iptables -A FORWARD -i docker0 ! -o docker0 -j ACCEPT`;

const RULES: Record<string, readonly [string, boolean]> = {
  Docker: [DOCKER, true],
  'Docker, and a rule for the uplink': [`${DOCKER}; ${UPLINK}`, true],
  'a rule for the bridge': [nat('own', 'iifname docker0 snat ip to 10.1.0.1'), true],
  'a set of networks': [nat('own', 'ip saddr { 10.88.0.0/16, 172.17.0.0/16 } masquerade'), true],
  'only a rule for the uplink': [UPLINK, false],
  'one host of the network': [nat('own', 'ip saddr 172.17.45.45 masquerade'), false],
  'an exception for a site': [nat('own', 'ip daddr 10.3.0.0/24 return; masquerade'), false],
  'guests who may reach only the uplink': [
    `${nat('own', 'masquerade')}; ${forward('oifname != wan0 drop')}`,
    false,
  ],
  'guests who may not use SSH': [`${nat('own', 'masquerade')}; ${forward('tcp dport 22 drop')}`, false],
};

t.test('only a rule that a routed VPN would meet counts', async (t) => {
  const [host] = await makeSpaces(t, 'host');
  await host.exec('ip', 'link', 'add', 'docker0', 'up', 'type', 'bridge');
  const kernel = createKernel({ netnsPath: host.path });
  await kernel.start();
  t.teardown(() => kernel.stop());
  const judge = createFirewallReader({ elements: false }, { kernel, clock: systemClock });
  const linkIndex = (await kernel.rt.links()).find(({ name }) => name === 'docker0').index;
  for (const [name, [script, expected]] of Object.entries(RULES)) {
    await host.exec('sh', '-ec', `nft flush ruleset; ${script}`);
    const sites = ['10.2.0.0/24', '10.3.0.0/24', 'fd02::/64'];
    t.equal(
      await judge((one) => isMasqueraded(one, { cidr: '172.17.0.0/16', linkIndex }, sites)),
      expected,
      name,
    );
  }
});
