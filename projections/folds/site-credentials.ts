import type { AnyEvent } from '../../events/envelope.ts';
import type { ClientId, PeerId } from '../../src/vocabulary/brand.ts';
import type { StampReader, StampWriter } from '../snapshots/snapshot-codec.ts';
import type { Collection, CredentialView } from '../views.ts';
import { Credentials } from './credentials.ts';
import type { Stamp } from './stamp.ts';

/**
 * The credentials of the cluster together with those that limited members wrote. The events of each limited member have a fold of
 * their own, so they cannot touch another's credential by naming its id.
 */
export class SiteCredentials {
  readonly #cluster: Credentials;
  readonly #isLimited: (peer: PeerId) => boolean;
  readonly #sites = new Map<PeerId, Credentials>();

  constructor(cluster: Credentials, isLimited: (peer: PeerId) => boolean) {
    this.#cluster = cluster;
    this.#isLimited = isLimited;
  }

  apply(event: AnyEvent, stamp: Stamp): void {
    this.#site(stamp.origin).apply(event, stamp);
  }

  /** Of two sites that wrote one id, `local` has the credential, and else the one with the lower id. */
  get(id: ClientId, local?: PeerId): CredentialView | undefined {
    const row = this.#cluster.get(id) ?? this.#ofSite(id, local);
    if (row === undefined) return undefined;
    const other = this.#cluster.get(id) === undefined ? this.#cluster : this.#sites.get(row.made_by);
    const { revoked_hlc, name, version = 0 } = other?.notesOn(id) ?? {};
    const previous = row.previous.filter(
      ({ made_by }) => made_by === row.made_by || !this.#isLimited(made_by),
    );
    const isBound = this.#isLimited(row.made_by);
    if (version === 0 && !isBound && previous.length === row.previous.length) return row;
    return {
      ...row,
      ...(name !== undefined && { name }),
      ...(isBound && { site: row.made_by, shared: false }),
      previous,
      revoked: row.revoked || revoked_hlc !== undefined,
      revoked_hlc: row.revoked_hlc ?? revoked_hlc,
      version: row.version + version,
    };
  }

  /** As one host sees them. */
  at(local: PeerId | undefined): Collection<ClientId, CredentialView> {
    const list = (): readonly CredentialView[] => {
      const rows = [this.#cluster, ...this.#sites.values()].flatMap((one) => one.list());
      const all = [...new Set(rows.map(({ client_id }) => client_id))].flatMap(
        (id) => this.get(id, local) ?? [],
      );
      if (this.#sites.size === 0) return all;
      return all.sort((a, b) => (a.created_hlc + a.client_id < b.created_hlc + b.client_id ? -1 : 1));
    };
    return {
      get: (id) => this.get(id, local),
      list,
      get size() {
        return list().length;
      },
    };
  }

  dump(stamps: StampWriter): unknown[] {
    return [...this.#sites].map(([site, credentials]) => [site, credentials.dump(stamps)]);
  }

  load(from: readonly unknown[], stamps: StampReader): void {
    for (const [site, rows] of from as readonly [PeerId, unknown[]][]) this.#site(site).load(rows, stamps);
  }

  #ofSite(id: ClientId, local: PeerId | undefined): CredentialView | undefined {
    const rows = [...this.#sites.values()].flatMap((one) => one.get(id) ?? []);
    const row =
      rows.find(({ made_by }) => made_by === local) ??
      rows.sort((a, b) => (a.made_by < b.made_by ? -1 : 1))[0];
    return row && { ...row, shared: false };
  }

  #site(peer: PeerId): Credentials {
    const site = this.#sites.get(peer) ?? new Credentials();
    this.#sites.set(peer, site);
    return site;
  }
}
