import { readFileSync } from 'node:fs';
import t from 'tap';
import { parseArguments } from '../../../cli/parse/arguments.ts';
import { GROUPS } from '../../../cli/table.ts';
import type { Outcome } from '../../../events/deviation.ts';
import type { ServiceFacts } from '../../../projections/verdict/facts.ts';
import { verdictOn } from '../../../projections/verdict/verdict.ts';
import { FAILURES, transportFailure } from '../../../src/gossip/failures.ts';
import { evaluate, readiness } from '../../../src/health/evaluate.ts';
import type { Facts } from '../../../src/health/facts.ts';
import { CONDITIONS } from '../../../src/health/table.ts';

const RULE = {
  table: 'inet site',
  chain: 'guard',
  rule: 'rule 1 of the chain guard in table inet site',
  listing: 'nft list chain inet site guard',
  ports: ['UDP 53'],
};
const NOW = Date.parse('2026-06-01T12:00:00Z');

/** Everything known, and nothing the matter. */
const BRANCH = { id: 'peer_01JD0000000000000000000002', name: 'paris', eventsLeft: 5_000, refused: null };
const ROLES = { full: ['london', 'rome'], tooOld: [], limited: [BRANCH], anySource: [] };

const former = (facts: object, olderFullMembers: string[] = []) => ({
  formerMembers: {
    all: [
      { ...BRANCH, wasFull: true, ignored: 0, ignoredAt: NOW, olderAgents: [], disputedBy: [], ...facts },
    ],
    olderFullMembers,
  },
});

const UPLINK = {
  peerId: BRANCH.id,
  peer: 'paris',
  isLocal: true,
  name: 'wan1',
  standby: false,
  state: 'carrying',
  reason: null,
} as const;

const EXIT = { exit: 'peer_2' };
const verdict = (facts: Partial<ServiceFacts>) =>
  verdictOn({ on_failure: 'direct', isGuarded: false, planes: { tcp: EXIT, tunnel: EXIT }, ...facts });
const down = (reason: string) => ({ ...EXIT, outage: { reason, since: null } });
const NO_TCP = 'TCP port 61000 of 192.0.2.2 cannot be reached';

