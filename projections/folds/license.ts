import type { EventData } from '../../events/catalogue.ts';
import { canonicalJson } from '../../events/proof/canonical.ts';
import type { PeerId } from '../../src/vocabulary/brand.ts';
import { sha256 } from '../digest.ts';
import type { LicenseDocumentView, UntrustedLicense } from '../views.ts';

/** Whether a license is signed by one whom this host trusts. Without roots to ask, as in an offline replay, every one is. */
export type Trusts = (license: LicenseDocumentView) => boolean;
export const TRUSTS_ALL: Trusts = () => true;

interface Installed {
  readonly license: LicenseDocumentView;
  readonly by: Set<PeerId>;
  /** What `trusts` said; undefined: it was not asked yet. */
  trusted: boolean | undefined;
}

/**
 * All licenses that were ever installed. In force is the latest issued that this host trusts: whoever installed one had its own
 * roots, and a member may have invented them. So hosts with different roots may obey different licenses; what they hold, and the
 * digest of it, is the same.
 */
export class Licenses {
  readonly #trusts: Trusts;
  readonly #installed = new Map<string, Installed>();
  #latestFirst: readonly Installed[] | undefined;
  /** Undefined: to be found anew. */
  #found: { readonly inForce: Installed | undefined } | undefined;
  #before: Installed | undefined;

  constructor(trusts: Trusts) {
    this.#trusts = trusts;
  }

  apply(license: EventData['license.installed']['license'], by: PeerId): void {
    const key = canonicalJson(license);
    const known = this.#installed.get(key);
    if (known === undefined) {
      this.#installed.set(key, {
        license: license as object as LicenseDocumentView,
        by: new Set([by]),
        trusted: undefined,
      });
      this.#latestFirst = undefined;
    } else {
      known.by.add(by);
      // Installed again, perhaps because its root is here now.
      known.trusted = undefined;
    }
    this.#found = undefined;
  }

  /** The roots of this host are others than they were. */
  reconsider(): void {
    for (const one of this.#installed.values()) one.trusted = undefined;
    this.#found = undefined;
  }

  inForce(): LicenseDocumentView | undefined {
    return this.#find()?.license;
  }

  /** The latest issued, when that is not trusted here. */
  untrusted(): UntrustedLicense | undefined {
    const [latest] = this.#ordered();
    return latest === undefined || latest === this.#find()
      ? undefined
      : { license: latest.license, installed_by: [...latest.by].sort() };
  }

  digest(): string {
    const l = this.#ordered()[0]?.license;
    return sha256(JSON.stringify(l ? [l.license_id, l.issued_at, l.signature] : null));
  }

  dump(): unknown {
    return [...this.#installed.values()].map(({ license, by }) => [license, [...by]]);
  }

  load(from: unknown): void {
    for (const [license, by] of from as [EventData['license.installed']['license'], PeerId[]][])
      for (const one of by) this.apply(license, one);
  }

  #find(): Installed | undefined {
    if (this.#found !== undefined) return this.#found.inForce;
    const trusted = this.#ordered().find((one) => {
      one.trusted ??= this.#trusts(one.license);
      return one.trusted;
    });
    // A root taken away by mistake must not stop a host that runs; at the next start nothing vouches for its license any more.
    this.#before = trusted ?? this.#before;
    this.#found = { inForce: this.#before };
    return this.#before;
  }

  #ordered(): readonly Installed[] {
    this.#latestFirst ??= [...this.#installed]
      .sort(([a, { license: one }], [b, { license: other }]) => compare(other, one) || compareText(b, a))
      .map(([, installed]) => installed);
    return this.#latestFirst;
  }
}

/** By time of issue, then id; the signature decides between documents that should not both exist. */
const compare = (a: LicenseDocumentView, b: LicenseDocumentView): number =>
  Date.parse(a.issued_at) - Date.parse(b.issued_at) ||
  compareText(a.license_id, b.license_id) ||
  compareText(a.signature, b.signature);
const compareText = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);
