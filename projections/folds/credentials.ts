import type { AnyEvent } from '../../events/envelope.ts';
import type { ClientId, LicenseId } from '../../src/vocabulary/brand.ts';
import { timeOf as msOf } from '../../src/vocabulary/time/hlc.ts';
import { listDigest, rowDigest } from '../digest.ts';
import type { StampReader, StampWriter } from '../snapshots/snapshot-codec.ts';
import type { Collection, CredentialView } from '../views.ts';
import { OldestFirst } from './oldest-first.ts';
import { compareStamps, earlier, type Stamp, timeOf } from './stamp.ts';

interface Secret {
  readonly stamp: Stamp;
  readonly hash: string;
  /** How long those before this one are still taken at most; undefined for the first secret. */
  readonly previousUntil: number | undefined;
}

interface Fixed {
  readonly scopes: readonly string[];
  readonly license_id: string;
  readonly shared: boolean;
  /** Made by `credential.issued`. Older peers do not know it, so it is not part of the digest. */
  readonly issued?: true;
}

interface Entry {
  readonly id: ClientId;
  created: Stamp | undefined;
  fixed: Fixed | undefined;
  /** Newest first: the one in force, and those that were in their grace period when it came. */
  secrets: readonly Secret[];
  revoked: Stamp | undefined;
  /** Not part of the digest, which peers without names compare. */
  named: { readonly stamp: Stamp; readonly name: string } | undefined;
  version: number;
  row: CredentialView | undefined;
}

/** OAuth2 clients. Revoked ones stay, so that their tokens can be refused by name. */
export class Credentials implements Collection<ClientId, CredentialView> {
  readonly #all = new Map<ClientId, Entry>();
  readonly #known = new OldestFirst<Entry, CredentialView>(
    (entry) => entry.created as Stamp,
    (entry) => row(entry),
  );

  get size(): number {
    return this.#known.size;
  }

  get(id: ClientId): CredentialView | undefined {
    const entry = this.#all.get(id);
    return entry?.created && row(entry);
  }

  list(): readonly CredentialView[] {
    return this.#known.rows;
  }

  /** What was written about a credential, even if its creation is in another fold. */
  notesOn(id: ClientId) {
    const entry = this.#all.get(id);
    return entry && { revoked_hlc: entry.revoked?.hlc, name: entry.named?.name, version: entry.version };
  }

  apply(event: AnyEvent, stamp: Stamp): void {
    const entry = this.#entry(event.entity as ClientId);
    const known = entry.created !== undefined;
    const creates = event.type === 'credential.created' || event.type === 'credential.issued';
    if (known && creates) this.#known.remove(entry);
    entry.version += 1;
    entry.row = undefined;
    if (creates) {
      const { scopes, license_id, secret_hash } = event.data;
      if (entry.created === undefined || compareStamps(stamp, entry.created) < 0) {
        entry.created = stamp;
        entry.fixed =
          event.type === 'credential.created'
            ? { scopes, license_id, shared: event.data.shared }
            : { scopes, license_id, shared: false, issued: true };
      }
      addSecret(entry, { stamp, hash: secret_hash, previousUntil: undefined });
    } else if (event.type === 'credential.rotated') {
      addSecret(entry, {
        stamp,
        hash: event.data.secret_hash,
        previousUntil: event.data.previous_valid_until_ms,
      });
    } else if (event.type === 'credential.revoked') {
      entry.revoked = earlier(entry.revoked, stamp);
    } else if (event.type === 'credential.named') {
      if (entry.named === undefined || compareStamps(stamp, entry.named.stamp) > 0)
        entry.named = { stamp, name: event.data.name };
    }
    if (entry.created === undefined) return;
    if (known && !creates) this.#known.touch();
    else this.#known.add(entry);
  }

  digest(): string {
    const compared = this.list().filter(({ client_id }) => !this.#all.get(client_id)?.fixed?.issued);
    return listDigest(
      compared.map((r) =>
        rowDigest([
          r.client_id,
          r.secret_hash,
          // One has the form it had when there was never more than one: agents of that time agree on it.
          r.previous.length > 0 ? r.previous.flatMap((one) => [one.secret_hash, one.valid_until_ms]) : null,
          r.scopes,
          r.license_id,
          r.shared,
          r.revoked_hlc ?? null,
          r.created_hlc,
          r.version,
        ]),
      ),
    );
  }

  dump(stamps: StampWriter): unknown[] {
    return [...this.#all.values()].map((entry) => [
      entry.id,
      entry.version,
      stamps.index(entry.created),
      entry.fixed ?? null,
      entry.secrets.map((s) => [stamps.index(s.stamp), s.hash, s.previousUntil ?? null]),
      stamps.index(entry.revoked),
      entry.named ? [stamps.index(entry.named.stamp), entry.named.name] : null,
    ]);
  }

  load(from: readonly unknown[], stamps: StampReader): void {
    type Row = [
      ClientId,
      number,
      number,
      Fixed | null,
      [number, string, number | null][],
      number,
      [number, string] | null,
    ];
    for (const [id, version, created, fixed, secrets, revoked, named] of from as readonly Row[]) {
      const entry = this.#entry(id);
      entry.version = version;
      entry.created = stamps.at(created);
      entry.fixed = fixed ?? undefined;
      entry.secrets = secrets.map(([stamp, hash, until]) => ({
        stamp: stamps.need(stamp),
        hash,
        previousUntil: until ?? undefined,
      }));
      entry.revoked = stamps.at(revoked);
      entry.named = named ? { stamp: stamps.need(named[0]), name: named[1] } : undefined;
      if (entry.created) this.#known.add(entry);
    }
  }

  #entry(id: ClientId): Entry {
    const known = this.#all.get(id);
    if (known) return known;
    const made: Entry = {
      id,
      created: undefined,
      fixed: undefined,
      secrets: [],
      revoked: undefined,
      named: undefined,
      version: 0,
      row: undefined,
    };
    this.#all.set(id, made);
    return made;
  }
}