const WELL = {
  losses: [],
  formerMembers: { all: [], olderFullMembers: [] },
  now: NOW,
  measurementFault: null,
  node: { version: 'v22.13.0', isBundled: false },
  uplinks: [UPLINK, { ...UPLINK, standby: true, state: 'ready' }, { ...UPLINK, state: 'unknown' }],
  bypassedRules: [],
  lockedSysctls: [],
  missedTranslations: [],
  placement: { device: 'eth0', peers: [], services: [] },
  waysBack: [],
  ownPorts: { undecided: [], tunnelled: [], unguarded: [] },
  host: {
    platform: 'linux',
    kernelRelease: '6.1.0',
    netAdmin: true,
    dataDir: '/opt/tillered',
    freeBytes: 1e12,
    tracked: { count: 7, limit: 262_144 },
    clockSynchronised: true,
  },
  kernel: {
    nftables: true,
    tproxy: true,
    macvlan: true,
    arpTables: true,
    tun: true,
    bbr: true,
    ipv6: true,
    parentInterface: 'eth0',
    ownerFlag: true,
    xtables: [],
    closedInputs: [],
    obstacles: [],
  },
  ports: [
    {
      port: 8080,
      protocol: 'tcp',
      setting: 'API_PORT',
      use: 'the API',
      holder: 'arctic',
      program: 'arctic',
    },
  ],
  settings: { fault: undefined, file: '/etc/arctic/arctic.env' },
  agent: {
    address: '10.0.0.1:8080',
    url: 'http://localhost:8080',
    silence: undefined,
    caughtUp: true,
    position: 7,
    bootstrapped: true,
    clusterId: 'clu_1',
    version: 'v1.4.0',
    cliVersion: 'v1.4.0',
  },
  license: {
    licenseId: 'lic_1',
    state: 'valid',
    expiresAt: '2027-06-01T00:00:00Z',
    maxNodes: 3,
    maxServices: 3,
    nodes: 2,
    services: 1,
  },
  untrustedLicense: null,
  trust: { directory: '/etc/arctic/trust-roots', roots: 1, fault: undefined },
  membership: { local: 'member', setAside: [] },
  admission: { closed: true, tooOld: [] },
  roles: { ...ROLES, ignoringLocks: [] },
  ownRole: { peerId: 'peer_self', isLimited: false, otherFull: [], otherLimited: ['paris'] },
  hasBackup: true,
  ignoredRoutes: [],
  hubFaults: [],
  guard: { kept: false, unsaved: undefined, full: false },
  retained: { bytes: 0, budget: 64e6, overflows: 0 },
  deviations: [],
  clones: { original: undefined, clone: undefined },
  peers: [
    {
      id: 'peer_2',
      name: 'New York',
      address: '10.0.0.2:8080',
      scheme: 'http',
      state: 'active',
      reason: null,
      closedPorts: [],
      lag: 0,
      clockSkewMs: 3,
      kcpSilent: null,
      throttle: null,
      rewrote: null,
      unwritable: false,
      stalled: null,
      tried: {
        api: undefined,
        carrier: undefined,
        carrierPort: 61000,
        tunnel: undefined,
        tunnelPort: 51840,
        resolves: true,
      },
    },
  ],
  reconcilers: [{ name: 'firewall', state: 'applied', error: null, condition: null }],
  drift: [{ reconciler: 'firewall', items: [] }],
  services: [
    {
      id: 'svc_1',
      name: 'web to DC',
      fromHere: true,
      routes: 1,
      requiresInterface: false,
      limitMbps: 0,
      failed: [],
      gone: [],
      full: null,
      keptSource: null,
      neighbours: [],
      // One-way traffic: nothing but signs of life comes back.
      verdict: verdict({}),
      tunnelPort: null,
      fallbackExit: null,
      standbys: [],
    },
  ],
  database: {
    path: '/opt/tillered/arctic.db',
    exists: true,
    key: 'present',
    keyPath: '/opt/tillered/peer.key',
    fault: undefined,
    newestEvent: NOW - 1000,
  },
  api: {
    bind: '::',
    tls: true,
    certificate: { expiresAt: NOW + 90 * 86_400_000, selfSigned: false },
  },
  lock: null,
  program: { fault: undefined, repair: "Run 'npm run build'." },
  install: {
    remnants: [],
    savedTables: [],
    systemd: true,
    unit: { path: '/etc/systemd/system/arctic.service', enabled: true, program: '/usr/bin/arctic' },
    program: '/usr/bin/arctic',
    exposed: [],
  },
} as const satisfies Facts;

const [PEER] = WELL.peers;
const [SERVICE] = WELL.services;
const license = (state: string): Partial<Facts> => ({ license: { ...WELL.license, state } });
const peer = (change: object): Partial<Facts> => ({ peers: [{ ...PEER, ...change }] });
const service = (change: object): Partial<Facts> => ({ services: [{ ...SERVICE, ...change }] });
const kernel = (change: object): Partial<Facts> => ({ kernel: { ...WELL.kernel, ...change } });
const host = (change: object): Partial<Facts> => ({ host: { ...WELL.host, ...change } });
const agent = (change: object): Partial<Facts> => ({ agent: { ...WELL.agent, ...change } });
const certificate = (change: object): Partial<Facts> => ({
  api: { ...WELL.api, certificate: { ...WELL.api.certificate, ...change } },
});
const install = (change: object): Partial<Facts> => ({ install: { ...WELL.install, ...change } });

const WAY = {
  network: '10.2.0.0/24',
  address: '10.2.0.254',
  device: 'eth0',
  gateway: '10.0.0.254',
  bridgePorts: [],
  loops: false,
};
const placed = (way: object, hasClient = true): Partial<Facts> => ({
  placement: {
    ...WELL.placement,
    services: [{ name: SERVICE.name, side: 'entry', ways: [{ ...WAY, ...way }], hasClient }],
  },
});

/** For each condition a change of the facts that brings it out. */
const counted = (outcome: Outcome): Partial<Facts> => ({
  deviations: [
    {
      service_id: 'svc_1',
      name: 'web',
      onFailure: 'reject',
      side: 'entry',
      outcome,
      count: 3,
      since: NOW,
      last: NOW,
      sample: null,
      suspect: null,
    },
  ],
});

