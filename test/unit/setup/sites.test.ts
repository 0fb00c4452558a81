import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { fold } from '../../../cli/output/output.ts';
import { type Answers, settingsOf } from '../../../cli/setup/answers.ts';
import { type Asker, DEFAULT_ANSWERS } from '../../../cli/setup/ask.ts';
import { agreeOnHost } from '../../../cli/setup/interview.ts';
import { verdictOf } from '../../../cli/setup/verdict.ts';
import type { World } from '../../../cli/setup/world.ts';
import { createLicenseRoot, issueLicense } from '../../../src/identity/license.ts';
import { systemClock, systemRandom } from '../../../src/vocabulary/clock.ts';
import { EXIT } from '../../../src/vocabulary/errors.ts';
import { remedyText } from '../../../src/vocabulary/remedy.ts';
import { matchSnapshot } from '../../snapshot.ts';
import { type Flags, worldIn } from './world.ts';

const directory = mkdtempSync(join(tmpdir(), 'arctic-setup-'));
t.teardown(() => rmSync(directory, { recursive: true }));

const root = createLicenseRoot(systemRandom);
const license = issueLicense(
  root,
  { customerId: 'cust_acme', maxNodes: 9, maxServices: 9, features: [], expiresAt: Date.UTC(2090, 0) },
  { clock: systemClock, ids: { ulid: () => '0'.repeat(26) } },
);
const [HQ, PARIS, OWN] = ['10.0.0.0/24', '10.1.0.0/24', '10.2.0.0/24'];
const OFFER = {
  hub: 'hq',
  hub_networks: [HQ],
  branches_reach: 'all',
  taken: [
    { cidr: HQ, owner: 'hq' },
    { cidr: PARIS, owner: 'paris' },
  ],
} as const;
const ROUTED = {
  sites: {
    ...OFFER,
    taken: [
      { cidr: '10.0.0.0/13', owner: 'hq', kind: 'summary' },
      { cidr: HQ, owner: 'hq' },
      { cidr: '172.20.5.0/24', owner: 'a route at hq', kind: 'route' },
    ],
  },
};
const SECOND = {
  sites: { ...OFFER, site: { name: 'paris', networks: [PARIS], shared_address: null, gateways: 1 } },
};

const host = (lans = [OWN]): Partial<World> => ({
  lines: ['wan0'],
  interfaces: [
    { name: 'wan0', addresses: ['198.51.100.5/24'], defaultRoutes: { ipv4: 'main' } },
    { name: 'lan0', addresses: lans },
  ],
});
/** Behind NAT. */
const invited = (lans = [OWN], terms = {}): Partial<World> => ({
  ...host(lans),
  join: `sec_${'a'.repeat(43)}@203.0.113.1:8080`,
  meet: async () => ({
    welcome: {
      license,
      roots: [Buffer.from(root.publicKey).toString('base64')],
      name: 'hq',
      seen: '192.0.2.7',
      reach: [],
      client_networks: [],
      sites: OFFER,
      ...terms,
    },
  }),
});
const member = (more = {}): Partial<World> => ({
  ...host(),
  standing: {
    name: 'london',
    address: '198.51.100.5:8080',
    others: 2,
    terms: { reach: [], client_networks: [], sites: OFFER },
    ...more,
  },
});
const GATEWAY = member({ site: { name: 'london', networks: [OWN] } });

const ignore = () => {};
const unattended = (world: Partial<World>, flags: Flags = {}, saved: Answers = {}) =>
  agreeOnHost({ ...worldIn(directory)(flags, undefined, DEFAULT_ANSWERS), ...world }, saved, ignore, ignore);

/** A person who gives these answers, and then presses Enter. */
async function attended(world: Partial<World>, answers: string[] = [], before: Answers = {}) {
  const lines: string[] = [];
  const ask = (kind: 'text' | 'choose') => async (question) => {
    const { flag, help, message, choices = [] } = question;
    const answer = answers.shift() ?? (await DEFAULT_ANSWERS[kind](question));
    if (help && flag !== 'unattended') lines.push(fold(help, 80, '  '));
    lines.push(
      `? ${message}`,
      ...choices.map(({ name, value }) => `${value === answer ? '>' : ' '} ${name}`),
    );
    return answer;
  };
  const person: Asker = { ...DEFAULT_ANSWERS, text: ask('text'), choose: ask('choose') };
  let saved = before;
  const plan = await agreeOnHost(
    { ...worldIn(directory)({}, person, person), ...world },
    before,
    (all) => {
      saved = all;
    },
    (note) => lines.push(fold(note, 80)),
  ).catch((error) => void lines.push(`Error: ${error.message}`));
  return { plan, saved, screen: lines.join('\n').replaceAll(directory, '/root') };
}

