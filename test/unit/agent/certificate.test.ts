import { appendFileSync, copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { watchCertificate } from '../../../src/agent/certificate.ts';
import { readTlsFiles } from '../../../src/settings.ts';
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
