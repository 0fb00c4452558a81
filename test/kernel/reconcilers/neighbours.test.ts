/** Hosts on which others route, mark and filter too: what they have set up, before the agent or after it, keeps working with it. */
import t from 'tap';
import { assignNumbers } from '../../../projections/desired/numbers.ts';
import { ARCTIC_PROTOCOL } from '../../../src/kernel/rt/schema.ts';
import { isOwnRule } from '../../../src/reconcilers/ownership.ts';
import { toRouteRequest } from '../../../src/reconcilers/policy-routes.ts';
import { toRuleRequest } from '../../../src/reconcilers/policy-rules.ts';
import { exactly } from '../../patterns.ts';
import { commandOf, obstaclesOf } from '../firewalls/survey.ts';
import { joinByVeth, makeSpaces, mayMakeNamespaces } from '../netns.ts';
import { desiredOf, firewallOf, makeLab, serviceId } from './lab.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

const ROUTES = [{ service: 1, source: null, dest: '172.16.0.0/12' }];

t.test("rules of the host's own, for a VRF or a second uplink, do not come before ours", async (t) => {
  const lab = await makeLab(t);
  const { pass } = firewallOf(lab);
  await lab.startEngine();
  const ip = (...args: string[]): Promise<string> => lab.router.exec('ip', ...args);
  await ip('route', 'add', 'default', 'via', '10.2.0.2', 'table', '100');
  await ip('rule', 'add', 'priority', '1000', 'from', '10.1.0.0/24', 'lookup', '100');
  await pass(desiredOf(ROUTES));
  t.match(await lab.ask(lab.client, '10.1.0.2', '172.16.9.9'), /^service 1/);
  t.match(await lab.ask(lab.router, '10.2.0.1', '172.16.9.9'), /^service 1/);
});

t.test('rules that others add without a priority, as wg-quick does, come behind ours', async (t) => {
  const lab = await makeLab(t);
  const { pass } = firewallOf(lab);
  await lab.startEngine();
  const ip = (...args: string[]): Promise<string> => lab.router.exec('ip', ...args);
  await ip('route', 'add', 'default', 'via', '10.2.0.2', 'table', '51820');
  await pass(desiredOf(ROUTES));
  const before = await ip('rule');
  const theirs = ['not fwmark 51820 lookup 51820', 'lookup main suppress_prefixlength 0'];
  for (const rule of theirs) {
    await ip('rule', 'add', ...rule.split(' '));
    await pass();
    t.strictSame(await pass(), []);
  }
  t.match(await lab.ask(lab.client, '10.1.0.2', '172.16.9.9'), /^service 1/);
  t.match(await lab.ask(lab.router, '10.2.0.1', '172.16.9.9'), /^service 1/);
  t.match(
    await ip('rule'),
    /fwmark 0x41.*\n.*lookup main suppress_prefixlength 0\n.*lookup 51820\n.*lookup main/,
  );
  await ip('rule', 'add', 'priority', '3', 'lookup', 'main', 'suppress_prefixlength', '0');
  await pass();
  t.strictSame(await pass(), [], 'no fight where there is no room before it');
  for (const rule of ['priority 3', ...theirs]) await ip('rule', 'delete', ...rule.split(' '));
  await pass();
  t.equal(await ip('rule'), before);
});

t.test('the rules of an older version are replaced, wherever they stand', async (t) => {
  const lab = await makeLab(t);
  const { pass } = firewallOf(lab);
  await lab.startEngine();
  const ip = (...args: string[]): Promise<string> => lab.router.exec('ip', ...args);
  for (const family of ['-4', '-6'])
    for (const mark of ['0x41000000/0xfff00000', '0x41d00000/0xfff00000'])
      await ip(family, 'rule', 'add', 'pref', '4100', 'fwmark', mark, 'lookup', '4100', 'proto', '200');
  await ip('rule', 'add', 'pref', '4101', 'nop', 'proto', '200');
  await ip('rule', 'add', 'pref', '4100', 'fwmark', '7', 'lookup', '4100');
  await pass(desiredOf(ROUTES));
  t.strictSame(await pass(), []);
  t.match(await lab.ask(lab.client, '10.1.0.2', '172.16.9.9'), /^service 1/);
  const old = (await ip('rule')).split('\n').filter((line) => line.startsWith('410'));
  t.match(old, [/fwmark 0x7/], "another's stays");
  t.notMatch(await ip('-6', 'rule'), /^4100:/m);
});