t.test('each answer has flags that give the same plan', async (t) => {
  const hub = { kind: 'hub', networks: [OWN], branchesReach: 'all' };
  const branch = { kind: 'branch', networks: [OWN] };
  for (const [world, answers, flags, site] of [
    [host(), [], { 'connect-sites': true }, hub],
    [host(), ['first'], {}, undefined],
    [host(), ['hub', 'branchesReach', 'hub'], { 'branches-reach': 'hub' }, { ...hub, branchesReach: 'hub' }],
    [host([]), ['hub', 'networks', OWN], { networks: OWN }, hub],
    [host([]), [], { 'connect-sites': true }, { ...hub, networks: [] }],
    [host(), ['hub', 'networks', 'none'], { networks: '' }, { ...hub, networks: [] }],
    [invited(), [], {}, branch],
    [
      invited(),
      ['networks', 'FD02:0::/64'],
      { networks: 'fd02::/64' },
      { ...branch, networks: ['fd02::/64'] },
    ],
    [invited([OWN, '2001:db8::/64']), ['free'], { networks: OWN }, branch],
    [invited(['10.3.0.0/24'], { client_networks: [OWN] }), [], {}, branch],
    [invited([PARIS, OWN]), ['free'], { networks: OWN }, branch],
    [
      invited([PARIS, OWN]),
      [],
      { networks: `${PARIS}=10.201.1.0/24,${OWN}` },
      { ...branch, networks: [`${PARIS}=10.201.1.0/24`, OWN] },
    ],
    [
      invited([OWN], { ...ROUTED, client_networks: ['172.16.0.0/12'] }),
      [],
      { networks: '172.16.0.0/12' },
      { ...branch, networks: ['172.16.0.0/12'] },
    ],
    [
      invited([PARIS, 'fd02::/64']),
      ['one-way'],
      { 'connect-sites': false },
      { kind: 'one-way', name: 'hq', networks: [HQ] },
    ],
    [
      invited([PARIS], SECOND),
      ['10.1.0.9'],
      { 'shared-address': '10.1.0.9' },
      { kind: 'gateway', name: 'paris', networks: [PARIS], sharedAddress: '10.1.0.9' },
    ],
    [GATEWAY, [], { networks: OWN }, undefined],
  ]) {
    const plan = await unattended(world, flags);
    t.strictSame(plan.site, site, JSON.stringify(flags));
    t.strictSame((await attended(world, answers)).plan, plan);
  }
});

t.test('these joins create no site', async (t) => {
  for (const [world, flags] of [
    [invited([OWN], { sites: undefined }), {}],
    [invited([PARIS], { sites: undefined, replaces: 'paris' }), { 'connect-sites': true }],
    [invited([PARIS], { reach: null }), { replace: 'paris' }],
    [invited([OWN], { reach: null }), { 'dest-cidr': HQ }],
    [invited([PARIS]), { service: false }],
    [member(), {}],
  ])
    t.equal((await unattended(world, flags)).site, undefined, JSON.stringify(flags));
});

t.test('the next run has the choices of one that failed', async (t) => {
  const first = await attended(host(), ['hub', 'branchesReach', 'hub', 'networks', HQ]);
  t.has((await attended(host(), [], first.saved)).plan?.site, { networks: [HQ], branchesReach: 'hub' });
  t.strictSame((await unattended(invited(), {}, first.saved)).site?.networks, [OWN], 'unless it joins');
  let flagged: Answers = {};
  await agreeOnHost(
    worldIn(directory)({ networks: HQ }, undefined, DEFAULT_ANSWERS),
    {},
    (all) => {
      flagged = all;
    },
    ignore,
  );
  t.strictSame((await unattended(host(), {}, flagged)).site?.networks, [HQ], 'also those of flags');
  const { saved } = await attended(invited(), ['networks', '10.7.0.0/16']);
  t.strictSame((await unattended(member(), {}, saved)).site?.networks, ['10.7.0.0/16']);
  const granted = { site: { kind: 'branch', networks: ['172.16.0.0/12'] } } as const;
  t.strictSame(
    (await unattended(member({ terms: undefined }), { networks: '172.16.0.0/12' }, granted)).site,
    granted.site,
    'also if the grant of its invitation has not arrived yet',
  );
});

