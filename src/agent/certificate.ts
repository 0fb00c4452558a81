import type { Logger } from 'pino';
import { ensureCertificate, newCertificate, ownCertificatePaths } from '../identity/own-certificate.ts';
import { readTlsFiles, type Settings, type TlsFiles } from '../settings.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { ArcticError } from '../vocabulary/errors.ts';

/** Two polls and the unit's copy of the files (ops/systemd/account.sh) take 30 s at most. */
const POLL_MS = 10_000;

const isSame = (a: TlsFiles, b: TlsFiles): boolean => a.cert.equals(b.cert) && a.key.equals(b.key);

/** The certificate of the settings, or else the host's own. Unusable files of the latter never keep a gateway from starting. */
export function loadCertificate(
  { tls, tlsCopies: copies, configDir, advertiseAddress }: Settings,
  { clock, logger }: { readonly clock: Pick<Clock, 'now'>; readonly logger: Pick<Logger, 'info' | 'warn'> },
): TlsFiles {
  if (tls !== undefined) return { ...tls };
  const paths = ownCertificatePaths(configDir);
  try {
    if (ensureCertificate(paths, advertiseAddress, clock.now()))
      logger.info({ path: paths.certPath }, 'created a certificate for the API');
    return readTlsFiles(paths.certPath, paths.keyPath, copies);
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    logger.warn({ reason: error.message }, 'the API uses a temporary certificate until the agent stops');
    const { cert, key } = newCertificate(advertiseAddress, clock.now());
    return { ...paths, copies, cert: Buffer.from(cert), key: Buffer.from(key) };
  }
}

/**
 * Calls `renew` when the files hold another valid pair at two polls in a row: a tool may still be appending the chain at the
 * first. Polling also sees a replaced symbolic link or mount. The result stops the watch.
 */
export function watchCertificate(
  initial: TlsFiles,
  { clock, logger }: { readonly clock: Pick<Clock, 'after'>; readonly logger: Pick<Logger, 'info' | 'warn'> },
  renew: (tls: TlsFiles) => void,
): () => void {
  let [served, seen] = [initial, initial];
  let fault: string | undefined;
  let cancel = clock.after(POLL_MS, poll);

  function poll(): void {
    cancel = clock.after(POLL_MS, poll);
    try {
      const before = seen;
      seen = readTlsFiles(initial.certPath, initial.keyPath, initial.copies);
      fault = undefined;
      if (isSame(seen, served) || !isSame(seen, before)) return;
      renew(seen);
      served = seen;
      logger.info({ path: served.certPath }, 'the API serves the renewed certificate');
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      if (reason !== fault)
        logger.warn({ reason }, 'cannot load the certificate; the API keeps the previous one');
      fault = reason;
    }
  }
  return () => cancel();
}
