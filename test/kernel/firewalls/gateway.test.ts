/** What doctor and setup conclude from the forward and input rules of a site's gateway. */
import t from 'tap';
import { undoOf } from '../../../cli/setup/firewall-undo.ts';
import type { Configuration } from '../../../src/host/firewall/survey.ts';
import { createKernel } from '../../../src/kernel/kernel.ts';
import { makeSpaces } from '../netns.ts';
import { commandOf, survey } from './survey.ts';

const [host] = await makeSpaces(t, 'gateway');
const sh = (script: string) => host.exec('sh', '-ec', script);
for (const [name, address] of [
  ['wan0', '192.168.8.2/24'],
  ['lan0', '10.1.0.1/24'],
  ['guest0', '10.1.9.1/24'],
])
  await sh(`ip link add ${name} up type veth peer name ${name}p; ip link set ${name}p up
    ip address add ${address} dev ${name}`);
await sh('ip route add default via 192.168.8.1');
const kernel = createKernel({ netnsPath: host.path });
await kernel.start();
t.teardown(() => kernel.stop());

const SITE = ['10.1.0.0/24', '10.1.9.0/24'];
const routesTo = (side: 'entry' | 'exit', networks: readonly string[]) =>
  networks.map((dest_cidr) => ({ side, source_cidr: null, dest_cidr }));
const look = (more: Partial<Configuration> = {}, chosenLans?: readonly string[]) =>
  survey(kernel, {
    chosenLans,
    configuration: async () => ({
      appliesForwardRules: true,
      siteNetworks: SITE,
      routes: [...routesTo('entry', ['10.2.0.0/24']), ...routesTo('exit', SITE)],
      ...more,
    }),
  });
const ESTABLISHED = 'ct state established,related accept';
const load = (hook: string, rules: string) =>
  sh(`nft flush ruleset; nft 'table inet t { chain c { type filter hook ${hook} priority 0; ${rules}; }; }'`);

t.test('a rule for guests is skipped with skip, and no fault with apply', async (t) => {
  await load('forward', `${ESTABLISHED}; iifname guest0 oifname != wan0 drop; tcp dport 23 drop`);
  const skipping = await look({ appliesForwardRules: false });
  t.match(
    skipping.bypassedRules.find(({ position }) => position === 2),
    {
      ways: ['TCP from guest0 to other sites'],
    },
  );
  t.match(skipping.bypassedRules.find(({ position }) => position === 3)?.ways, [
    'some TCP from lan0 to other sites',
    'some TCP from other sites to lan0',
  ]);
  t.strictSame(skipping.kernel.obstacles, []);
  const { bypassedRules, kernel: found } = await look();
  t.strictSame([bypassedRules, found.obstacles], [[], []]);
});

t.test('obstacles, and whether they stop every client', async (t) => {
  const closed = `policy drop; ${ESTABLISHED}`;
  const [tunnels, captured] = ['traffic of tunnels', 'captured connections'];
  const both = ['outward', 'inward'];
  for (const [hook, rules, applies, refuses, stops] of [
    ['forward', closed, true, [tunnels], both],
    ['forward', closed, false, [tunnels], []],
    ['forward', `${closed}; tcp dport 80 accept`, true, [tunnels], []],
    ['forward', `${closed}; iifname lan0 accept`, true, [tunnels], ['inward']],
    ['forward', `${closed}; iifname lan0 oifname "arctun*" tcp dport 443 accept`, true, [], []],
    ['forward', 'ip daddr 10.2.0.0/24 drop', true, [], []],
    ['forward', 'iifname "arctun*" drop; oifname "arctun*" drop', true, [tunnels], both],
    ['input', `${closed}; iif lo accept`, true, [], []],
    ['input', `${closed}; iif lo accept`, false, [captured], ['outward']],
    ['input', closed, true, [captured], ['outward']],
  ] as const) {
    await load(hook, rules);
    const { kernel: found, closed: directions } = await look({ appliesForwardRules: applies });
    t.strictSame(
      [found.obstacles.map((one) => one.refuses), directions],
      [refuses, stops],
      `${hook}: ${rules}, ${applies ? 'apply' : 'skip'}`,
    );
  }
});

