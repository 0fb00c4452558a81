import { readFileSync } from 'node:fs';
import t from 'tap';
import { agent, ILL, license, NOW, PEER, peer, UPLINK, WELL } from '../../../fixtures/conditions.ts';
import { FAILURES, transportFailure } from '../../../src/gossip/failures.ts';
import { evaluate, readiness } from '../../../src/health/evaluate.ts';
import type { Facts } from '../../../src/health/facts.ts';
import { CONDITIONS } from '../../../src/health/table.ts';
import { problemOf } from '../../../src/vocabulary/problems.ts';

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
  t.has(found?.steps[0], { command: 'systemctl start arctic', host: PEER.name, right: 'root' });
  t.end();
});

t.test('each refusal of a handshake has its remedy, however it is worded', async (t) => {
  for (const [{ reason }, remedy] of [
    [FAILURES.licenseMismatch, /'arctic license status'/],
    [FAILURES.invalidSignature, /has a different key/],
    [FAILURES.nodeLimit, /'arctic peers delete PEER'/],
    [FAILURES.remoteNotBootstrapped, /'arctic restore FILE'/],
    [transportFailure('refused'), /'systemctl start arctic'/],
    [transportFailure('timeout'), /Look for a firewall or NAT/],
  ] as const)
    t.match(
      evaluate({ ...WELL, ...peer({ state: 'unreachable', reason: 'reworded', reasonCode: reason.code }) })
        .findings[0]?.remedy,
      remedy,
    );
});

t.test('a consequence is not shown beside its cause', async (t) => {
  const codes = (change: Partial<Facts>) => evaluate({ ...WELL, ...change }).findings.map(({ code }) => code);
  t.same(codes({ ...ILL['agent-silent'], ...ILL['port-taken'] }), ['port-taken']);
  t.same(
    codes(peer({ state: 'unreachable', tried: { ...PEER.tried, api: 'refused', carrier: 'refused' } })),
    ['peer-unreachable'],
  );
  const other = { ...PEER, name: 'paris', isCutOff: true, tried: { ...PEER.tried, carrier: 'refused' } };
  t.same(
    codes({ peers: [{ ...PEER, state: 'unreachable' }, other] }),
    ['peer-unreachable', 'peer-carrier-closed'],
    'of the same peer only',
  );
});

t.test('a branch has no warning to record for the lag of another branch', async (t) => {
  const severities = (change: Parameters<typeof peer>[0]) =>
    evaluate({ ...WELL, ...peer({ lag: 7_000, ...change }) }).findings.map(({ severity }) => severity);
  t.same(severities({}), ['warning']);
  t.same(severities({ isUnrelated: true }), ['info']);
  t.same(severities({ isUnrelated: true, state: 'pending', reasonCode: 'unreported' }), []);
});

t.test("a closed carrier port is only a note while links can use the API's port", async (t) => {
  const tried = { ...PEER.tried, carrier: 'connection timeout' };
  const severityOf = (facts: Partial<Facts>) =>
    evaluate({ ...WELL, ...facts }).findings.find(({ code }) => code === 'peer-carrier-closed')?.severity;
  t.equal(severityOf(peer({ isMissed: true, tried })), 'info');
  for (const isMissed of [true, false])
    t.equal(severityOf(peer({ isMissed, isCutOff: true, tried })), 'critical');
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
    text: /no longer exists: its address now belongs to tokyo/,
    remedy: /'arctic peers replace peer_old'/,
  });
  t.match(remedyOf([{ ...old, address: '10.0.0.1:8080' }]), { text: /its address now belongs to this host/ });
  t.match(remedyOf([{ ...old, name: PEER.name }, PEER]), { text: /to a new peer with the same name/ });
  t.match(remedyOf([old]), {
    remedy: /'arctic peers add \S+ --replace peer_old'/,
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
        t.match(said, heardBy ? /in contact with tokyo/ : /arctic peers list/);
        t.notMatch(said, /peers delete|replace|no longer exists/);
      }
});

t.test('an indirect peer is reached through the member that passes requests on', async (t) => {
  // This host has heard the peer itself until a moment ago.
  const far = { ...PEER, id: 'peer_far', name: 'far', heardBy: ['peer_here'], reachedThrough: [PEER.id] };
  const said = (state: string) =>
    JSON.stringify(evaluate({ ...WELL, peers: [{ ...far, state, reachedBy: 'member' }, PEER] }).findings);
  t.match(said('active'), 'reaches far only through tokyo.');
  t.match(said('unreachable'), 'from the entry to tokyo, and one from tokyo to the exit');
});

t.test('the table is sound', async (t) => {
  const codes = CONDITIONS.map(({ code }) => code);
  t.equal(new Set(codes).size, codes.length, 'codes are unique');
  for (const code of codes) t.match(code, /^[a-z0-9]+(-[a-z0-9]+)*$/);
  const causesOf = (code: string): readonly string[] => problemOf(code).hiddenBy ?? [];
  const reaches = (from: string, to: string, seen = new Set<string>()): boolean =>
    causesOf(from).some((next) => next === to || (!seen.has(next) && reaches(next, to, seen.add(next))));
  for (const code of codes) t.notOk(reaches(code, code), `${code} is no consequence of itself`);
});

t.test('the table answers every symptom of the troubleshooting page', async (t) => {
  const page = readFileSync(new URL('../../../ops/docs/troubleshooting.md', import.meta.url), 'utf8');
  const answered = new Set(CONDITIONS.flatMap(({ symptoms = [] }) => symptoms));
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
  const noSymptom = [
    'The agent refuses plain HTTP',
    'Collecting debug information',
    'Read the rules',
    'Recovery steps',
    'Replacing a host',
  ];
  const wanted = [...ours.filter((heading) => !noSymptom.includes(heading)), ...theirs];
  t.ok(ours.includes('Agent not responding'), 'the page was read');
  for (const symptom of wanted) t.ok(answered.has(symptom), symptom);
  for (const symptom of answered) t.ok(ours.includes(symptom), `${symptom} is a heading`);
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
  t.match(remedyWith('arctic'), /^First fix .* The agent itself is running/);
});

t.test('a majority of the clocks decides which host turns on NTP', async (t) => {
  function hostsOfFix(...skews: number[]) {
    const peers = skews.map((clockSkewMs, at) => ({ ...PEER, name: `p${at}`, clockSkewMs }));
    const found = evaluate({ ...WELL, peers }).findings.find(({ code }) => code === 'peer-clock-skew');
    return found?.steps.map(({ host }) => host);
  }
  t.strictSame(hostsOfFix(-90_000, 20), ['p0']);
  t.strictSame(hostsOfFix(90_000, 90_020), [null]);
  t.strictSame(hostsOfFix(90_000), [null, 'p0']);
});
