import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { appendFileSync, copyFileSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { loadCertificate, watchCertificate } from '../../../src/agent/certificate.ts';
import { selfSign } from '../../../src/identity/self-signed.ts';
import { readSettings, readTlsFiles } from '../../../src/settings.ts';
import { temporaryDirectory } from '../events/given-log.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

t.test('only a valid pair that has stopped changing replaces the certificate', async (t) => {
  const fixture = (name: string) => join(import.meta.dirname, '../api/tls', name);
  const directory = temporaryDirectory(t);
  const [cert, key] = [join(directory, 'crt'), join(directory, 'key')];
  copyFileSync(fixture('test.crt'), cert);
  copyFileSync(fixture('test.key'), key);
  const clock = new VirtualClock();
  const [served, warnings]: [string[], unknown[]] = [[], []];
  const logger = { info: () => {}, warn: (fields: unknown) => void warnings.push(fields) };
  t.teardown(
    watchCertificate(readTlsFiles(cert, key), { clock, logger }, (tls) => served.push(String(tls.cert))),
  );

  writeFileSync(cert, '');
  await clock.advance(60_000);
  copyFileSync(fixture('renewed.crt'), cert);
  await clock.advance(60_000);
  t.match(warnings, { length: 2, 0: { reason: /^API_TLS_CERT/ }, 1: { reason: /^API_TLS_KEY/ } });
  copyFileSync(fixture('renewed.key'), key);
  await clock.advance(10_000);
  appendFileSync(cert, readFileSync(fixture('test.crt')));
  await clock.advance(120_000);
  t.same(served, [readFileSync(cert, 'utf8')]);
});

t.test('an agent makes its certificate once, and starts even if the files are unusable', async (t) => {
  const CONFIG_DIR = temporaryDirectory(t);
  const warnings: unknown[] = [];
  const logger = { info: () => {}, warn: (fields: unknown) => void warnings.push(fields) };
  const settings = readSettings({ CONFIG_DIR, ADVERTISE_ADDRESS: 'hq.example:8080' });
  const load = () => loadCertificate(settings, { clock: Date, logger });
  const { cert, certPath, keyPath } = load();
  t.same([load().cert, statSync(keyPath).mode & 0o777, warnings], [cert, 0o600, []]);
  for (const name of ['-verify_hostname=hq.example', '-verify_ip=127.0.0.1', '-verify_ip=::1'])
    t.match(String(execFileSync('openssl', ['verify', name, '-CAfile', certPath, certPath])), ': OK');
  writeFileSync(keyPath, 'damaged');
  t.notSame(new X509Certificate(load().cert).toString(), String(cert));
  t.same([warnings.length, readFileSync(certPath)], [1, cert]);
});

t.test('a certificate is valid for ten years, whatever the clock says', async (t) => {
  const years = (now: number) => {
    const { validFromDate, validToDate } = new X509Certificate(selfSign(['localhost'], now).cert);
    return [validFromDate.getUTCFullYear(), validToDate.getUTCFullYear()];
  };
  t.same(
    [years(0), years(Date.UTC(2045, 5))],
    [
      [2026, 2036],
      [2045, 2055],
    ],
  );
});