t.test('a hub without a LAN needs the way between the tunnels', async (t) => {
  await load('forward', `policy drop; ${ESTABLISHED}`);
  const hub = { siteNetworks: [], routes: [] };
  const { kernel: found, closed } = await look(hub);
  t.strictSame(closed, ['transit']);
  t.notMatch(commandOf(found.obstacles[0]), /wan0|lan0/);
  await sh(commandOf(found.obstacles[0]));
  t.strictSame((await look(hub)).kernel.obstacles, []);
});

t.test('the remedy opens neither the uplink nor a LAN that is kept from another', async (t) => {
  const opened = async (chosen?: readonly string[], more?: Partial<Configuration>) => [
    ...new Set(commandOf((await look(more, chosen)).kernel.obstacles[0]).match(/\w+0\b(?=")|LAN/g)),
  ];
  await load('forward', `policy drop; ${ESTABLISHED}; oifname wan0 accept`);
  t.strictSame([await opened(), (await look()).undecidedLans], [['LAN'], ['lan0', 'guest0']]);
  t.strictSame(await opened(['lan0']), ['lan0']);
  const unrouted = ['10.1.0.0/24', '10.7.0.0/24'];
  const routes = [...routesTo('entry', ['10.2.0.0/24']), ...routesTo('exit', unrouted)];
  t.strictSame(await opened(undefined, { siteNetworks: unrouted, routes }), ['lan0']);
  await sh('nft add rule inet t c iifname lan0 oifname guest0 accept');
  t.strictSame(await opened(), ['lan0']);
  await sh(commandOf((await look()).kernel.obstacles[0]));
  t.strictSame((await look()).kernel.obstacles, []);
});

t.test('a LAN of the site without rules is named, and its remedy opens it', async (t) => {
  await load('forward', `policy drop; ${ESTABLISHED}`);
  t.strictSame((await look()).closedLans, [], 'an obstacle already says that all are closed');
  await load('forward', `policy drop; ${ESTABLISHED}; iifname lan0 oifname "arctun*" tcp dport 443 accept`);
  const { closedLans } = await look();
  t.match(closedLans, { length: 1, 0: { device: 'guest0', networks: ['10.1.9.0/24'] } });
  await sh(commandOf(closedLans[0]));
  t.strictSame((await look()).closedLans, []);
});

t.test("Docker's remedy uses DOCKER-USER, unless that would override a rule in FORWARD", async (t) => {
  await sh(`nft flush ruleset; iptables -N DOCKER-USER; iptables -A DOCKER-USER -j RETURN
    iptables -A FORWARD -j DOCKER-USER; iptables -A FORWARD -i lan0 -o guest0 -j ACCEPT; iptables -P FORWARD DROP`);
  const [found] = (await look()).kernel.obstacles;
  t.equal(found?.program, 'Docker');
  const command = commandOf(found).replaceAll('/etc/docker', `${t.testdir()}/missing`);
  await sh(command);
  const rules = await sh('iptables -S');
  await sh(command);
  t.equal(await sh('iptables -S'), rules, 'a restart of Docker adds no rule');
  t.strictSame((await look()).kernel.obstacles, []);
  await sh(`set +e; ${undoOf(command).join('; ')}`);
  t.notMatch(await sh('iptables -S'), 'arctun', 'uninstalling removes the rules');
  await sh('iptables -F DOCKER-USER; iptables -A FORWARD -p tcp --dport 22 -j DROP');
  t.match(commandOf((await look()).kernel.obstacles[0]), '-A FORWARD -i lan0');
});

t.test('a flowtable is named', async (t) => {
  const loaded =
    await sh(`nft flush ruleset; nft 'table inet t { flowtable fast { hook ingress priority 0; devices = { lan0 }; }
    chain c { type filter hook forward priority 0; counter; meta l4proto udp flow add @fast; }; }'`).catch(
      String,
    );
  if (loaded) return t.comment(`this kernel has no flowtables: ${loaded}`);
  t.match((await look()).offloadingRules, [{ rule: 'rule 2 of the chain c in table inet t' }]);
});