t.test('a start takes over the rules as an agent of 1.x has left them', async (t) => {
  const lab = await makeLab(t);
  const { pass } = firewallOf(lab);
  await lab.startEngine();
  await pass(desiredOf(ROUTES));
  const shown = async () =>
    (await lab.router.exec('sh', '-c', 'for f in -4 -6; do ip $f -d rule; ip $f route show table 4100; done'))
      .split('\n')
      .filter((line) => /0x41|^local/.test(line));
  const running = await shown();
  t.equal(running.filter((line) => line.includes('proto kernel')).length, 8);
  const { rt } = lab.kernel;
  for (const rule of (await rt.rules()).filter(isOwnRule).map(toRuleRequest)) {
    await rt.addRule({ ...rule, protocol: ARCTIC_PROTOCOL });
    await rt.deleteRule(rule);
  }
  for (const route of await rt.routes({ table: 4100 }))
    await rt.addRoute({ ...toRouteRequest(route, 'local'), protocol: ARCTIC_PROTOCOL });
  t.strictSame(
    await shown(),
    running.map((line) => line.replace('proto kernel', 'proto 200')),
  );
  await pass();
  t.strictSame([await shown(), await pass()], [running, []]);
});

t.test('every service keeps its number beside kubelet and Calico, which act on bits of marks', async (t) => {
  const lab = await makeLab(t);
  const { pass } = firewallOf(lab);
  await lab.startEngine();
  const numbers = [...assignNumbers(Array.from({ length: 24 }, (_, n) => serviceId(n))).values()];
  await pass(
    desiredOf(numbers.map((service, n) => ({ service, source: null, dest: `172.16.${n}.0/24` }) as const)),
  );
  const rules = [
    'INPUT meta mark & 0x8000 == 0x8000 drop',
    'INPUT meta mark & 0x10000 == 0x10000 accept',
    'INPUT meta mark set mark and 0xfff0ffff',
    'INPUT meta mark set mark or 0x30000',
  ];
  await lab.router.exec(
    'nft',
    `add table ip filter; add chain ip filter INPUT { type filter hook input priority 0; }; ${rules
      .map((rule) => `add rule ip filter ${rule}`)
      .join('; ')}`,
  );
  const answers = await Promise.all(numbers.map((_, n) => lab.ask(lab.client, '10.1.0.2', `172.16.${n}.9`)));
  t.strictSame(
    answers,
    numbers.map((service, n) => `service ${service} of 10.1.0.2 to 172.16.${n}.9`),
  );
});

t.test(
  'a script that keeps marks in conntrack, as for several uplinks, takes none of ours away',
  async (t) => {
    const lab = await makeLab(t);
    const { pass } = firewallOf(lab);
    await lab.startEngine();
    const hooks = [
      ['prerouting', 'filter', 'meta mark set ct mark'],
      ['output', 'route', 'meta mark set ct mark'],
      ['postrouting', 'filter', 'ct mark set meta mark'],
    ];
    const commands = hooks.map(
      ([hook, type, rule]) =>
        `add chain ip uplinks ${hook} { type ${type} hook ${hook} priority mangle; }; add rule ip uplinks ${hook} ${rule}`,
    );
    const script = `add table ip uplinks; ${commands.join('; ')}`;
    const asked = async (when: string): Promise<void> => {
      t.match(await lab.ask(lab.client, '10.1.0.2', '172.16.9.9'), /^service 1/, when);
      t.match(await lab.ask(lab.router, '10.2.0.1', '172.16.9.9'), /^service 1/, `${when}, own connections`);
    };
    await lab.router.exec('nft', script);
    await pass(desiredOf(ROUTES));
    await asked('that ran before the agent');
    await lab.router.exec('nft', `delete table ip uplinks; ${script}`);
    await asked('that ran after it');
  },
);

t.test('servers of this host answer clients whose packets others mark to lead them elsewhere', async (t) => {
  const lab = await makeLab(t);
  const { reconciler, pass } = firewallOf(lab);
  const { kernel, router, client } = lab;
  await lab.startEngine();
  await lab.serve(router, 'the router');
  await router.exec('ip', 'route', 'add', 'default', 'via', '10.2.0.2', 'table', '100');
  await router.exec('ip', 'rule', 'add', 'priority', '500', 'fwmark', '1', 'lookup', '100');
  await router.exec(
    'nft',
    `add table ip vpn; add chain ip vpn pre { type filter hook prerouting priority mangle; }
     add rule ip vpn pre iifname lan0 meta mark set 1`,
  );
  const ask = (): Promise<string> => lab.ask(client, '10.1.0.2', '10.1.0.1');
  t.equal(await ask(), 'the router');
  await pass(desiredOf(ROUTES));
  t.strictSame(await pass(), []);
  t.equal(await ask(), 'the router');
  t.match(await lab.ask(client, '10.1.0.2', '172.16.9.9'), /^service 1/);
  await reconciler.cleanup('shutdown');
  t.equal(await kernel.sysctl.read('net.ipv4.tcp_fwmark_accept'), '0', 'also when the agent is gone');
  t.equal(await ask(), 'the router');
});