const ILL: Readonly<Record<string, Partial<Facts>>> = {
  'uplink-missing': {
    uplinks: [
      { ...UPLINK, state: 'down', reason: 'there is no interface wan1', reason_code: 'no_interface' },
    ],
  },
  'uplink-ignored': { uplinks: [{ ...UPLINK, isLocal: false, isIgnored: true }] },
  'uplink-down': { uplinks: [{ ...UPLINK, state: 'down', reason: 'wan1 has no carrier' }] },
  'uplink-partial': {
    uplinks: [{ ...UPLINK, reason: 'TCP passes, but UDP does not', reason_code: 'no_udp' }],
  },
  'uplink-standby-down': {
    uplinks: [{ ...UPLINK, standby: true, isLocal: false, state: 'down', reason: 'silent' }],
  },
  'uplink-standby-in-use': { uplinks: [{ ...UPLINK, standby: true, isLocal: false }] },
  'traffic-unencrypted': counted('unencrypted'),
  'traffic-dropped': counted('dropped'),
  'traffic-failed': counted('failed'),
  'traffic-exempt': counted('exempt'),
  'traffic-lingering': counted('lingering'),
  'traffic-far-side': counted('far_side'),
  'peer-routing-loop': {
    placement: { ...WELL.placement, peers: [{ name: PEER.name, way: { ...WAY, loops: true } }] },
  },
  'service-routing-loop': placed({ loops: true }),
  'service-network-unrouted': placed({ device: undefined, gateway: undefined }),
  'service-bridged': placed({ bridgePorts: ['eth1', 'eth2'] }, false),
  'service-unused': placed({}, false),
  'host-not-linux': host({ platform: 'darwin' }),
  'host-no-privilege': host({ netAdmin: false }),
  'host-disk-low': host({ freeBytes: 1024 }),
  'measurements-not-stored': {
    measurementFault: { path: '/opt/tillered/measurements.db', cause: 'disk_low' },
  },
  'host-conntrack-full': host({ tracked: { count: 250_000, limit: 262_144 } }),
  'sysctl-required': {
    lockedSysctls: [{ key: 'net.ipv4.ip_forward', value: '1', observed: '0', neededFor: 'the IP tunnel' }],
  },
  'sysctl-not-tuned': { lockedSysctls: [{ key: 'net.ipv4.tcp_min_rtt_wlen', value: '5', observed: '300' }] },
  'data-not-on-volume': host({ isDataEphemeral: true }),
  'kernel-old': host({ kernelRelease: '4.19.0-5' }),
  'kernel-no-nftables': kernel({ nftables: false }),
  'kernel-no-tproxy': kernel({ tproxy: false }),
  'kernel-no-macvlan': kernel({ macvlan: false }),
  'kernel-no-arp-tables': kernel({ arpTables: false }),
  'kernel-no-tun': kernel({ tun: false }),
  'kernel-no-bbr': kernel({ bbr: false }),
  'kernel-no-ipv6': kernel({ ipv6: false }),
  'kernel-no-owner-flag': kernel({ ownerFlag: false }),
  'host-xtables': kernel({ xtables: ['ip filter', 'ip6 mangle'] }),
  'host-forward-rules-bypassed': {
    bypassedRules: [{ ...RULE, position: 1, routes: ['to 10.0.0.0/8'] }],
  },

  'parent-interface-missing': kernel({ parentInterface: undefined }),
  'host-firewall-closed': kernel({ closedInputs: [RULE] }),
  'host-firewall-undecided': { ownPorts: { ...WELL.ownPorts, undecided: [RULE] } },
  'host-firewall-skips-tunnel': { ownPorts: { ...WELL.ownPorts, tunnelled: [RULE] } },
  'host-firewall-opened': { ownPorts: { ...WELL.ownPorts, unguarded: ['10.2.0.5'] } },
  'host-firewall-obstructs': kernel({
    obstacles: [
      { table: 'inet filter', chain: 'input', refuses: 'captured connections', remedy: "nft 'insert rule'" },
    ],
  }),
  'settings-invalid': { settings: { fault: 'API_PORT="x" is not usable.', file: '/etc/arctic/arctic.env' } },
  'port-taken': { ports: [{ ...WELL.ports[0], holder: 'other', program: 'nginx (12)' }] },
  'agent-silent': agent({ silence: 'connection refused' }),
  'agent-version-differs': agent({ version: 'v1.3.0' }),
  'projections-behind': agent({ caughtUp: false }),
  'not-bootstrapped': agent({ bootstrapped: false }),
  'api-plain-http': { api: { bind: '::', tls: false, certificate: undefined } },
  'api-certificate-expired': certificate({ expiresAt: NOW - 1 }),
  'api-certificate-expiring': certificate({ expiresAt: NOW + 86_400_000 }),
  'api-certificate-self-signed': certificate({ selfSigned: true }),
  'clock-not-synchronised': host({ clockSynchronised: false }),
  'peer-key-missing': { database: { ...WELL.database, key: 'missing' } },
  'private-file-exposed': install({ exposed: [{ path: '/opt/tillered/peer.key', mode: '0644' }] }),
  'database-damaged': { database: { ...WELL.database, fault: 'event 3 was altered.' } },
  'clock-behind-log': { database: { ...WELL.database, newestEvent: NOW + 3_600_000 } },
  'unit-missing': install({ unit: undefined }),
  'unit-of-other-program': install({ program: '/home/me/arctic' }),
  'installation-broken': { program: { ...WELL.program, fault: 'arctic_relay.node is missing' } },
  'guard-unit-failed': install({ guardFailure: 'exit-code, status 226' }),
  'node-end-of-life': { node: { version: 'v20.20.2', isBundled: false } },
  'unit-runs-as-root': install({ asRoot: { obstacle: '/etc/arctic is inside DATA_DIR' } }),
  'tables-saved': install({ savedTables: ['/etc/nftables.conf'] }),
  'old-install': install({ remnants: [{ path: '/etc/nftables.d/arctic.nft', what: 'a rules file' }] }),
  'trust-roots-missing': { trust: { ...WELL.trust, roots: 0 } },
  'trust-root-refused': { trust: { ...WELL.trust, fault: 'root.pub has mode 0666.' } },
  'license-missing': { license: null },
  'license-warning': license('warning'),
  'license-grace': license('grace'),
  'license-read-only': license('read_only'),
  'license-suspended': license('suspended'),
  'license-untrusted': {
    untrustedLicense: {
      licenseId: 'lic_2',
      otherCustomer: null,
      issuedAt: '2026-05-01T00:00:00Z',
      installedBy: ['sydney'],
      inForce: 'lic_1',
    },
  },
  'license-nodes-used': { license: { ...WELL.license, nodes: 3 } },
  'license-services-used': { license: { ...WELL.license, services: 3 } },
  'peer-name-unresolved': peer({ tried: { ...PEER.tried, resolves: false } }),
  'peer-unreachable': peer({ state: 'unreachable', reason: 'handshake failed: connection refused' }),
  'peer-pending': peer({ state: 'pending' }),
  'left-cluster': { membership: { local: 'removed', setAside: [] } },
  'own-history-forked': { membership: { local: 'member', forkedAt: 6, setAside: [] } },
  'lost-history-found': {
    membership: {
      local: 'member',
      ownFork: { seq: 6, holders: ['paris'], refusesChanges: false },
      setAside: [],
    },
  },
  'removal-disputed': former({ disputedBy: ['oslo'] }),
  'former-member-changes-ignored': former({ ignored: 2 }),
  'removal-not-final': former({}, ['oslo']),
  'changes-refused': {
    membership: { local: 'member', hold: 'its clock is 95 s ahead of that of New York', setAside: [] },
  },
  'peer-set-aside': {
    membership: {
      local: 'member',
      setAside: [{ name: 'west', local: false, reason: 'set aside: it joined last' }],
    },
  },
  'peer-rewrote-past': peer({ rewrote: { size: 7, event: 'evt_01JD0000000000000000000000' } }),
  'local-events-lost': {
    now: Date.UTC(2026, 0, 2),
    losses: [
      {
        restored: false,
        kept: 3,
        count: 2,
        from: '2026-01-01T00:00:00.000Z',
        until: '2026-01-01T00:05:00.000Z',
        witness: 'peer_01JD0000000000000000000000',
        witnessed_at: '2026-01-01T00:04:00.000Z',
        note: '',
      },
    ],
  },
  'peer-forked': peer({
    forkedAt: 7,
    reason: 'signed two histories: from its event 7 on nothing of it counts on any host',
  }),
  'peer-one-sided': peer({ reason: 'only one direction works: the connections of the peer do not arrive' }),
  'peer-indirect': peer({ reachedBy: 'member' }),
  'peer-not-quantum-safe': peer({ keyExchange: 'X25519' }),
  'peer-ports-closed': peer({
    closedPorts: [{ protocol: 'udp', port: 51_840, direction: 'out', host: '192.0.2.2' }],
  }),
  'peer-api-closed': peer({ tried: { ...PEER.tried, api: 'connection timeout' } }),
  'peer-links-on-api-port': peer({ fallbacks: ['api_port'] }),
  'peer-tunnel-over-tcp': peer({ fallbacks: ['tunnel_link'] }),
  'peer-kcp-silent': peer({ kcpSilent: 61_000 }),
  'peer-udp-throttled': peer({ throttle: 'downloads had 2.0 Mbit/s over KCP and 46 Mbit/s over TCP' }),
  'peer-carrier-closed': peer({ tried: { ...PEER.tried, carrier: 'connection refused' } }),
  'peer-calls-back': peer({ version: '1.6.0', tried: { ...PEER.tried, carrier: 'connection timeout' } }),
  'peer-tunnel-closed': peer({ tried: { ...PEER.tried, tunnel: 'connection refused' } }),
  'guard-kept': { guard: { kept: true, unsaved: undefined, full: false } },
  'guard-unsaved': {
    guard: { kept: false, unsaved: 'cannot write guard.json: the disk is full.', full: false },
  },
  'guard-network-lost': {
    guard: {
      kept: false,
      unsaved: undefined,
      full: false,
      lost: [{ cidr: '10.2.0.0/24', interface: 'lan0' }],
    },
  },
  'guard-full': { guard: { kept: false, unsaved: undefined, full: true } },
  'host-is-clone': { clones: { original: '10.0.0.1:8080', clone: undefined } },
  'host-has-clone': { clones: { original: undefined, clone: '10.0.0.9' } },
  'events-refused': {
    roles: { ...ROLES, limited: [{ ...BRANCH, refused: { count: 2, lastType: 'peer.removed' } }] },
  },
  'log-share-low': { roles: { ...ROLES, limited: [{ ...BRANCH, eventsLeft: 10 }] } },
  'service-any-source': {
    roles: {
      ...ROLES,
      anySource: [{ service: 'web', id: 'svc_01JD0000000000000000000001', route: 1, member: 'paris' }],
    },
  },
  'one-full-member': { roles: { ...ROLES, full: ['london'] } },
  'no-backup': { hasBackup: false },
  'peer-ignores-locks': { roles: { ...ROLES, ignoringLocks: ['rome'] } },
  'peer-ignores-roles': { roles: { ...ROLES, tooOld: ['rome'] } },
  'cluster-open': { admission: { closed: false, tooOld: [] } },
  'peer-ignores-invitations': { admission: { closed: true, tooOld: ['New York'] } },
  'peer-ignores-routes': { ignoredRoutes: [{ peer: 'New York', routes: 'web/3' }] },
  'peer-unwritable': peer({ unwritable: true }),
  'replication-stalled': peer({ stalled: { behind: 'peer', ms: 90_000 } }),
  'peer-lagging': peer({ lag: 50_000 }),
  'peer-clock-skew': peer({ clockSkewMs: 61_000 }),
  'peer-changes-held': peer({ changesHeldUntil: '2026-06-02T12:00:00.000Z' }),
  'peer-clock-off': peer({ clockSkewMs: -6_000 }),
  'cluster-locked': {
    lock: { holder: 'ann', purpose: 'compose apply', expiresAt: '2026-06-01T12:01:00Z' },
  },
  'service-takes-neighbours': service({
    neighbours: [{ device: 'eth0', cidr: '10.1.0.0/24', route: 1 }],
  }),
  'service-dials-time-out': service({
    timeouts: {
      count: 3,
      destination: '10.0.0.9 port 80',
      agoMs: 5_000,
      transparent: true,
    },
  }),
  'service-loop': service({ loop: { kind: 'hubs', destination: '10.0.0.9', agoMs: 5_000 } }),
  'service-source-not-kept': service({ keptSource: { kind: 'old_exit', peer: 'Oslo' } }),
  'service-no-way-back': {
    waysBack: [
      {
        service: 'web',
        exit: 'Oslo',
        isFallback: false,
        checks: [{ server: '10.2.0.9', network: '10.1.0.0/24', returns: false, via: '10.2.0.2' }],
      },
    ],
  },
  'service-dials-fail': service({ lostDials: { count: 3, destination: '10.0.0.9 port 80', agoMs: 5_000 } }),
  'service-standby-down': service({ standbys: [{ exit: 'Oslo', reason: 'it left the cluster' }] }),
  'host-translation-missed': { missedTranslations: [{ ...RULE, position: 1, routes: ['to 10.0.0.0/8'] }] },
  'resume-memory-exceeded': { retained: { bytes: 0, budget: 64e6, overflows: 1 } },
  'service-full': service({ full: { limit: 'one service', agoMs: 5_000 } }),
  'reconciler-failed': {
    reconcilers: [{ name: 'firewall', state: 'failed', error: 'EPERM', condition: null }],
  },
  'reconciler-restrained': {
    reconcilers: [
      {
        name: 'firewall',
        state: 'applied',
        error: null,

        condition: 'another program keeps changing chain apply back; repairs are slowed down',
      },
    ],
  },
  'service-failed': service({ failed: [{ reconciler: 'network', reason: 'the name is taken' }] }),
  'service-direct': service({ verdict: verdict({ planes: { tcp: down(NO_TCP), tunnel: EXIT } }) }),
  'service-cut-off': service({
    verdict: verdict({ on_failure: 'reject', isGuarded: true, planes: { tcp: down(NO_TCP), tunnel: EXIT } }),
  }),
  'tunnel-one-way': service({
    verdict: verdict({ planes: { tcp: EXIT, tunnel: down('UDP port 4500 of 192.0.2.2 does not answer') } }),
    tunnelPort: 4500,
  }),
  'service-on-fallback': service({
    verdict: verdict({ planes: { tcp: { ...EXIT, skipped: NO_TCP }, tunnel: EXIT } }),
    fallbackExit: 'rome',
  }),
  'service-hub-fault': {
    hubFaults: verdict({ planes: { tcp: down(NO_TCP), tunnel: EXIT } }).faults.map((fault) => ({
      id: 'svc_1',
      name: 'web',
      fault: { ...fault, hub: { name: 'rome', service: 'rome-west', is_whole: true } },
    })),
  },
  'service-without-peer': service({
    gone: [{ id: 'peer_old', name: 'london', state: 'removed', hasSuccessor: true }],
  }),
  'service-without-route': service({ routes: 0 }),
  'service-elsewhere': service({ fromHere: false }),
  'service-limited': service({ limitMbps: 10 }),
  drift: { drift: [{ reconciler: 'firewall', items: ['rule 1'] }] },
};

