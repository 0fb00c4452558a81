/**
 * A seed draws offices and access rules. The clients and servers of all hosts must see what the model of rules.ts says, and running
 * flows must end with their access. With ARCTIC_LONG, rules expire, two branches get a link, and the hub moves. In the last round one
 * branch runs an agent that enforces nothing.
 */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { type Company, drawCompany, hostIn, hostsOf, networksOf } from '../routed/offices.ts';
import { buildOffices, namespaceOf } from '../routed/wiring.ts';
import { read } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { bootstrap, callerOf, createIssuer, eventually, joinThrough } from '../scenes/cluster.ts';
import { drawRules, GROUP, PORTS, passes, ruleText, tillsOf, within } from './rules.ts';

const HERE = import.meta.dirname;
const IGNORES_RULES = [
  process.execPath,
  `--import=${import.meta.resolve('tsx')}`,
  `--import=${join(HERE, 'ignore-rules.mjs')}`,
  join(HERE, '../../../cli/main.ts'),
];
/** Linux sends one client only a few errors a second. */
const NO_RATE_LIMITS = ['net.ipv4.icmp_ratemask=0', 'net.ipv6.icmp.ratelimit=0'];
const DENY_ALL = { action: 'deny', from: ['all'], to: ['all'] };
const [PROBES, STREAMS] = [300, 40];
const PROTOCOLS = ['tcp', 'udp', 'icmp'];
const LIFETIME_MS = 20_000;

t.setTimeout(0);

function companyOf(seed: number): Company {
  const drawn = drawCompany(seed);
  const offices = drawn.offices.map((one) => ({
    ...one,
    segments: one.segments.filter((it) => it !== 'containers'),
  }));
  return { ...drawn, offices };
}

async function connectSites(lab, company: Company) {
  const issuer = createIssuer(`${lab.directory}/issuer`);
  const members = await Promise.all(
    company.offices.map(async ({ name }) => {
      issuer.trustOn(`${lab.host(name).directory}/config`);
      await lab.exec(name, ['sysctl', '-qw', ...NO_RATE_LIMITS]);
      return bootstrap(await lab.startAgent(name), issuer.issue(), name);
    }),
  );
  const call = async (method, path, body?) =>
    JSON.parse((await callerOf(members[0])(method, path, body)) || 'null');
  for (const branch of members.slice(1)) await joinThrough(branch, members[0]);
  await applied(members);
  for (const [at, office] of company.offices.entries()) {
    const site = {
      name: office.name,
      networks: networksOf(office, company.families),
      groups: tillsOf(office, company.families).map((cidr) => `${GROUP}=${cidr}`),
    };
    await call('POST', '/v1/sites', { ...site, gateway_ids: [members[at].identity.peer_id] });
  }
  await call('POST', '/v1/sites/connect');
  await applied(members);
  return { members, call };
}

function startTraffic(t: Test) {
  const child = spawn('python3', ['-S', join(HERE, 'traffic.py')], { stdio: ['pipe', 'pipe', 'inherit'] });
  t.teardown(() => child.kill());
  const answers = createInterface(child.stdout)[Symbol.asyncIterator]();
  return async (...command) => {
    child.stdin.write(`${JSON.stringify(command)}\n`);
    return JSON.parse((await answers.next()).value);
  };
}

