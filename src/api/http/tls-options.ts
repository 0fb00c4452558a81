/** The API's TLS options, for the first certificate and for each renewed one. */
import { constants } from 'node:crypto';
import { createSecureContext, type SecureContextOptions } from 'node:tls';

/**
 * The client chooses the group, and a stranger's budget charges every handshake alike. OpenSSL's defaults include P-521, and before 3.5
 * also ffdhe8192, which takes the main thread about 0.2 s.
 */
const GROUPS = ['X25519MLKEM768', 'X25519', 'P-256', 'P-384'];

/** OpenSSL refuses a whole list if its version or its FIPS mode lacks one group. */
function isAvailable(ecdhCurve: string): boolean {
  try {
    createSecureContext({ ecdhCurve });
    return true;
  } catch {
    return false;
  }
}

export const tlsOptionsOf = (pair: SecureContextOptions): SecureContextOptions => ({
  ...pair,
  minVersion: 'TLSv1.2',
  // A second hello would cost a signature that no limit counts.
  secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
  ecdhCurve: GROUPS.filter(isAvailable).join(':'),
});