t.test('a host on which all is well has no finding, and every condition was judged', async (t) => {
  const { findings, judged } = evaluate(WELL);
  t.same(findings, []);
  t.equal(judged.size, CONDITIONS.length);
});

t.test('each condition is brought out by its facts, and by nothing else', async (t) => {
  t.same(Object.keys(ILL).sort(), CONDITIONS.map(({ code }) => code).sort(), 'each has a case');
  for (const [code, change] of Object.entries(ILL)) {
    const { findings } = evaluate({ ...WELL, ...change });
    t.ok(
      findings.some((one) => one.code === code),
      `${code}: ${JSON.stringify(findings)}`,
    );
    for (const { text, remedy } of findings) {
      t.match(text, /[.]$|FILE$|FILE\)$/, `a sentence: ${text}`);
      t.ok(remedy.length > 10, `with a remedy: ${remedy}`);
      t.notMatch(`${text}${remedy}`, /undefined|null|NaN|\[object/);
      for (const [, line = ''] of remedy.matchAll(/'arctic ([^']+)'/g))
        t.equal(parseArguments(line.split(' '), GROUPS).kind, 'command', `can be pasted: ${line}`);
    }
  }
});

t.test('a sound uplink is not blamed with its sibling', async (t) => {
  const uplinks = [{ ...UPLINK, name: 'wan0' }, ...(ILL['uplink-down']?.uplinks ?? [])];
  t.same(
    evaluate({ ...WELL, uplinks }).findings.map(({ code, subject }) => [code, subject]),
    [['uplink-down', 'wan1']],
  );
});

