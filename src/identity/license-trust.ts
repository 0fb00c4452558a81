import type { Log } from '../../events/log/contract.ts';
import type { LicenseDocumentView } from '../../projections/views.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { verifyLicense } from './license.ts';
import type { TrustRoot } from './trust-roots.ts';

/** How long a root that was put into `trust-roots/`, or taken out, goes unnoticed, ms. Reading the directory takes 0.1 ms. */
const LOOK_EVERY = 10_000;

/** Whom this host believes when it is shown a license. */
export interface LicenseTrust {
  /** Whether the license is this host's customer's, and signed by one who is trusted now. */
  readonly trusts: (license: LicenseDocumentView) => boolean;
  /** Tells when other roots are trusted than before. Returns the way to end it. */
  readonly watch: (changed: () => void) => () => void;
}

export interface LicenseTrustDeps {
  /** Reads the roots anew; throws where one of them is refused. */
  readonly trustRoots: () => readonly TrustRoot[];
  readonly log: Pick<Log, 'origin' | 'read'>;
  readonly clock: Pick<Clock, 'after'>;
}

export function createLicenseTrust({ trustRoots, log, clock }: LicenseTrustDeps): LicenseTrust {
  let known: string | undefined;
  /**
   * Whose license this host was bootstrapped with. An issuer has other customers, and a member that has the license of one of them
   * can write it into the log.
   */
  const customer = (): string | undefined => {
    if (known !== undefined) return known;
    const [first] = log.read({ origin: log.origin, types: ['license.installed'], limit: 1 });
    if (first?.type === 'license.installed') known = first.data.license.customer_id;
    return known;
  };
  const fingerprint = (): string | undefined => {
    try {
      return trustRoots()
        .map(({ publicKey }) => Buffer.from(publicKey).toString('base64'))
        .join(' ');
    } catch {
      // Half written, or refused: `arctic doctor` says so. What was trusted stays until the roots can be read.
      return undefined;
    }
  };
  return {
    trusts(license) {
      if (license.customer_id !== customer()) return false;
      try {
        verifyLicense(license, trustRoots());
        return true;
      } catch {
        return false;
      }
    },
    watch(changed) {
      let last = fingerprint();
      let cancel = (): void => {};
      const look = (): void => {
        const now = fingerprint();
        if (now !== undefined && now !== last) {
          last = now;
          changed();
        }
        cancel = clock.after(LOOK_EVERY, look);
      };
      cancel = clock.after(LOOK_EVERY, look);
      return () => cancel();
    },
  };
}

/** SPEC section 8: a host that holds licenses and trusts none of them does not start. */
export function requireSoundLicense(
  views: {
    readonly license: () => LicenseDocumentView | undefined;
    readonly untrustedLicense: () => { readonly license: LicenseDocumentView } | undefined;
  },
  trustRoots: () => readonly TrustRoot[],
): void {
  const roots = trustRoots();
  const latest = views.untrustedLicense()?.license;
  if (views.license() !== undefined || latest === undefined) return;
  verifyLicense(latest, roots);
  throw new ArcticError(
    'LICENSE_MISMATCH',
    `license ${latest.license_id} belongs to ${latest.customer_id}, but this host was not bootstrapped for that customer. This host has no other license that it trusts.`,
  );
}
