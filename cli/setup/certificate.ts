/** A certificate of the operator's own for the API. Without one, the agent makes its own. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { systemReason } from '../failure.ts';
import type { Fault } from './checks.ts';

export interface TlsAnswer {
  readonly cert: string;
  readonly key: string;
}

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