t.test('containers on a bridge are captured where bridged packets pass the firewall', async (t) => {
  const lab = await makeLab(t);
  const { pass } = firewallOf(lab);
  const { router, kernel } = lab;
  await router.exec('modprobe', 'br_netfilter').catch(() => undefined);
  if ((await kernel.sysctl.read('net.bridge.bridge-nf-call-iptables')) === undefined) {
    t.comment('this kernel has no br_netfilter, so that bridged packets never pass the firewall');
    return;
  }
  const [one, two] = await makeSpaces(t, 'one', 'two');
  await lab.startEngine();
  const desired = desiredOf([
    { service: 1, source: '10.18.0.0/16', dest: null },
    { service: 1, source: 'fd18::/64', dest: null },
  ]);
  await pass(desired);
  t.notMatch(await router.exec('nft', 'list', 'table', 'inet', 'arctic'), /out_of_bridge/, 'no bridge yet');

  const ip = (...args: string[]): Promise<string> => router.exec('ip', ...args);
  await ip('link', 'add', 'br0', 'type', 'bridge');
  await router.exec('sh', '-c', 'echo 0 > /proc/sys/net/ipv6/conf/br0/accept_dad');
  await ip('address', 'add', '10.18.0.1/16', 'dev', 'br0');
  await ip('address', 'add', 'fd18::1/64', 'dev', 'br0');
  await ip('link', 'set', 'br0', 'up');
  for (const [n, container] of [one, two].entries()) {
    await joinByVeth(
      { netns: container, name: 'eth0', addresses: [`10.18.0.${n + 2}/16`, `fd18::${n + 2}/64`] },
      { netns: router, name: `port${n}`, addresses: [] },
    );
    await ip('link', 'set', `port${n}`, 'master', 'br0');
    await container.exec('ip', 'route', 'add', 'default', 'via', '10.18.0.1');
    await container.exec('ip', '-6', 'route', 'add', 'default', 'via', 'fd18::1');
  }
  await lab.serve(two, 'the neighbour');
  for (const filtered of ['1', '0', '1']) {
    await kernel.sysctl.write('net.bridge.bridge-nf-call-iptables', filtered);
    await kernel.sysctl.write('net.bridge.bridge-nf-call-ip6tables', filtered);
    await pass();
    t.strictSame(await pass(), []);
    t.match(await lab.ask(one, '10.18.0.2', '172.16.9.9'), /^service 1/, `IPv4, ${filtered}`);
    t.match(await lab.ask(one, 'fd18::2', 'fd77::9'), /^service 1/, `IPv6, ${filtered}`);
    t.equal(await lab.ask(one, '10.18.0.2', '10.18.0.3'), 'the neighbour', 'what stays in the bridge does');
    const rules = await router.exec('nft', 'list', 'table', 'inet', 'arctic');
    t.equal(/out_of_bridge/.test(rules), filtered === '1', 'a hook only where it is needed');
  }
});

const VALID_MARK = 'net.ipv4.conf.all.src_valid_mark';

t.test('sources are checked with the mark, as wg-quick has it and firewalld does', async (t) => {
  const lab = await makeLab(t);
  const { pass } = firewallOf(lab);
  const { kernel, router } = lab;
  await lab.startEngine();
  await kernel.sysctl.write('net.ipv4.conf.all.rp_filter', '1');
  await kernel.sysctl.write(VALID_MARK, '1');
  await router.exec(
    'nft',
    `add table inet firewalld; add chain inet firewalld pre { type filter hook prerouting priority mangle + 10; }
     add rule inet firewalld pre fib saddr . mark . iif oif missing drop`,
  );
  // Clients that only a table of the host's own knows the way back to.
  await router.exec('ip', 'route', 'del', '192.168.0.0/16');
  await router.exec('ip', 'route', 'add', '192.168.0.0/16', 'via', '10.1.0.2', 'table', '100');
  await router.exec('ip', 'rule', 'add', 'priority', '1000', 'lookup', '100');
  await pass(desiredOf([...ROUTES, { service: 2, source: null, dest: 'fd77::/16' }]));
  t.strictSame(await pass(), []);
  for (const source of ['10.1.0.2', '192.168.3.4'])
    t.match(await lab.ask(lab.client, source, '172.16.9.9'), /^service 1/, source);
  t.match(await lab.ask(lab.client, 'fd55::3', 'fd77::9'), /^service 2/);
  t.match(await lab.ask(router, '10.2.0.1', '172.16.9.9'), /^service 1/, 'own connections');
  t.match(await lab.ask(router, 'fd02::1', 'fd77::9'), /^service 2/);
  t.equal(await kernel.sysctl.read(VALID_MARK), '1', 'and it stays so');
});

