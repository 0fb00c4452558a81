/** The API's TLS options, for the first certificate and for each renewed one. */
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
  ecdhCurve: GROUPS.filter(isAvailable).join(':'),
});