/**
 * What has run out when the newest secret comes is dropped. Later events only ever shorten a grace period, so that is the same in
 * whatever order they arrive.
 */
function addSecret(entry: Entry, secret: Secret): void {
  const all = [...entry.secrets, secret].sort((a, b) => compareStamps(b.stamp, a.stamp));
  const now = msOf((all[0] ?? secret).stamp.hlc);
  const until = graces(all);
  entry.secrets = all.filter((_, at) => (until[at] ?? 0) > now);
}

/** Until when each secret is taken, milliseconds since the epoch: no rotation after it gives it longer. */
function graces(secrets: readonly Secret[]): readonly number[] {
  let until = Number.POSITIVE_INFINITY;
  return secrets.map(({ previousUntil }) => {
    const own = until;
    until = Math.min(until, previousUntil ?? 0);
    return own;
  });
}

function row(entry: Entry): CredentialView {
  if (entry.row) return entry.row;
  const created = entry.created as Stamp;
  const [current, ...earlier] = entry.secrets;
  const until = graces(entry.secrets);
  entry.row = {
    client_id: entry.id,
    ...(entry.named && { name: entry.named.name }),
    ...(entry.fixed?.shared && { bootstrap_of: created.origin }),
    secret_hash: current?.hash ?? '',
    made_by: (current?.stamp ?? created).origin,
    previous: earlier.map(({ hash, stamp }, at) => ({
      secret_hash: hash,
      made_by: stamp.origin,
      valid_until_ms: until[at + 1] ?? 0,
    })),
    scopes: entry.fixed?.scopes ?? [],
    license_id: (entry.fixed?.license_id ?? '') as LicenseId,
    shared: entry.fixed?.shared ?? false,
    revoked: entry.revoked !== undefined,
    revoked_hlc: entry.revoked?.hlc,
    created_at: timeOf(created.hlc),
    created_hlc: created.hlc,
    version: entry.version,
  };
  return entry.row;
}