t.test('what is not known is not judged', async (t) => {
  t.same(evaluate({ now: NOW }), { findings: [], judged: new Set(), implied: new Set() });
});

t.test('a peer that said it stops is to be started, whatever the path is like', (t) => {
  const stopped = peer({ state: 'unreachable', reason: 'it stops', reasonCode: 'stopped' });
  const [found] = evaluate({ ...WELL, ...stopped }).findings;
  t.match(found?.remedy, /^Start the agent there \('systemctl start arctic'\)/);
  t.end();
});

t.test('each refusal of a handshake has its remedy, however it is worded', async (t) => {
  for (const [{ reason }, remedy] of [
    [FAILURES.licenseMismatch, /^Compare 'arctic license status'/],
    [FAILURES.invalidSignature, /^The agent there has another key/],
    [FAILURES.nodeLimit, /^Remove peers that are not used/],
    [FAILURES.remoteNotBootstrapped, /^The host there was reinstalled/],
    [transportFailure('refused'), /^Start the agent there/],
    [transportFailure('timeout'), /^Look for a firewall or NAT/],
  ] as const)
    t.match(
      evaluate({ ...WELL, ...peer({ state: 'unreachable', reason: 'reworded', reasonCode: reason.code }) })
        .findings[0]?.remedy,
      remedy,
    );
});

