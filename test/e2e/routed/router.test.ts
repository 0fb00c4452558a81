/**
 * A gateway must behave like a router. A seed draws forward rules for three gateways, which a routed VPN and Arctic both get, and each
 * client must see the same in both. Then come more connections than the relays take, and a sweep of absent hosts.
 */
import t, { type Test } from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { read } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { addressIn, gatewayOf, hostIn, hostsOf, networkOf } from './offices.ts';
import { connectOffices, startPrograms } from './router.ts';
import { buildOffices, namespaceOf } from './wiring.ts';

const FAMILIES = [4, 6] as const;
const [OPEN, CLOSED, SIGNED] = [[7000, 7001, 7002], 7003, 179];
const ACTIONS = ['drop', 'reject', 'reject with icmpx admin-prohibited', 'accept'];
/** The relay then has room for about 700 flows, and a hub needs two for a connection. */
const FEW_FILES = ['prlimit', '--nofile=1900', 'setpriv', '--bounding-set=-sys_resource', ...arcticCommand()];
const [PROBES, HELD, BATCH] = [240, 900, 30];
const NO_RATE_LIMITS = ['net.ipv4.icmp_ratemask=0', 'net.ipv6.icmp.ratelimit=0'];

t.setTimeout(0);

function drawScene(seed: number) {
  const random = seededRandom(seed);
  const pick = (list) => list[Math.floor(random.fraction() * list.length)];
  const offices = ['hq', 'paris', 'rome'].map((name, at) => ({
    ...{ name, number: 1 + 2 * at, segments: ['lan', 'vlan'], isBesideRouter: false, hasFirewall: false },
    masqueradesUplink: random.fraction() < 0.75,
  }));
  const hosts = offices.flatMap(hostsOf);
  const network = (side) => {
    const family = pick(FAMILIES);
    return `${family === 4 ? 'ip' : 'ip6'} ${side} ${networkOf(pick(offices), pick(['lan', 'vlan']), family)}`;
  };
  const drawRule = () =>
    [
      pick(['iifname vlan20', 'iifname VPN', 'oifname VPN', 'oifname vlan20', 'iifname VPN oifname VPN']),
      pick(['', '', network('saddr'), network('daddr')]),
      `th dport ${pick([...OPEN.slice(1), CLOSED])}`,
      pick(ACTIONS),
    ].join(' ');
  const flows = Array.from({ length: PROBES }, () => {
    const [from, family] = [pick(hosts), pick(FAMILIES)];
    const to = pick(hosts.filter(({ office }) => office !== from.office));
    return [from.name, pick(['tcp', 'tcp', 'udp']), to.address(family), pick([...OPEN, CLOSED])];
  });
  // Every seed needs a rule that only the destination's gateway applies.
  const atExit = `iifname VPN oifname vlan20 th dport ${OPEN[1]} reject`;
  const rules = offices.map(() => [...Array.from({ length: 4 }, drawRule), atExit]);
  return { company: { offices, families: FAMILIES }, hosts, flows, rules };
}

/** Input admits only the gateway's own servers and the agents. */
const firewall = (rules: readonly string[], vpn: string): string => `table inet router {
  chain input { type filter hook input priority 0; policy drop; iif lo accept; ct state established,related accept;
    iifname wan0 accept; meta l4proto ipv6-icmp accept; fib daddr type local accept; }
  chain forward { type filter hook forward priority 0; policy drop; ct state established,related accept; ct state invalid drop;
    ${rules.join('; ').replaceAll('VPN', `"${vpn}*"`)}; iifname != wan0 accept; }
}`;

