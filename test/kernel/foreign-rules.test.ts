/** Rules that nft and iptables-nft wrote, as the agent and doctor understand them. */
import t from 'tap';
import { obstacles } from '../../src/host/foreign-firewalls.ts';
import { bypassedRules } from '../../src/host/forward-rules.ts';
import { createKernel } from '../../src/kernel/kernel.ts';
import { listForeignTables } from '../../src/kernel/nft/foreign.ts';
import { observeClamps } from '../../src/reconcilers/iptun/mss-clamps.ts';
import { makeSpaces, mayMakeNamespaces } from './netns.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root to make network namespaces');

const [host] = await makeSpaces(t, 'gateway');
const kernel = createKernel({ netnsPath: host.path });
await kernel.start();
t.teardown(() => kernel.stop());

/** Replaces the ruleset by that of a script, and answers its tables. */
async function load(script: string) {
  await host.exec('sh', '-ec', `nft flush ruleset; ${script}`);
  const names = await listForeignTables(kernel.nft);
  const read = await Promise.all(names.map(({ family, name }) => kernel.nft.readTable(family, name)));
  return read.flatMap(({ table }) => table ?? []);
}
const nft = (hook: string, rules: string, below = '') =>
  `nft 'table inet t { chain below { ${below} }; chain top { type filter hook ${hook}; ${rules}; }; }'`;
const forward = (rules: string, below = '') => nft('forward priority 0', rules, below);

t.test('forward rules that a route bypasses', async (t) => {
  const route = { source_cidr: null, dest_cidr: '10.3.0.0/16', departure: { index: 7, name: 'wan0' } };
  for (const [script, expected] of [
    [forward('ct state invalid drop; udp dport 53 drop; ip6 daddr fd00::/8 drop'), []],
    [forward('ip daddr 10.4.0.1 drop; ip daddr 10.3.0.1 drop; ip daddr 10.0.0.0/9 drop'), ['top 2', 'top 3']],
    [forward('oifname docker0 drop; oifname wan0 tcp dport { 22, 23 } reject'), ['top 2']],
    [forward('policy drop; tcp dport 443 accept'), ['top null']],
    [forward('policy drop; ip daddr 10.0.0.0/8 accept; reject'), []],
    [forward('iifname lan0 jump below; drop', 'ip saddr 10.1.0.9 drop;'), ['below 1', 'top 2']],
    [forward('policy drop; goto below; reject', 'tcp dport 80 accept;'), ['top null']],
    ['iptables-nft -A FORWARD -p tcp -m multiport --dports 22,23 -j REJECT', ['FORWARD 1']],
    ['iptables-nft -A FORWARD -m conntrack --ctstate INVALID -j DROP; ip6tables-nft -P FORWARD DROP', []],
  ] as const) {
    const found = bypassedRules(await load(script), [route]);
    t.strictSame(
      found.map(({ chain, position }) => `${chain} ${position}`),
      expected,
      script,
    );
  }
});

t.test('reverse path checks that drop tunnel traffic', async (t) => {
  const strict = 'fib saddr . iif oif missing drop';
  for (const [script, drops] of [
    [nft('prerouting priority raw', strict), true],
    [nft('prerouting priority 0', 'jump below', `${strict};`), true],
    [nft('prerouting priority raw', 'fib saddr . mark . iif oif missing drop'), true],
    [nft('prerouting priority 10', 'fib saddr . mark . iif oif missing drop'), false],
    [nft('prerouting priority raw', 'fib saddr oif missing drop'), false],
    [nft('prerouting priority raw', `iifname wan0 ${strict}`), false],
    [nft('prerouting priority raw', `iifname "arctun*" accept; ${strict}`), false],
    ['iptables-nft -t raw -A PREROUTING -m rpfilter --invert -j DROP', true],
    ['iptables-nft -t raw -A PREROUTING -m rpfilter --loose --invert -j DROP', false],
  ] as const)
    t.equal(
      obstacles(await load(script)).some(({ reversePath }) => reversePath),
      drops,
      script,
    );
});

t.test('MSS clamps', async (t) => {
  const set = 'tcp flags syn tcp option maxseg size set';
  const target = '-t mangle -A FORWARD -p tcp --syn -j TCPMSS';
  let observed: Awaited<ReturnType<typeof observeClamps>>;
  for (const [script, expected] of [
    [forward(`${set} 1400; jump below`, `${set} 1300;`), { ipv4: 1300, ipv6: 1300 }],
    [forward(`${set} rt mtu; ${set} 88; tcp option maxseg size 600 drop`), {}],
    [`iptables-nft ${target} --set-mss 1360; ip6tables-nft ${target} --clamp-mss-to-pmtu`, { ipv4: 1360 }],
  ] as const) {
    await load(script);
    observed = await observeClamps(kernel.nft, observed);
    t.strictSame(observed?.clamps, expected, script);
  }
});
