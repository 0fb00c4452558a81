/** The certificate that a host makes for its API, unless API_TLS_CERT names another. */
import { existsSync } from 'node:fs';
import { hostname, networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { parseAddress } from '../vocabulary/net/address.ts';
import { writePrivateFile } from './private-file.ts';
import { selfSign } from './self-signed.ts';

export interface CertificatePaths {
  readonly certPath: string;
  readonly keyPath: string;
}

/** A host may have thousands of addresses, and every TLS handshake carries the names. */
const MAX_NAMES = 64;

export const ownCertificatePaths = (configDir: string): CertificatePaths => ({
  certPath: join(configDir, 'api.crt'),
  keyPath: join(configDir, 'api.key'),
});

/** A certificate for the names and addresses of this host. `advertised` is the value of ADVERTISE_ADDRESS. */
export function newCertificate(advertised: string | undefined, now: number): ReturnType<typeof selfSign> {
  const addresses = Object.values(networkInterfaces()).flatMap((all = []) =>
    all.map(({ address }) => address),
  );
  const own = ['localhost', '127.0.0.1', '::1', hostname(), parseAddress(advertised ?? '')?.host ?? ''];
  const names = [...new Set([...own, ...addresses])].filter((name) => /^[\w.:-]+$/.test(name));
  return selfSign(names.slice(0, MAX_NAMES), now);
}

/** Writes a new key and certificate, unless the certificate exists. Returns whether it did. @throws ArcticError */
export function ensureCertificate(
  { certPath, keyPath }: CertificatePaths,
  advertised: string | undefined,
  now: number,
): boolean {
  if (existsSync(certPath)) return false;
  const { cert, key } = newCertificate(advertised, now);
  // The key comes first, so a crash never leaves a certificate without its key.
  writePrivateFile(keyPath, key, { replace: true });
  writePrivateFile(certPath, cert, { replace: false });
  return true;
}
