/** Advice fits the role and the credential of the host that prints it. */
import t from 'tap';
import { fitToAsker } from '../../../cli/text/advice.ts';
import { stepLines } from '../../../cli/text/steps.ts';
import { ILL } from '../../../fixtures/conditions.ts';
import { isBehindNat } from '../../../projections/desired/site-networks.ts';
import { ownRoleOf } from '../../../src/health/advice.ts';
import { evaluate } from '../../../src/health/evaluate.ts';
import { hostFacts } from '../../../src/health/host.ts';
import { asOperator, asRoot, on, step } from '../../../src/vocabulary/remedy.ts';

const MEMBERS = [
  { id: 'peer_hq', name: 'hq' },
  { id: 'peer_shop', name: 'shop', role: 'limited' },
];
const at = (peer: string) => ({ now: 0, ownRole: ownRoleOf(MEMBERS, peer) });

t.test('a limited member names the host that may run a command', async (t) => {
  const remedyAt = (peer: string) =>
    evaluate({ ...at(peer), ...ILL['log-share-low'] }).findings.find(({ code }) => code === 'log-share-low')
      ?.remedy;
  t.match(remedyAt('peer_shop'), "Renew its quota (on hq): 'arctic peers update");
  t.match(remedyAt('peer_hq'), "Renew its quota: 'arctic peers update");
});

t.test('a container gets its own commands in place of those for systemd', async (t) => {
  const commandsOf = (isInContainer: boolean) =>
    evaluate({
      now: 0,
      host: { ...hostFacts('/'), isInContainer, clockSynchronised: true },
      agent: { url: 'https://localhost:8080', silence: 'connection refused' },
    })
      .findings.find(({ code }) => code === 'agent-silent')
      ?.steps.map(({ command }) => command);
  t.same(commandsOf(true), ['docker compose start', 'docker compose logs --tail 50', 'arctic setup']);
  t.same(commandsOf(false), ['systemctl start arctic', 'journalctl -u arctic -n 50', 'arctic setup']);
});

t.test('only the only full member misses a backup', async (t) => {
  const codes = (facts: Parameters<typeof evaluate>[0]) =>
    evaluate(facts).findings.map(({ code, severity }) => `${code} ${severity}`);
  t.same(codes({ ...at('peer_hq'), hasBackup: false }), ['no-backup warning']);
  t.same(codes({ ...at('peer_hq'), hasBackup: true }), []);
  t.same(codes({ ...at('peer_shop'), hasBackup: false }), []);
  const ownRole = ownRoleOf([...MEMBERS, { id: 'peer_dr', name: 'dr' }], 'peer_hq');
  t.same(codes({ now: 0, ownRole, hasBackup: false }), []);
});

const STEPS = [
  step('Wait.'),
  asOperator('Continue without the events.', 'arctic cluster resume'),
  asRoot('Upgrade the agent.', 'arctic agent upgrade'),
  on('hq', asOperator('Watch the progress.', 'arctic status')),
];

t.test('the recovery token is passed on to the commands that ask this agent', async (t) => {
  t.same(
    fitToAsker(STEPS, { tokenFile: '/my token' }).map(({ command }) => command),
    [
      null,
      "arctic cluster resume --recovery-token-file '/my token'",
      'arctic agent upgrade',
      'arctic status',
    ],
  );
  t.same(fitToAsker(STEPS, {}), STEPS);
});

t.test('the steps for another host name it, and each command has its own line', async (t) => {
  t.same(stepLines(fitToAsker(STEPS, { farHost: 'shop' }), 40).split('\n'), [
    'Fix: Wait.',
    '     Continue without the events (on',
    '     shop):',
    '       arctic cluster resume',
    '     Upgrade the agent (on shop, as',
    '     root):',
    '       arctic agent upgrade',
    '     Watch the progress (on hq):',
    '       arctic status',
  ]);
});

t.test('a peer is behind NAT if it came from a public address that it does not have', async (t) => {
  const address = '192.168.1.2:8080';
  t.ok(isBehindNat({ address, endpoints: [`https://${address}`, 'https://198.51.100.7:8080'] }));
  t.notOk(isBehindNat({ address, endpoints: [`https://${address}`, 'https://10.0.0.2:8080'] }));
  t.notOk(isBehindNat({ address: '198.51.100.7:8080', endpoints: ['https://198.51.100.7:8080'] }));
});
