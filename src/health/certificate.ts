import { X509Certificate } from 'node:crypto';
import type { CertificateFacts } from './facts.ts';

/** What the conditions judge of a certificate (PEM; the first of a chain). Undefined for what is none. */
export function certificateFacts(pem: Buffer): CertificateFacts | undefined {
  try {
    return { expiresAt: Date.parse(new X509Certificate(pem).validTo) };
  } catch {
    return undefined;
  }
}
