import { connect } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { certificateFacts } from '../../src/health/certificate.ts';
import type { CertificateFacts } from '../../src/health/facts.ts';
import { lookupAnyFamily } from '../client/lookup.ts';

const PATIENCE_MS = 3_000;

/** The certificate that the running agent presents, which may be older than its file; undefined without an answer over TLS. */
export function servedCertificate(url: string): Promise<CertificateFacts | undefined> {
  const { hostname, port } = urlToHttpOptions(new URL(url));
  return new Promise((resolve) => {
    // Nothing is sent, and an invalid certificate is the one to report.
    const socket = connect({
      host: hostname ?? '',
      port: Number(port ?? 443),
      lookup: lookupAnyFamily,
      rejectUnauthorized: false,
    });
    const end = (raw?: Buffer): void => {
      socket.destroy();
      resolve(raw && certificateFacts(raw));
    };
    socket.setTimeout(PATIENCE_MS, end);
    socket.on('error', () => end());
    socket.once('secureConnect', () => end(socket.getPeerX509Certificate()?.raw));
  });
}