async function play(t: Test, seed: number): Promise<void> {
  const [company, random] = [companyOf(seed), seededRandom(seed)];
  const { offices, families } = company;
  const lab = await buildOffices(t, company, 'none');
  const { members, call } = await connectSites(lab, company);
  const tell = startTraffic(t);
  const pathOf = ({ name }) => namespacePath(namespaceOf(lab, name));
  const hosts = offices.flatMap(hostsOf);
  const targets = [
    ...hosts,
    ...offices.flatMap((one) => (one.segments.includes('alias') ? hostIn(one, 'alias') : [])),
  ];
  await tell(
    'serve',
    hosts.flatMap((host) =>
      families.flatMap((one) => PORTS.map((port) => [pathOf(host), host.address(one), port])),
    ),
  );

  const pick = (list) => list[Math.floor(random.fraction() * list.length)];
  function drawFlow(protocols = PROTOCOLS, servers = targets) {
    const [from, family, protocol, port] = [hosts, families, protocols, PORTS].map(pick);
    const to = pick(servers.filter(({ office }) => office !== from.office));
    const destination = to.address(family);
    const behindNat = to.segment === 'alias' ? hostIn(to.office, 'lan').address(family) : destination;
    const name = `${protocol} from ${from.name} to ${destination} port ${port}`;
    return { name, from, source: from.address(family), destination, behindNat, protocol, port };
  }
  const wordsOf = (flows) => flows.map((one) => [pathOf(one.from), one.protocol, one.destination, one.port]);

  let [rules, thief] = [[], undefined];
  const leavesItsSite = (flow) => passes(company, rules, flow);
  const isAllowed = (flow) =>
    leavesItsSite(flow) && passes(company, rules, { ...flow, destination: flow.behindNat });
  /** A busy machine may lose a probe, so the silent ones are repeated. No repetition excuses a packet that has arrived. */
  async function probe(when: string, flows): Promise<void> {
    // The hub or the destination drops a datagram, and only its own gateway would have sent an error. So it is behind NAT.
    const expected = (flow) =>
      isAllowed(flow)
        ? 'passed'
        : leavesItsSite(flow) || (flow.from.office === thief && flow.protocol !== 'tcp')
          ? 'silent'
          : 'refused';
    const wrong = new Map();
    for (let [open, round] = [flows, 0]; open.length > 0 && round < 10; round += 1) {
      const seen = await tell('probe', wordsOf(open));
      for (const [at, flow] of open.entries())
        if (seen[at] === expected(flow)) wrong.delete(flow);
        else wrong.set(flow, `${flow.name}: ${seen[at]}, expected ${expected(flow)}`);
      open = open.filter(
        (flow, at) =>
          wrong.has(flow) && seen[at] === (isAllowed(flow) ? seen[at] : 'silent') && seen[at] !== 'refused',
      );
    }
    t.same(
      [...wrong.values()],
      [],
      `${when}: ${flows.filter(isAllowed).length} of ${flows.length} probes pass`,
      { rules: rules.map(ruleText) },
    );
  }

  async function add(drawn) {
    const next = [];
    for (const rule of drawn) {
      const { agent, token } = members[0];
      const { status, text } = await agent.request('POST', '/v1/access-rules', { token, body: rule });
      // It may be a duplicate, change nothing, or have no family in common.
      if (status === 201) next.push({ ...rule, key: JSON.parse(text).key });
    }
    return next;
  }

  async function replaceRules(): Promise<void> {
    // In this order, no flow that both sets allow is denied meanwhile.
    const next = await add(drawRules(company, random));
    for (const { key } of rules.toReversed()) await call('DELETE', `/v1/access-rules/${key}`);
    rules = next;
    await applied(members);
  }

  async function round(when: string, change = replaceRules): Promise<void> {
    const streams = Array.from({ length: 4 * STREAMS }, () => drawFlow(['tcp', 'udp']))
      .filter(isAllowed)
      .slice(0, STREAMS);
    await tell('stream', wordsOf(streams));
    const hear = async () => {
      await tell('heard');
      await sleep(700);
      return tell('heard');
    };
    await eventually('all streams run', async () => (await hear()).every((ends) => ends === 2), 30_000);
    await change();
    const differences = async () =>
      (await hear()).flatMap((ends, at) =>
        ends === (isAllowed(streams[at]) ? 2 : 0) ? [] : `${streams[at].name}: ${ends} ends hear`,
      );
    await eventually('the streams follow', async () => (await differences()).length === 0, 10_000).catch(
      () => {},
    );
    await probe(
      when,
      Array.from({ length: PROBES }, () => drawFlow()),
    );
    const ended = streams.filter((one) => !isAllowed(one)).length;
    t.same(await differences(), [], `${when}: ${ended} of ${streams.length} streams end`, {
      rules: rules.map(ruleText),
    });
  }

  /** Each connection is counted once in the cluster, by an `allow` if one matches it. */
  async function compareCounts(): Promise<void> {
    await tell('stream', []);
    await sleep(300);
    const totals = async () => {
      const used = await Promise.all(members.map((one) => read(one, '/v1/usage/access-rules')));
      const counted = (action) => (use) =>
        rules.some(
          ({ key, ...rule }) =>
            key === use.key && !rule.log_only && (rule.action === 'allow') === (action === 'allow'),
        );
      return ['allow', 'deny'].map((action) =>
        used
          .flatMap((one) => one.rules.filter(counted(action)))
          .reduce((sum, one) => sum + one.connections, 0),
      );
    };
    const logged = async () =>
      (await Promise.all(members.map((one) => read(one, '/v1/access-log'))))
        .flatMap(({ entries }) => entries)
        .filter(({ log_only }) => !log_only)
        .reduce((sum, one) => sum + one.connections, 0);
    const [before, loggedBefore] = [await totals(), await logged()];
    const flows = Array.from({ length: PROBES / 3 }, () => drawFlow(PROTOCOLS, hosts));
    await tell('probe', wordsOf(flows));
    const matched = flows.filter((flow) => passes(company, [...rules, DENY_ALL], flow));
    const grown = (await totals()).map((total, at) => total - before[at]);
    t.equal((await logged()) - loggedBefore, grown[1], 'the log has each refusal');
    t.same(grown, [matched.length, flows.filter((flow) => !isAllowed(flow)).length], `the counts: ${grown}`);
  }

  /** Every member is asked about every flow. The clients are the only witness. */
  async function compareWhich(): Promise<void> {
    const office = offices.findLast((one) => hostsOf(one).length > 1);
    const networks = networksOf(office, families);
    const guest = hostsOf(office).at(-1);
    const local_networks = networks.filter((cidr) =>
      families.some((one) => within(guest.address(one), cidr)),
    );
    const { id } = (await call('GET', '/v1/sites')).sites.find(({ name }) => name === office.name);
    await call('PUT', `/v1/sites/${id}`, { remove_networks: local_networks, local_networks });
    // No member knows what another's firewall translates.
    const flows = Array.from({ length: PROBES / 3 }, () => drawFlow(PROTOCOLS, hosts));
    const isMixed = (allowed) => allowed.length > flows.length / 4 && allowed.length < (flows.length * 3) / 4;
    do await replaceRules();
    while (!isMixed(flows.filter(isAllowed)));
    const rounds = [await tell('probe', wordsOf(flows)), await tell('probe', wordsOf(flows))];
    const [wrong, texts] = [[], new Set()];
    for (const [at, { name, source, destination, protocol, port }] of flows.entries()) {
      const query = { address: destination, from: source, protocol, ...(protocol !== 'icmp' && { port }) };
      const hasPassed = rounds.some((seen) => seen[at] === 'passed');
      for (const member of members) {
        const { host, now, verdict } = await read(member, `/v1/which?${new URLSearchParams(query)}`);
        texts.add(now.flow.text);
        if (
          now.flow.outcome !== (hasPassed ? 'allowed' : 'denied') ||
          (verdict.traffic === 'refused') === hasPassed
        )
          wrong.push(`${name}, asked at ${host}: ${verdict.traffic}, ${now.flow.text}`);
      }
    }
    t.same(wrong, [], 'which agrees with the clients', { rules: rules.map(ruleText) });
    for (const cause of [/^allowed/, /denied by access rule/, /in a local network/, /is blocked/])
      t.match(
        [...texts].find((text) => cause.test(text)),
        cause,
      );
    await call('PUT', `/v1/sites/${id}`, {
      networks,
      local_networks: [],
      groups: tillsOf(office, families).map((cidr) => `${GROUP}=${cidr}`),
    });
    await applied(members);

    const flow = flows.find((one) => isAllowed(one) && one.from.office === office);
    const { destination: address, source: from, protocol, port } = flow;
    const query = new URLSearchParams({ address, from, protocol, ...(protocol !== 'icmp' && { port }) });
    const says = (outcome) =>
      eventually(
        `the hub says ${outcome}`,
        async () => (await read(members[0], `/v1/which?${query}`)).now.flow.outcome === outcome,
        60_000,
      );
    await lab.exec(office.name, [
      'nft',
      'table inet closed { chain all_ { type filter hook forward priority 0; policy drop; }; }',
    ]);
    await says('down');
    t.notSame(await tell('probe', wordsOf([flow])), ['passed'], "a branch's closed firewall is an outage");
    await lab.exec(office.name, ['nft', 'delete table inet closed']);
    await says('allowed');
  }

  async function expire(): Promise<void> {
    const [lasting, end] = [rules, Date.now() + LIFETIME_MS];
    const wide = { action: 'allow', from: ['all'], to: ['all'] };
    const drawn = [wide, ...drawRules(company, random).filter(({ action }) => action !== 'allow')];
    rules = [
      ...rules,
      ...(await add(drawn.map((one) => ({ ...one, expires: new Date(end).toISOString() })))),
    ];
    t.ok(rules.length > lasting.length, 'rules that will expire are in force');
    await applied(members);
    await round('they expire', async () => {
      await sleep(Math.max(0, end - Date.now()));
      rules = lasting;
    });
  }

  const layOut = (path, body) => async () => {
    await call('POST', path, body);
    await applied(members);
  };

  async function rearrange(): Promise<void> {
    await expire();
    const [hub, ...branches] = offices.map(({ name }) => name);
    if (branches.length === 2) {
      await round('a link', layOut('/v1/sites/link', { sites: branches }));
      await round('other rules on the link');
    }
    await layOut('/v1/sites/connect', { hub: branches.at(-1) })();
    await probe(
      'the hub has moved',
      Array.from({ length: PROBES }, () => drawFlow()),
    );
    await round(`other rules, while ${hub} is no hub`);
  }

  // A new tunnel holds back some first datagrams.
  await probe(
    'without rules',
    Array.from({ length: PROBES }, () => drawFlow()),
  );
  const problems = async () =>
    (await Promise.all(members.map((one) => read(one, '/v1/cluster/status'))))
      .flatMap(({ conditions }) => conditions)
      .flatMap(({ severity, text }) => (severity === 'info' ? [] : text));
  const ofTheLab = await problems();
  await round('the first rules');
  await round('other rules');
  const added = (await problems()).filter((text) => !ofTheLab.includes(text));
  t.same(added, [], 'a denial is no fault');
  await compareCounts();
  await compareWhich();
  if (process.env['ARCTIC_LONG']) await rearrange();

  thief = offices[1];
  await members[1].agent.stop();
  members[1] = { ...members[1], agent: await lab.startAgent(thief.name, { program: IGNORES_RULES }) };
  await applied(members);
  t.notMatch(
    (await lab.exec(thief.name, ['nft', 'list', 'ruleset'])).stdout,
    /access_/,
    'a branch has no rules',
  );
  await probe(
    'the same rules',
    Array.from({ length: PROBES / 3 }, () => drawFlow()),
  );
  await round(`${thief.name} ignores the rules`);
}

for (const seed of seeds('7')) t.test(`seed ${seed}`, { timeout: 550_000 }, (t) => play(t, seed));
