/** The settings of a backup, on a host that may differ from the one that made it. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { readAgentSettings } from '../../../cli/config/agent-settings.ts';
import { type Occupant, planRestoration, writeRestoration } from '../../../cli/files/restored-settings.ts';
import { ensureCertificate, ownCertificatePaths } from '../../../src/identity/own-certificate.ts';

function scene(t: Test, settings: string, hasCertificate = true) {
  const root = t.testdir({ work: { 'trust-roots': { 'root.pub': 'ours' } } });
  const [work, configDir, aside] = [join(root, 'work'), join(root, 'etc'), join(root, 'aside')];
  const tls = `API_TLS_CERT=${root}/elsewhere/cert.pem\nAPI_TLS_KEY=${root}/elsewhere/key.pem\n`;
  writeFileSync(join(work, 'arctic.env'), tls + settings);
  if (hasCertificate) ensureCertificate(ownCertificatePaths(work), undefined, Date.now());
  const env = { CONFIG_DIR: configDir, DATA_DIR: join(root, 'data') };
  return {
    root,
    configDir,
    aside,
    saved: () => readFileSync(join(work, 'api.crt')),
    own(text: string) {
      mkdirSync(join(configDir, 'trust-roots'), { recursive: true });
      writeFileSync(join(configDir, 'arctic.env'), text);
    },
    restore(occupant: Occupant = 'none', given = {}) {
      const restoration = planRestoration(work, readAgentSettings(env), { ...env, ...given }, occupant);
      writeRestoration(restoration, configDir, aside);
      // As the unit reads them.
      return { ...readAgentSettings({ CONFIG_DIR: configDir }), notes: restoration.notes.join('\n') };
    },
  };
}

t.test('a bare host gets settings with which the agent starts', async (t) => {
  const { root, restore, saved } = scene(t, 'DATA_DIR=/srv/old\nPARENT_INTERFACE=gone0\nAPI_PORT=9090\n');
  const { settings, notes } = restore();
  t.match(settings, { apiPort: 9090, dataDir: join(root, 'data'), parentInterface: undefined });
  t.same(settings?.tls?.cert, saved());
  t.notOk(existsSync(join(root, 'elsewhere')), 'the archive chooses no path');
  t.match(notes, /no interface gone0/);
});

t.test('a backup without a certificate gets a new one', async (t) => {
  const { settings, notes } = scene(t, '', false).restore();
  t.ok(settings?.tls);
  t.match(notes, /self-signed.*Prometheus/);
});

t.test("the empty file of 'agent install' does not hide the settings", async (t) => {
  const { own, restore } = scene(t, 'API_PORT=9090\n');
  own('# Settings\n');
  t.match(restore().settings, { apiPort: 9090, tls: Object });
});

t.test('a host whose own settings name a lost certificate gets it back', async (t) => {
  const { own, restore, root, saved } = scene(t, 'API_PORT=9090\n');
  own(`API_TLS_CERT=${root}/tls/a.crt\nAPI_TLS_KEY=${root}/tls/a.key\n`);
  const { settings } = restore('same');
  t.match(settings, { apiPort: 8080, tls: { certPath: `${root}/tls/a.crt` } });
  t.same(settings?.tls?.cert, saved());
});

for (const occupant of ['same', 'other'] as const)
  t.test(`a certificate stays only on the peer that it was made for: ${occupant}`, async (t) => {
    const { own, restore, configDir, aside, saved } = scene(t, '');
    const files = ownCertificatePaths(configDir);
    own(`API_TLS_CERT=${files.certPath}\nAPI_TLS_KEY=${files.keyPath}\n`);
    ensureCertificate(files, undefined, Date.now());
    writeFileSync(join(configDir, 'trust-roots/root.pub'), 'theirs');
    const isOther = occupant === 'other';
    t.equal(restore(occupant).settings?.tls?.cert.equals(saved()), isOther);
    t.equal(existsSync(join(aside, 'api.key')), isOther);
    t.equal(existsSync(join(configDir, 'trust-roots/restored-root.pub')), isOther);
  });

t.test('an address that the host lacks is refused before any change', async (t) => {
  const { restore, configDir } = scene(t, 'API_BIND=192.0.2.77\n');
  t.throws(() => restore(), { message: /API_BIND=192\.0\.2\.77.*Nothing was changed/ });
  t.notOk(existsSync(configDir));
  t.equal(restore('none', { API_BIND: '127.0.0.1' }).settings?.apiBind, '127.0.0.1');
});