async function build(t: Test, { company, hosts }, line: 'routed' | 'none') {
  const lab = await buildOffices(t, company, line);
  const tell = startPrograms(t);
  const pathOf = (name) => namespacePath(namespaceOf(lab, name));
  for (const { name } of company.offices) await lab.exec(name, ['sysctl', '-qw', ...NO_RATE_LIMITS]);
  const addresses = (host) => FAMILIES.map((family) => [pathOf(host.name), host.address(family)]);
  await tell(
    'serve',
    hosts.flatMap(addresses).flatMap((one) => OPEN.map((port) => [...one, port])),
  );
  const begin = (verb) => (flows, seconds) =>
    tell(
      verb,
      flows.map(([name, ...rest]) => [pathOf(name), ...rest]),
      seconds,
    );
  return { lab, tell, pathOf, probe: begin('probe'), hold: begin('hold') };
}

const everyPair = ({ hosts }) =>
  hosts.flatMap((from) =>
    hosts.flatMap((to) =>
      to.office === from.office
        ? []
        : FAMILIES.flatMap((one) =>
            ['tcp', 'udp'].map((kind) => [from.name, kind, to.address(one), OPEN[0]]),
          ),
    ),
  );
const isAddress = (seen: string): boolean => /^[\da-f]+[.:]/.test(seen);
const whenConnected = (scene, { probe }) =>
  eventually(
    'all hosts reach each other',
    async () => (await probe(everyPair(scene), 2)).every(isAddress),
    60_000,
  );

async function addFirewalls({ company, rules }, { lab }, vpn: string): Promise<void> {
  for (const [at, { name }] of company.offices.entries())
    await lab.exec(name, ['nft', firewall(rules[at], vpn)]);
}

