/** The certificate authorities that the command line trusts. Node alone knows only its own list and NODE_EXTRA_CA_CERTS. */
import { readFileSync } from 'node:fs';
import { createSecureContext, rootCertificates, type SecureContext } from 'node:tls';

/** The system's bundle on Debian, Red Hat, SUSE, and Alpine or macOS. */
const BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

function certificatesIn(path: string | undefined): readonly string[] {
  try {
    return (
      readFileSync(path ?? '', 'latin1').match(
        /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g,
      ) ?? []
    );
  } catch {
    return [];
  }
}

function load(): SecureContext {
  const { SSL_CERT_FILE: named, NODE_EXTRA_CA_CERTS: extra } = process.env;
  const all = [...rootCertificates, ...[extra, ...(named ? [named] : BUNDLES)].flatMap(certificatesIn)];
  // Most are in several lists, and parsing them is the cost.
  return createSecureContext({ ca: [...new Map(all.map((pem) => [pem.replace(/\s/g, ''), pem])).values()] });
}

let loaded: SecureContext | undefined;

/** Loading takes some 20 ms, once a process. */
export function trustedAuthorities(): SecureContext {
  loaded ??= load();
  return loaded;
}