t.test('a LAN that the firewall keeps apart joins the site only by choice', async (t) => {
  const [GUESTS, TILLS] = ['10.2.9.0/24', '10.2.5.0/24'];
  const shop = (...isolated: string[]): Partial<World> => ({
    ...invited(),
    interfaces: [
      { name: 'wan0', addresses: ['198.51.100.5/24'], defaultRoutes: { ipv4: 'main' } },
      { name: 'guest0', addresses: ['10.2.9.1/24'] },
      { name: 'lan0', addresses: ['10.2.0.1/24'] },
      { name: 'tills', addresses: ['10.2.5.1/24'] },
    ] as World['interfaces'],
    isolatedLans: async () => isolated,
  });
  const apart = shop('guest0', 'lan0', 'tills');
  t.strictSame((await attended(apart)).plan?.site?.networks, [OWN], 'Enter alone');
  t.strictSame((await attended(apart, [`${OWN},${TILLS}`])).plan?.site?.networks, [OWN, TILLS]);
  await t.rejects(unattended(apart), /10\.2\.9\.0\/24 on guest0.*invitation is still valid.*--networks/);
  t.strictSame((await unattended(apart, { 'open-firewall-for': 'tills' })).site?.networks, [TILLS]);
  await t.rejects(
    unattended(apart, { 'open-firewall-for': 'lan0', networks: `${OWN},${GUESTS}` }),
    /--open-firewall-for: the site's networks include 10\.2\.9\.0\/24 on guest0/,
  );
  t.strictSame((await unattended(shop('guest0'))).site?.networks, [OWN, TILLS]);
  t.strictSame((await unattended(shop())).site?.networks, [GUESTS, OWN, TILLS], 'no firewall');
});

/** It stands beside the office's router, and has an address in a voice VLAN. */
const BESIDE: Partial<World> = {
  lines: ['eth0'],
  interfaces: [
    {
      name: 'eth0',
      addresses: ['10.2.0.7/24'],
      defaultRoutes: { ipv4: 'main' },
      routed: ['10.2.8.0/22', HQ],
    },
    { name: 'eth0.20', addresses: ['10.2.20.7/24'] },
    { name: 'docker0', addresses: ['172.17.0.1/16'] },
    { name: 'virbr0', addresses: ['192.168.122.1/24'] },
    { name: 'wg0', addresses: ['10.8.0.1/24'] },
  ],
};

t.test('the screens of the interview', async (t) => {
  const screens = [];
  for (const [name, world, answers] of [
    ['the head office', host()],
    ['a branch with a global prefix', invited([OWN, '2001:db8::/64'])],
    ['another branch has one of its LANs', invited([PARIS, OWN]), ['one-way']],
    ['the head office has its only LAN', invited([HQ])],
    ['a second gateway', invited([PARIS], SECOND), ['10.1.0.9']],
    ['a gateway, again', GATEWAY],
    ['its LAN may be an uplink', { ...invited(), ...BESIDE }, [OWN]],
    ['a limited host without a site or client networks', invited([OWN], { sites: undefined, reach: [HQ] })],
  ])
    screens.push(`# ${name}\n${(await attended(world, answers)).screen}\n`);
  matchSnapshot(t, 'setup/site-interview', screens.join('\n'));
});