async function play(t: Test, seed: number): Promise<void> {
  const scene = drawScene(seed);
  const [hq, paris, rome] = scene.company.offices;
  const [routed, arctic] = [await build(t, scene, 'routed'), await build(t, scene, 'none')];
  const members = await connectOffices(arctic.lab, scene.company, FEW_FILES);
  for (const { identity } of members)
    await callerOf(members[0])('PUT', `/v1/peers/${identity.peer_id}`, { forward_rules: 'skip' });
  await applied(members);
  await Promise.all([routed, arctic].map((one) => whenConnected(scene, one)));
  const { lab, tell, pathOf, probe, hold } = arctic;
  await lab.exec('core', [
    'nft',
    'table inet line { chain c { type filter hook prerouting priority 0; tcp dport 7000-7003 counter; tcp sport 7000-7003 counter; }; }',
  ]);
  const relayed = async ({ name }) =>
    (
      await lab.exec(name, [
        'ss',
        '-Htn',
        'state',
        'established',
        `( sport = ${OPEN[0]} or dport = ${OPEN[0]} )`,
      ])
    ).stdout
      .split('\n')
      .filter(Boolean).length;
  const counted = async () =>
    (await Promise.all(members.map((one) => callerOf(one)('GET', '/metrics'))))
      .flatMap((text) => text.match(/(?<=^arctic_tunnel_tcp_connections_total\S+ )\d+/gm) ?? [])
      .reduce((sum, one) => sum + Number(one), 0);
  const between = (from, to, family) => [from.name, 'tcp', to.address(family), OPEN[0]];
  const [client, server] = [hostIn(paris, 'lan'), hostIn(rome, 'lan')];

  async function overload(mode: string, signedPort: number): Promise<void> {
    const senders = [client, gatewayOf(paris), hostIn(hq, 'vlan')];
    const wrong: string[] = [];
    const before = await counted();
    for (let count = 0; count < HELD; count += BATCH) {
      const [from, family] = [senders[(count / BATCH) % 3], FAMILIES[(count / BATCH) % 2]];
      const seen = await hold(Array(BATCH).fill(between(from, server, family)), 20);
      wrong.push(
        ...seen
          .filter((one) => one !== from.address(family))
          .map((one) => `${from.name} at ${count}: ${one}`),
      );
    }
    t.same([...new Set(wrong)], [], `${mode}: ${HELD} connections open, with their clients' addresses`);
    const accelerated = await relayed(rome);
    t.ok(accelerated > 200 && accelerated < HELD - 100, `${mode}: the relays carry ${accelerated} of them`);
    t.ok((await counted()) - before >= HELD - accelerated, `${mode}: the metric counts the others`);
    t.equal(await tell('echo', 20_000, 60), HELD, `${mode}: each returns its data`);

    for (const family of FAMILIES)
      await tell('sign', pathOf(server.name), server.address(family), signedPort, client.address(family));
    const signed = FAMILIES.map((family) => [client.name, 'signed', server.address(family), signedPort]);
    t.same(await probe(signed, 10), FAMILIES.map(client.address), `${mode}: signed TCP passes the hub`);

    const absent = Array.from({ length: 800 }, (_, at) => [
      ...[client.name, 'tcp'],
      ...[addressIn(rome, 'lan', 4, 20 + (at % 200)), 8000 + at],
    ]);
    const present = hostsOf(hq).map((host) => [client.name, 'tcp', host.address(4), OPEN[0]]);
    const swept = await probe([...absent, ...present], 4);
    t.same(
      swept.slice(0, absent.length).filter((one) => one.startsWith('connected')),
      [],
      `${mode}: a sweep invents no host`,
    );
    t.same(
      swept.slice(absent.length),
      present.map(() => client.address(4)),
      `${mode}: and misses none`,
    );
  }

  await overload('skip', SIGNED);
  const codes = async () => (await read(members[1], '/v1/cluster/status')).conditions.map(({ code }) => code);
  await t.resolves(
    eventually('status says so', async () => (await codes()).includes('connections-not-accelerated'), 30_000),
  );

  for (const { identity } of members)
    await callerOf(members[0])('PUT', `/v1/peers/${identity.peer_id}`, { forward_rules: 'apply' });
  await applied(members);
  await addFirewalls(scene, routed, 'vpn');
  await addFirewalls(scene, arctic, 'arctun');
  await eventually(
    'the relays have room again',
    async () => {
      await hold([between(client, server, 4)], 5);
      const count = await relayed(rome);
      await tell('echo', 1, 5);
      return count > 0;
    },
    30_000,
  );
  // The second round finds known destinations.
  for (const round of ['first', 'second']) {
    let open = scene.flows;
    let differences: string[] = [];
    // A busy machine may lose a probe, so only a timeout is asked again.
    for (let tries = 0; tries < 3 && open.length > 0; tries += 1) {
      const [wanted, seen] = await Promise.all([routed.probe(open, 1.5), probe(open, 1.5)]);
      const differs = open.flatMap((flow, at) =>
        seen[at] === wanted[at] ? [] : [[flow, seen[at], wanted[at]]],
      );
      const isFinal = ([, ...results]) =>
        tries === 2 || !results.includes('timeout') || results[0] !== 'timeout';
      differences = [...differences, ...differs.filter(isFinal).map((one) => one.join(' | '))];
      open = differs.filter((one) => !isFinal(one)).map(([flow]) => flow);
    }
    t.same(differences, [], `the ${round} round agrees with the routed network`, { rules: scene.rules });
  }
  await overload('apply', SIGNED + 1);

  const signed = [[client.name, 'signed', server.address(4), SIGNED]];
  t.same(await hold(signed, 10), [client.address(4)], 'a connection is open in the tunnel');
  await callerOf(members[0])('POST', '/v1/access-rules', { action: 'deny', from: ['all'], to: ['all'] });
  await applied(members);
  const tracked = async () => (await lab.exec(paris.name, ['conntrack', '-L'])).stdout;
  await eventually('conntrack forgets it', async () => !/ESTABLISHED.* dport=179 /.test(await tracked()));
  t.equal(await tell('echo', 1, 1), 0, 'an access rule ends it');
  t.same(await probe(signed, 2), ['EHOSTUNREACH'], 'and refuses the next one');
  t.notMatch(
    (await lab.exec('core', ['nft', 'list table inet line'])).stdout,
    /packets [1-9]/,
    'no packet was readable',
  );
}

for (const seed of seeds('1')) t.test(`seed ${seed}`, { timeout: 550_000 }, (t) => play(t, seed));
