/** Rules that nft and iptables-nft wrote, as the agent and doctor understand them. */
import t from 'tap';
import { createKernel } from '../../src/kernel/kernel.ts';
import { observeClamps } from '../../src/reconcilers/iptun/mss-clamps.ts';
import { survey } from './firewalls/survey.ts';
import { makeSpaces, mayMakeNamespaces } from './netns.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root to make network namespaces');

const [host] = await makeSpaces(t, 'gateway');
await host.exec(
  'sh',
  '-ec',
  'ip link add wan0 up type veth peer name far; ip link set far up; ip address add 10.3.0.7/16 dev wan0; ip route add default dev wan0',
);
await host.exec(
  'sh',
  '-ec',
  'ip link add lan0 up type veth peer name near; ip link set near up; ip address add 10.1.0.1/24 dev lan0',
);
const kernel = createKernel({ netnsPath: host.path });
await kernel.start();
t.teardown(() => kernel.stop());

/** Replaces the ruleset by that of a script, and answers doctor's findings. */
async function load(script: string) {
  await host.exec('sh', '-ec', `nft flush ruleset; ${script}`);
  return survey(kernel, {
    configuration: async () => ({ routes: [{ side: 'entry', source_cidr: null, dest_cidr: '10.3.0.0/16' }] }),
  });
}
const nft = (hook: string, rules: string, below = '') =>
  `nft 'table inet t { chain below { ${below} }; chain top { type filter hook ${hook}; ${rules}; }; }'`;
const forward = (rules: string, below = '') => nft('forward priority 0', rules, below);

t.test('forward rules that a route bypasses', async (t) => {
  for (const [script, expected] of [
    [forward('ct state invalid drop; udp dport 53 drop; ip6 daddr fd00::/8 drop'), []],
    [forward('ip daddr 10.4.0.1 drop; ip daddr 10.3.0.1 drop; ip daddr 10.0.0.0/9 drop'), ['top 2', 'top 3']],
    [forward('oifname wan0 drop; oifname "arctun*" tcp dport { 22, 23 } reject'), ['top 2']],
    [forward('iifname lan0 oifname != wan0 drop'), ['top 1']],
    [forward('policy drop; tcp dport 443 accept'), ['top null']],
    [forward('policy drop; ip daddr 10.0.0.0/8 accept; reject'), []],
    [forward('iifname lan0 jump below; drop', 'ip saddr 10.1.0.9 drop;'), ['below 1', 'top 2']],
    [forward('policy drop; goto below; reject', 'tcp dport 80 accept;'), ['top null']],
    ['iptables-nft -A FORWARD -p tcp -m multiport --dports 22,23 -j REJECT', ['FORWARD 1']],
    ['iptables-nft -A FORWARD -m conntrack --ctstate INVALID -j DROP; ip6tables-nft -P FORWARD DROP', []],
  ] as const) {
    const found = (await load(script)).bypassedRules;
    t.strictSame(found.map(({ chain, position }) => `${chain} ${position}`).sort(), expected, script);
  }
});

t.test('a narrowed route bypasses only the rules for its traffic', async (t) => {
  await load(forward('tcp dport 22 drop; tcp dport 8100 drop; ip daddr 10.3.9.7 drop'));
  for (const [choice, expected] of [
    [{ protocol: 'udp' }, []],
    [{ except_cidrs: ['10.3.9.0/24'] }, [1, 2]],
    [{ ports: '23-8100' }, [2, 3]],
    [{ protocol: 'tcp', ports: '445,8101', except_cidrs: ['10.3.9.6/31'] }, []],
  ] as const) {
    const route = { side: 'entry', source_cidr: null, dest_cidr: '10.3.0.0/16', ...choice } as const;
    const { bypassedRules } = await survey(kernel, { configuration: async () => ({ routes: [route] }) });
    t.strictSame(bypassedRules.map(({ position }) => position).sort(), expected, JSON.stringify(choice));
  }
});

t.test('destination NAT that the dials of an exit miss', async (t) => {
  const nat = (hook: string, rule: string) =>
    `nft 'table ip t { chain ${hook} { type nat hook ${hook} priority -100; ${rule}; }; }'`;
  const mapping = 'ip daddr 10.203.4.0/22 dnat prefix to 10.3.0.0/22';
  const netmap = (chain: string) =>
    `iptables-nft -t nat -A ${chain} -d 10.203.0.0/24 -j NETMAP --to 10.3.0.0/24`;
  const docker = 'fib daddr type local tcp dport 80 dnat to 172.17.0.2';
  for (const [script, expected] of [
    [nat('prerouting', mapping), ['prerouting 1']],
    [nat('prerouting', `iifname wan0 ${mapping}`), ['prerouting 1']],
    [nat('prerouting', 'dnat prefix to ip daddr map { 10.203.0.0/24 : 10.3.0.0/24 }'), ['prerouting 1']],
    [nat('prerouting', `${docker}; ip daddr 10.9.9.9 tcp dport 22 dnat to 10.3.0.2`), ['prerouting 2']],
    [`${nat('prerouting', mapping)}; ${nat('output', docker)}`, ['prerouting 1']],
    [`${nat('prerouting', mapping)}; ${nat('output', mapping)}`, []],
    [nat('prerouting', 'ip daddr 192.0.2.1 dnat to 10.3.0.2; udp dport 53 dnat to 10.3.0.2'), []],
    [nat('prerouting', `iifname wan0 tcp dport 443 dnat to 10.3.0.2; ${docker}`), []],
    [netmap('PREROUTING'), ['PREROUTING 1']],
    [`${netmap('PREROUTING')}; ${netmap('OUTPUT')}`, []],
    ['iptables-nft -t nat -A PREROUTING -d 10.9.9.9 -j DNAT --to 10.3.0.2', ['PREROUTING 1']],
  ] as const) {
    await load(script);
    const { missedTranslations } = await survey(kernel, {
      configuration: async () => ({
        routes: [{ side: 'exit', source_cidr: null, dest_cidr: '10.0.0.0/8', entryAddress: '10.3.0.9' }],
      }),
    });
    t.strictSame(
      missedTranslations.map(({ chain, position }) => `${chain} ${position}`),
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
      (await load(script)).kernel.obstacles.some(({ reversePath }) => reversePath),
      drops,
      script,
    );
});

t.test("the agent's ports that peers cannot reach", async (t) => {
  const input = (rules: string, below = '') => nft('input priority 0', rules, below);
  const data = ['TCP 61000', 'UDP 61000', 'UDP 51840'];
  for (const [script, closed] of [
    [input('policy drop; tcp dport 8080 accept'), data],
    [input('policy drop; th dport 8000-62000 accept'), []],
    [input('policy drop; ip saddr { 10.9.0.0/16, 10.7.0.1 } accept'), []],
    [input('jump below', 'drop;'), ['TCP 8080', ...data]],
    [input('th dport vmap { 8080 : accept, * : drop }'), data],
  ] as const)
    t.strictSame(
      (await load(script)).kernel.closedInputs.flatMap(({ ports }) => ports),
      closed,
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