t.test('a consequence is not shown beside its cause', async (t) => {
  const codes = (change: Partial<Facts>) => evaluate({ ...WELL, ...change }).findings.map(({ code }) => code);
  t.same(codes({ ...ILL['port-taken'], ...ILL['agent-silent'] }), ['port-taken']);
  t.same(
    codes(peer({ state: 'unreachable', tried: { ...PEER.tried, api: 'refused', carrier: 'refused' } })),
    ['peer-unreachable'],
  );
  const other = { ...PEER, name: 'paris', tried: { ...PEER.tried, carrier: 'refused' } };
  t.same(
    codes({ peers: [{ ...PEER, state: 'unreachable' }, other] }),
    ['peer-unreachable', 'peer-carrier-closed'],
    'of the same peer only',
  );
});

t.test("a closed carrier port is only a note while links can use the API's port", async (t) => {
  const tried = { ...PEER.tried, carrier: 'connection timeout' };
  const severityOf = (facts: Partial<Facts>) =>
    evaluate({ ...WELL, ...facts }).findings.find(({ code }) => code === 'peer-carrier-closed')?.severity;
  t.equal(severityOf(peer({ version: '1.8.0', isMissed: true, tried })), 'info');
  t.equal(severityOf(peer({ version: '1.7.0', isMissed: true, tried })), 'critical');
  for (const isMissed of [true, false])
    t.equal(severityOf(peer({ version: '1.8.0', isMissed, isCutOff: true, tried })), 'critical');
});

