/** Decides which certificates of agents the command line accepts. */
import type { ConfigCluster } from '../config/config.ts';
import { isThisHost } from './this-host.ts';

/** The certificate of one connection. */
export interface Shown {
  readonly base: string;
  /** SHA-256, in the form of `openssl x509 -fingerprint`. */
  readonly fingerprint: string;
  /** The code for which the system does not trust it (tls.TLSSocket, "X509 certificate error codes"). */
  readonly fault: string | undefined;
}

/** `changed`: another certificate is pinned for that URL. */
export type Verdict = 'trusted' | 'unknown' | 'changed';

/** Is asked before each request over TLS, while nothing of it has been sent. */
export type Trust = (shown: Shown) => Verdict | Promise<Verdict>;

/** Also reads the forms of browsers and openssl. */
export function parseFingerprint(text: string): string | undefined {
  const digits = text.replace(/^\s*sha-?256(:| fingerprint=)/i, '').replace(/[:\s]/g, '');
  return /^[0-9a-f]{64}$/i.test(digits) ? digits.toUpperCase().replace(/..(?!$)/g, '$&:') : undefined;
}

/**
 * @param clusters those whose credentials the request may carry; the first with a pin for the URL decides
 * @param members the fingerprints that their agents have reported
 */
export function judgeCertificate(
  { base, fingerprint, fault }: Shown,
  clusters: readonly ConfigCluster[] = [],
  members: readonly string[] = [],
): Verdict {
  if (fault === undefined) return 'trusted';
  const pin = clusters.map(({ certificates }) => certificates?.[base]).find((one) => one !== undefined);
  if (pin !== undefined) return pin === fingerprint ? 'trusted' : 'changed';
  // Nobody stands between this host and itself, and few certificates hold 'localhost'.
  if (isThisHost(base) || process.env['NODE_TLS_REJECT_UNAUTHORIZED'] === '0') return 'trusted';
  const pinned = clusters.flatMap(({ certificates = {} }) => Object.values(certificates));
  return [...pinned, ...members].includes(fingerprint) ? 'trusted' : 'unknown';
}

const FAULTS: Readonly<Record<string, string>> = {
  DEPTH_ZERO_SELF_SIGNED_CERT: 'is self-signed',
  CERT_HAS_EXPIRED: 'has expired',
  CERT_NOT_YET_VALID: 'is not valid yet',
  ERR_TLS_CERT_ALTNAME_INVALID: 'is for another name or address',
};

/** Completes "the certificate ...". */
export const faultText = (fault = ''): string => FAULTS[fault] ?? `has no trusted issuer (${fault})`;

export class Distrust extends Error {
  readonly changed: boolean;

  constructor({ fault }: Shown, verdict: Verdict) {
    super(`its certificate ${verdict === 'changed' ? "has changed since 'arctic login'" : faultText(fault)}`);
    this.name = 'Distrust';
    this.changed = verdict === 'changed';
  }
}
