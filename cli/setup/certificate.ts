/** The certificate of the API, as `arctic setup` offers it. */
import { spawnSync } from 'node:child_process';
import { createPrivateKey, generateKeyPairSync, randomUUID, X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import { dirname, join } from 'node:path';
import { writePrivateFile } from '../../src/identity/private-file.ts';
import { configurationFailure, systemReason } from '../failure.ts';
import type { Fault } from './checks.ts';

interface Files {
  readonly cert: string;
  readonly key: string;
}

export type TlsAnswer = Files | 'self-signed';

/** Nothing renews a self-signed certificate. */
const VALID_DAYS = 3_650;

export const tlsFiles = (tls: TlsAnswer, configDir: string): Files =>
  tls === 'self-signed' ? { cert: join(configDir, 'api.crt'), key: join(configDir, 'api.key') } : tls;

export const canSelfSign = (): boolean => spawnSync('openssl', ['version']).status === 0;

export function certificateFault(cert: string, key?: string): Fault {
  let reading = `${cert} is not a certificate in PEM format.`;
  try {
    const certificate = new X509Certificate(readFileSync(cert, 'utf8'));
    if (key === undefined) return undefined;
    reading = `${key} is not a usable private key. The key must be in PEM format and have no passphrase.`;
    return certificate.checkPrivateKey(createPrivateKey(readFileSync(key)))
      ? undefined
      : `the private key ${key} does not match the certificate ${cert}.`;
  } catch (error) {
    return error instanceof Error && 'path' in error
      ? `cannot read ${error.path}: ${systemReason(error)}.`
      : reading;
  }
}

/** Makes a certificate for every name and address of this host, unless one exists. Returns whether it did. */
export function selfSign({ cert, key }: Files, advertisedHost: string | undefined): boolean {
  if (existsSync(cert)) return false;
  mkdirSync(dirname(key), { recursive: true, mode: 0o700 });
  if (!existsSync(key)) {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writePrivateFile(key, privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(), { replace: false });
  }
  const addresses = Object.values(networkInterfaces()).flatMap((all = []) =>
    all.map(({ address }) => address),
  );
  const names = [...new Set(['localhost', hostname(), advertisedHost ?? '', ...addresses])]
    .filter((name) => /^[\w.:-]+$/.test(name))
    .map((name) => `${isIP(name) === 0 ? 'DNS' : 'IP'}:${name}`);
  // Clients that trust several hosts tell their certificates apart by the subject.
  const subject = `/O=Arctic/CN=${randomUUID()}`;
  const { status, stdout, stderr } = spawnSync(
    'openssl',
    [
      ...['req', '-x509', '-new', '-key', key, '-days', String(VALID_DAYS), '-subj', subject],
      ...['-addext', `subjectAltName=${names.join(',')}`, '-addext', 'basicConstraints=critical,CA:FALSE'],
    ],
    { encoding: 'utf8' },
  );
  if (status !== 0)
    throw configurationFailure(
      `openssl could not make ${cert}: ${stderr?.trim() ?? 'it did not start'}. Give --tls-cert and --tls-key instead.`,
    );
  writePrivateFile(cert, stdout, { replace: false });
  return true;
}