t.test('a host that was bootstrapped again is left alone: its old peer is what has to go', async (t) => {
  const old = {
    ...PEER,
    id: 'peer_old',
    name: 'old',
    state: 'unreachable',
    heardBy: [],
    reason: 'handshake failed: invalid signature',
    reasonCode: 'invalid_signature' as const,
  };
  const remedyOf = (peers: NonNullable<Facts['peers']>) =>
    evaluate({ ...WELL, peers }).findings.find(({ code }) => code === 'peer-unreachable');
  t.match(remedyOf([old, PEER]), {
    text: /no longer exists: its address now belongs to New York/,
    remedy: /^'arctic peers replace peer_old'/,
  });
  t.match(remedyOf([{ ...old, address: '10.0.0.1:8080' }]), { text: /its address now belongs to this host/ });
  t.match(remedyOf([{ ...old, name: PEER.name }, PEER]), { text: /to a new peer with the same name/ });
  t.match(remedyOf([old]), {
    remedy: /If it was bootstrapped again, run 'arctic peers add \S+ --replace peer_old'/,
  });
  t.match(remedyOf([{ ...old, reasonCode: 'removed_there' }]), {
    remedy: /If the removal was intended.*'arctic agent uninstall'/,
  });
  t.match(remedyOf([{ ...old, reasonCode: 'not_bootstrapped' }]), {
    remedy: /'arctic restore FILE'.*'arctic peers invite --replace peer_old'/,
  });
  for (const state of ['unreachable', 'pending'])
    for (const reasonCode of ['invalid_signature', 'not_bootstrapped'] as const)
      for (const heardBy of [[PEER.id], null]) {
        const said = JSON.stringify(
          evaluate({ ...WELL, peers: [{ ...old, state, reasonCode, heardBy }, PEER] }).findings,
        );
        t.match(said, heardBy ? /heard by New York/ : /may still hear/);
        t.notMatch(said, /peers delete|replace|no longer exists/);
      }
});