t.test('a script is refused before it joins', async (t) => {
  const lines = [];
  for (const [world, flags] of [
    [invited([OWN, '2001:db8::/64']), {}],
    [invited(), { networks: '' }],
    [host(), { networks: '0.0.0.0/0' }],
    [host(), { networks: OWN, 'connect-sites': false }],
    [invited([PARIS, OWN]), {}],
    [invited(['10.0.0.0/16']), {}],
    [invited(['192.0.2.0/24']), {}],
    [invited([HQ]), { 'connect-sites': false }],
    [invited(), { networks: '10.0.0.0/8' }],
    [invited(), { 'dest-cidr': HQ }],
    [invited(), { 'on-failure': 'direct' }],
    [invited(), { 'branches-reach': 'hub' }],
    [invited([OWN], { client_networks: [OWN] }), { networks: '10.3.0.0/24' }],
    [invited([OWN], { sites: undefined }), { 'connect-sites': true }],
    [invited([OWN], { sites: undefined }), { 'keep-source': true }],
    [invited([PARIS], SECOND), {}],
    [invited([PARIS], SECOND), { 'shared-address': '10.7.0.1' }],
    [host(), { 'connect-sites': true, 'shared-address': 'fd07::1' }],
    [
      invited([PARIS], { sites: { ...OFFER, site: { ...SECOND.sites.site, shared_address: '10.7.0.1' } } }),
      {},
    ],
    [GATEWAY, { networks: '10.3.0.0/24' }],
    [invited([OWN, '192.168.0.0/16']), {}],
    [invited(['10.8.0.0/16', '10.9.0.0/24']), {}],
    [invited([OWN], { reach: null }), { networks: 'fd00::/8' }],
    [invited([OWN], ROUTED), { networks: '10.8.0.0/24,172.16.0.0/12' }],
    [invited([OWN], ROUTED), {}],
    [invited([OWN], ROUTED), { networks: '10.0.0.128/25' }],
    [member(), { networks: '172.16.0.0/12' }],
    [{ ...invited(), ...BESIDE }, {}],
    [BESIDE, { 'connect-sites': true }],
  ]) {
    const refusal = await unattended(world, flags).catch((error) => error);
    t.equal(refusal.exit, EXIT.usage, JSON.stringify(flags));
    lines.push(`${JSON.stringify(flags)}\n  ${refusal.message}\n`);
  }
  matchSnapshot(t, 'setup/site-refusals', lines.join(''));
});

t.test('the last screen has the command for a LAN that the site lacks', async (t) => {
  const reached = [{ name: 'hq', networks: [HQ], isUp: true }];
  const site = {
    name: 'new york',
    networks: [OWN],
    hub: 'hq',
    reached,
    leftOut: ['2001:db8::/64'],
    sharedAddress: null,
  };
  const { headline, details } = verdictOf({ name: 'gw', peers: 2, findings: [], site });
  matchSnapshot(
    t,
    'setup/site-verdict',
    [headline, ...details]
      .map((one) => `${typeof one === 'string' ? one : remedyText(one.steps)}\n`)
      .join(''),
  );
});

t.test('a head office with a private address is asked for its public one', async (t) => {
  const behindRouter = {
    lines: ['wan0'],
    interfaces: [{ name: 'wan0', addresses: ['192.168.178.2/24'] }, host().interfaces[1]],
  };
  const { plan, screen } = await attended(behindRouter, [
    'hub',
    'hq.example:18080',
    'ports',
    '62000',
    '52840',
  ]);
  const settings = {
    ADVERTISE_ADDRESS: 'hq.example:18080',
    ADVERTISE_TPROXY_PORT: '62000',
    ADVERTISE_TUNNEL_PORT: '52840',
  };
  t.has(settingsOf(plan), settings);
  const flags = {
    'connect-sites': true,
    'advertise-address': 'hq.example:18080',
    'advertise-tproxy-port': '62000',
    'advertise-tunnel-port': '52840',
  };
  t.has(settingsOf(await unattended(behindRouter, flags)), settings, 'flags give the same');
  await t.rejects(unattended(behindRouter, { 'advertise-tunnel-port': '65536' }), /--advertise-tunnel-port/);
  t.equal((await attended(behindRouter, ['hub'])).plan.address, null, 'Enter keeps the private one');

  const notes: string[] = [];
  const script = {
    ...worldIn(directory)({ 'connect-sites': true }, undefined, DEFAULT_ANSWERS),
    ...behindRouter,
  };
  t.notOk((await agreeOnHost(script, {}, ignore, (note) => notes.push(note))).address);
  matchSnapshot(t, 'setup/public-address', `${screen}\n\n${fold(notes[0], 80)}\n`);
});

t.test('the replacement of a gateway is not told that it reaches nothing', async (t) => {
  const { screen } = await attended(invited([OWN], { sites: undefined, replaces: 'london' }));
  t.match(screen, /Role +limited\n +Replaces +london/);
});
