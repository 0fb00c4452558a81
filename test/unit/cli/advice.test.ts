/** Advice fits the role and the credential of the host that prints it. */
import { spawnSync } from 'node:child_process';
import t from 'tap';
import { foldCommand } from '../../../cli/setup/by-hand.ts';
import { withCredential } from '../../../cli/text/advice.ts';
import { isBehindNat } from '../../../projections/desired/site-networks.ts';
import { fitRemedy, ownRoleOf } from '../../../src/health/advice.ts';
import { evaluate } from '../../../src/health/evaluate.ts';
import { hostFacts } from '../../../src/health/host.ts';

const MEMBERS = [
  { id: 'peer_hq', name: 'hq' },
  { id: 'peer_shop', name: 'shop', role: 'limited' },
];
const at = (peer: string) => ({ now: 0, ownRole: ownRoleOf(MEMBERS, peer) });

t.test('a limited member names the host that may run a command', async (t) => {
  const remedyAt = (peer: string) =>
    evaluate({ ...at(peer), admission: { closed: false, tooOld: [] } }).findings[0]?.remedy;
  t.match(remedyAt('peer_shop'), /^This host is a limited member, so run 'arctic cluster close' on hq\./);
  t.match(remedyAt('peer_hq'), /^Run 'arctic cluster close'/);
  for (const [command, isOwn] of [
    ['peers update peer_shop --uplinks wan0', true],
    ['peers list', true],
    ['cluster sync', true],
    ['peers update peer_shop --role full', false],
    ['peers update peer_hq --address HOST:PORT', false],
    ['peers invite --replace peer_x', false],
    ['services reverse svc_x', false],
    ['license install FILE', false],
  ] as const) {
    const remedy = `Run 'arctic ${command}'.`;
    t.equal(fitRemedy(remedy, at('peer_shop')) === remedy, isOwn, command);
  }
});

t.test('a remedy with systemd names the commands for a container', async (t) => {
  const remedyOf = (isInContainer: boolean) =>
    evaluate({
      now: 0,
      host: { ...hostFacts('/'), isInContainer, clockSynchronised: true },
      agent: { url: 'https://localhost:8080', silence: 'connection refused' },
    }).findings.find(({ code }) => code === 'agent-silent')?.remedy;
  t.match(remedyOf(true), /systemctl start arctic.*'docker compose restart' and 'docker compose logs'/);
  t.match(remedyOf(false), /run 'arctic setup'\.$/);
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

t.test('a command that needed the recovery token passes it on', async (t) => {
  const fit = (text: string) => withCredential(text, { text: () => '/t' });
  const flag = '--recovery-token-file /t';
  t.equal(
    fit("add one again: arctic peers add 10.0.0.2:8080; if no member is left, run 'arctic cluster resume'."),
    `add one again: arctic peers add 10.0.0.2:8080 ${flag}; if no member is left, run 'arctic cluster resume ${flag}'.`,
  );
  for (const text of [
    `Run 'arctic status ${flag}'.`,
    "Run 'arctic agent upgrade'.",
    'the table arctic peers use',
  ])
    t.equal(fit(text), text);
  t.equal(withCredential("'arctic status'", { text: () => undefined }), "'arctic status'");
});

t.test('a peer is behind NAT if it came from a public address that it does not have', async (t) => {
  const address = '192.168.1.2:8080';
  t.ok(isBehindNat({ address, endpoints: [`https://${address}`, 'https://198.51.100.7:8080'] }));
  t.notOk(isBehindNat({ address, endpoints: [`https://${address}`, 'https://10.0.0.2:8080'] }));
  t.notOk(isBehindNat({ address: '198.51.100.7:8080', endpoints: ['https://198.51.100.7:8080'] }));
});

t.test('a long command fits the screen, and the shell reads the same words', async (t) => {
  const command = `printf '<%s>' --set API_TLS_CERT=/etc/arctic/api.crt --customer 'Acme '\\''s shop' ${'--name x '.repeat(9)}end`;
  const folded = foldCommand(command, 40);
  t.ok(
    `  ${folded}`.split('\n').every(({ length }) => length < 40),
    folded,
  );
  const words = (line: string) => spawnSync('sh', ['-c', line], { encoding: 'utf8' }).stdout;
  t.equal(words(folded), words(command));
  t.match(words(folded), "<Acme 's shop>");
});
