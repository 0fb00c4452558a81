import t from 'tap';
import { concerning, isUndecided, type Outcome, verdictOf } from '../../../cli/setup/verdict.ts';
import type { Finding } from '../../../src/health/contract.ts';
import { remedyText, step } from '../../../src/vocabulary/remedy.ts';
import { matchSnapshot } from '../../snapshot.ts';

const finding = (area: Finding['area'], severity: Finding['severity'], subject?: string): Finding => ({
  code: 'any',
  area,
  severity,
  symptoms: [],
  text: `${area} fault.`,
  remedy: `Mend ${area}.`,
  steps: [step(`Mend ${area}.`)],
  ...(subject === undefined ? {} : { subject }),
});

const service = { id: 'svc_1', name: 'web', exitId: 'peer_2', exit: 'london', destinations: ['10.2.0.0/24'] };
const said = (more: Partial<Outcome>) => {
  const outcome: Outcome = {
    name: 'sydney',
    peers: 2,
    findings: [],
    service: { ...service, onFailure: 'direct' },
  };
  const { works, headline, details } = verdictOf({ ...outcome, ...more });
  return {
    works,
    text: [
      headline,
      ...details.map((one) => (typeof one === 'string' ? one : one.label + remedyText(one.steps))),
    ].join('\n'),
  };
};

t.test('only findings in the way of the new service count', async (t) => {
  const kept = [finding('peers', 'critical', 'london'), finding('reconcilers', 'critical', 'firewall')];
  const others = [
    finding('peers', 'critical', 'tokyo'),
    finding('services', 'info', 'web'),
    finding('API', 'warning'),
    finding('clock', 'warning'),
  ];
  t.same(concerning([...others, ...kept], ['web', 'london']), kept);
});

t.test('a closed carrier port is undecided until the agent has tried the other ways', async (t) => {
  const closed = { ...finding('peers', 'info', 'london'), code: 'peer-carrier-closed' };
  const calledBack = { ...closed, code: 'peer-calls-back' };
  t.ok(isUndecided([closed], ['london'], false));
  t.notOk(isUndecided([closed], ['tokyo'], false));
  t.notOk(isUndecided([{ ...closed, severity: 'critical' }], ['london'], true));
  t.notOk(isUndecided([calledBack], ['london'], false), 'an exit behind NAT causes no wait');
  t.ok(isUndecided([calledBack], ['london'], true));
});

t.test("doctor's cause outweighs its consequences", async (t) => {
  const findings = [finding('services', 'critical', 'web'), finding('peers', 'critical', 'london')];
  const { works, text } = said({ findings, proof: { proved: false, text: 'it failed behind the exit.' } });
  t.equal(works, false);
  t.match(text, /^Failed: .*\nCause: peers fault\.\nFix: Mend peers\.\n.*NOT encrypted/);
  t.notMatch(text, /behind the exit|services fault/);
});

t.test('a failed test fails the verdict; a warning or a test that did not run does not', async (t) => {
  t.same(said({ proof: { proved: false, text: 'refused.' } }), {
    works: false,
    text: 'Not proved: refused.',
  });
  t.match(said({ fault: 'not applied.' }), { works: false, text: /Cause: not applied\.$/ });
  t.match(said({ line: { carried: false, text: 'reset.' } }), { works: false, text: /Cause: reset\.$/ });
  t.match(said({ line: { text: 'Not measured.' } }), { works: true, text: /^Ready: .*\nNot measured\./ });
  t.match(said({ findings: [finding('peers', 'warning', 'london')] }), {
    works: true,
    text: /Review the warning/,
  });
});

t.test('the last lines of setup', async (t) => {
  const outcomes = [
    { peers: 1, service: undefined },
    {},
    { service: { ...service, onFailure: 'reject', hasReverse: false, leftOut: ['fd02::/64'] } },
    { service: { ...service, onFailure: 'reject' }, findings: [finding('peers', 'critical', 'london')] },
    { obstacle: finding('services', 'critical', 'web') },
  ];
  matchSnapshot(t, 'setup/verdicts', outcomes.map((one) => `${said(one).text}\n`).join('\n'));
});

t.test('a firewall that lets no client through fails only a host with clients', async (t) => {
  const firewall = {
    causes: [{ text: 'ufw drops it.', steps: [step('Open it.')] }],
    flag: '--open-firewall',
  };
  t.equal(said({ firewall }).works, true);
  t.match(said({ firewall, hasClients: true }), {
    works: false,
    text: /^Failed: the firewall of sydney lets no client through\.\nCause: ufw drops it\.\nFix: Open it\.\n.* With --open-firewall,/,
  });
});

t.test('a new hub behind a closed firewall fails once, and names the flag', async (t) => {
  const site = { name: 'sydney', hub: 'sydney', networks: [], reached: [], leftOut: [], sharedAddress: null };
  const causes = [{ text: 'ufw drops it.', steps: [step('Open it.')] }];
  const firewall = { causes, flag: '--open-firewall', blocksJoins: true };
  const critical = { ...finding('kernel', 'critical'), code: 'host-firewall-obstructs' };
  for (const findings of [[], [critical]])
    t.match(said({ site, service: undefined, firewall, findings }), {
      works: false,
      text: /^Failed: the firewall of sydney lets no branch join\..* With --open-firewall,/s,
    });
  t.match(said({ site, service: undefined, findings: [critical] }).text, /^Failed: sydney is a member/);
});

t.test('a mapped branch learns which site has kept its subnet', async (t) => {
  const site = { name: 'shop', hub: 'hq', networks: [], reached: [], leftOut: [], sharedAddress: null };
  const text = (sameSubnet: string[]) => said({ site: { ...site, sameSubnet }, findings: [] }).text;
  t.match(text(['paris']), /cannot reach the same subnet at paris\./);
  t.notMatch(text([]), 'same subnet');
});