t.test('a parameter that an older version changed is given back', async (t) => {
  const lab = await makeLab(t);
  const { pass, memory } = firewallOf(lab);
  memory.set(`sysctl.before.${VALID_MARK}`, '1');
  t.ok((await pass(desiredOf(ROUTES))).includes(`sysctl ${VALID_MARK}`));
  t.equal(await lab.kernel.sysctl.read(VALID_MARK), '1');
  await lab.kernel.sysctl.write(VALID_MARK, '0');
  t.strictSame(await pass(), [], 'once');
});

t.test('what the host itself sends elsewhere, as Kubernetes has it, is left to it', async (t) => {
  const lab = await makeLab(t);
  const { pass } = firewallOf(lab);
  const { client, router, server } = lab;
  await lab.startEngine();
  // As kube-proxy does: a mark for what has to be masqueraded, or the server would not find the way back.
  await server.exec('ip', 'route', 'del', 'default');
  await server.exec('ip', '-6', 'route', 'del', 'default');
  await router.exec(
    'nft',
    `add table inet kube; add chain inet kube post { type nat hook postrouting priority srcnat; }
     add rule inet kube post meta mark and 0x4000 == 0x4000 masquerade
     ${['prerouting', 'output']
       .map(
         (hook) => `add chain inet kube ${hook} { type nat hook ${hook} priority -100; }
           add rule inet kube ${hook} ip daddr 172.16.0.10 meta mark set meta mark or 0x4000 dnat ip to 10.2.0.2
           add rule inet kube ${hook} ip6 daddr fd77::10 meta mark set meta mark or 0x4000 dnat ip6 to fd02::2`,
       )
       .join('\n')}`,
  );
  const routes = [...ROUTES, { service: 2, source: null, dest: 'fd77::/16' }];
  for (const refused of [[], [1, 2]]) {
    await pass(desiredOf(routes, {}, refused));
    for (const [from, ipv4, ipv6] of [
      [client, '10.1.0.2', 'fd01::2'],
      [router, '10.2.0.1', 'fd02::1'],
    ] as const) {
      t.equal(await lab.ask(from, ipv4, '172.16.0.10'), 'direct');
      t.equal(await lab.ask(from, ipv6, 'fd77::10'), 'direct');
      t.match(await lab.ask(from, ipv4, '172.16.0.11'), /^service 1/, 'and the rest of the route is not');
    }
  }
});

t.test("what the host's own firewall refuses is found, and the rule that is named lets it in", async (t) => {
  const lab = await makeLab(t);
  const { pass } = firewallOf(lab);
  const { router, kernel } = lab;
  const nft = (script: string): Promise<string> => router.exec('nft', script);
  await lab.startEngine();
  await pass(desiredOf(ROUTES));
  const ask = (): Promise<string> => lab.ask(lab.client, '10.1.0.2', '172.16.9.9');
  const found = () => obstaclesOf(kernel);
  // With a policy, as ufw, and with a last rule, as firewalld.
  for (const [policy, last] of [
    ['drop', ''],
    ['accept', 'add rule inet filter input counter reject; add rule inet filter forward reject'],
  ]) {
    await nft(`add table inet filter
      add chain inet filter input { type filter hook input priority 0; policy ${policy}; }
      add chain inet filter forward { type filter hook forward priority 0; policy ${policy}; }
      add rule inet filter input ct state established,related accept
      add rule inet filter input iifname lo accept
      add rule inet filter input tcp dport { 22, 61000 } accept
      add rule inet filter input limit rate 3/minute log
      ${last}`);
    const [forward, input, ...more] = await found();
    t.match(
      [input?.refuses, forward?.refuses, more],
      ['captured connections', 'traffic of tunnels', exactly([])],
    );
    t.not(await ask(), 'service 1 of 10.1.0.2 to 172.16.9.9');
    for (const one of [input, forward]) await router.exec('sh', '-c', commandOf(one));
    t.match(await ask(), /^service 1/, 'with the rule');
    t.strictSame(await found(), []);
    await nft('delete table inet filter');
  }
});

t.test(
  "a SYN that a gateway masqueraded in vain leaves no trace on the port's next connection",
  async (t) => {
    const lab = await makeLab(t);
    const { pass, reconciler } = firewallOf(lab);
    await lab.startEngine();
    const hook = (type: string, rule: string) =>
      `table ip host { chain host { type ${type} priority 100; ${rule}; }; }`;
    await lab.router.exec('nft', hook('nat hook postrouting', 'oifname wan0 masquerade'));
    await lab.server.exec('nft', hook('filter hook input', 'ip protocol tcp drop'));
    const ask = () => lab.ask(lab.client, '10.1.0.2', '172.16.9.9', { sourcePort: 40_000 });
    t.equal(await ask(), 'ETIMEDOUT');
    await pass(desiredOf(ROUTES));
    t.match(await ask(), /^service 1 of 10\.1\.0\.2 /);
    await reconciler.cleanup('all');
  },
);