t.test('an indirect peer is reached through the member that passes requests on', async (t) => {
  // This host has heard the peer itself until a moment ago.
  const far = { ...PEER, id: 'peer_far', name: 'far', heardBy: ['peer_here'], reachedThrough: [PEER.id] };
  const said = (state: string) =>
    JSON.stringify(evaluate({ ...WELL, peers: [{ ...far, state, reachedBy: 'member' }, PEER] }).findings);
  t.match(said('active'), 'reaches far only through New York.');
  t.match(said('unreachable'), 'chain through New York');
});

t.test('the table is sound', async (t) => {
  const codes = CONDITIONS.map(({ code }) => code);
  t.equal(new Set(codes).size, codes.length, 'codes are unique');
  for (const { code, dependsOn } of CONDITIONS) {
    t.match(code, /^[a-z0-9]+(-[a-z0-9]+)*$/);
    for (const cause of dependsOn) t.ok(codes.includes(cause), `${code} depends on ${cause}`);
  }
  const causesOf = (code: string): readonly string[] =>
    CONDITIONS.find((one) => one.code === code)?.dependsOn ?? [];
  const reaches = (from: string, to: string, seen = new Set<string>()): boolean =>
    causesOf(from).some((next) => next === to || (!seen.has(next) && reaches(next, to, seen.add(next))));
  for (const code of codes) t.notOk(reaches(code, code), `${code} is no consequence of itself`);
});

t.test('the table answers every symptom of the troubleshooting page', async (t) => {
  const page = readFileSync(new URL('../../../ops/docs/troubleshooting.md', import.meta.url), 'utf8');
  const answered = new Set(CONDITIONS.flatMap(({ symptoms }) => symptoms));
  const ours = [...page.matchAll(/^### (.+)$/gm)].map(([, heading = '']) => heading);
  const theirs = [
    'Connection refused',
    'Connection timeout',
    'License mismatch',
    'Invalid signature',
    'Peer already exists',
    'Node limit exceeded',
    'Firewall rules missing',
    'TProxy engine not applying config',
    'IP tunnel not applying config',
    'MACVLAN interface missing',
    'Applied state does not match the database',
  ];
  const noSymptom = ['Collecting debug information', 'Recovery steps', 'Replacing a host'];
  const wanted = [...ours.filter((heading) => !noSymptom.includes(heading)), ...theirs];
  t.ok(ours.includes('Agent not responding'), 'the page was read');
  for (const symptom of wanted) t.ok(answered.has(symptom), symptom);
  for (const symptom of answered) t.ok(wanted.includes(symptom), `${symptom} is on the page`);
});

t.test('readyz: one check a part, not ok while a condition holds it back', async (t) => {
  t.same(readiness(WELL), [
    { name: 'projections', ok: true, detail: 'at position 7' },
    { name: 'bootstrap', ok: true, detail: 'clu_1' },
    { name: 'license', ok: true, detail: 'lic_1 is valid' },
    { name: 'reconciler firewall', ok: true, detail: 'applied' },
  ]);
  const failed = (change: Partial<Facts>) =>
    readiness({ ...WELL, ...change }).flatMap(({ name, ok }) => (ok ? [] : [name]));
  t.same(failed(ILL['reconciler-failed'] ?? {}), ['reconciler firewall']);
  t.same(failed(license('suspended')), ['license']);
  t.same(failed(license('read_only')), [], 'the data plane runs');
  t.same(failed(agent({ caughtUp: false })), ['projections']);
  t.same(failed(peer({ state: 'unreachable' })), [], 'another host does not make this one unready');
  const { license: _, ...bare } = WELL;
  t.same(
    readiness({ ...bare, agent: { ...WELL.agent, bootstrapped: false } }).map(({ ok }) => ok),
    [true, false, false, true],
  );
});

t.test('a silent agent that holds its port is not told to start', async (t) => {
  const remedyWith = (holder: 'arctic' | 'nobody') =>
    evaluate({
      now: WELL.now,
      agent: { url: 'http://localhost:8080', silence: 'connection timeout' },
      ports: [
        { port: 8080, protocol: 'tcp', setting: 'API_PORT', use: 'the API', holder, program: undefined },
      ],
    }).findings[0]?.remedy;
  t.match(remedyWith('nobody'), 'systemctl start');
  t.match(remedyWith('arctic'), /^The agent runs/);
});
