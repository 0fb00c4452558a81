import type { EventData } from '../../events/catalogue.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import type { ServiceId } from '../../src/vocabulary/brand.ts';
import {
  addedValues,
  failureActionOf,
  fieldsWrittenBy,
  RELEASED_FIELDS,
  SERVICE_FIELDS,
  type ServiceSettings,
} from '../../src/vocabulary/service-settings.ts';
import { listDigest, rowDigest } from '../digest.ts';
import {
  dumpRegisters,
  loadRegisters,
  type StampReader,
  type StampWriter,
} from '../snapshots/snapshot-codec.ts';
import type { Collection, ConnectionRecord, ServiceView } from '../views.ts';
import { OldestFirst } from './oldest-first.ts';
import { emptyRegisters, type Registers, write } from './registers.ts';
import { compareStamps, earlier, later, type Stamp, timeOf } from './stamp.ts';

type Fields = ServiceSettings &
  Pick<ServiceView, 'site_link'> & { readonly binding?: EventData['service.connection_set'] };
const FIELDS = [...SERVICE_FIELDS, 'site_link', 'binding'] as const;

interface Entry {
  readonly id: ServiceId;
  registers: Registers<Fields>;
  /** Earliest creation; undefined while only an update has arrived. */
  created: Stamp | undefined;
  latest: Stamp | undefined;
  deleted: Stamp | undefined;
  version: number;
  row: ServiceView | undefined;
  digest: string | undefined;
  record: ConnectionRecord | undefined;
}

/** Services: registers a field, and a tombstone that nothing written later undoes. */
export class Services implements Collection<ServiceId, ServiceView> {
  readonly #all = new Map<ServiceId, Entry>();
  readonly #live = new OldestFirst<Entry, ServiceView>(
    (entry) => entry.created as Stamp,
    (entry) => row(entry),
  );

  /** The entries that no event has created, and those that are bound to a connection. */
  readonly #recorded = new Set<Entry>();
  #records: ReadonlyMap<ServiceId, ConnectionRecord> | undefined;

  records(): ReadonlyMap<ServiceId, ConnectionRecord> {
    this.#records ??= new Map(Array.from(this.#recorded, (entry) => [entry.id, recordOf(entry)]));
    return this.#records;
  }

  get size(): number {
    return this.#live.size;
  }

  get(id: ServiceId): ServiceView | undefined {
    const entry = this.#all.get(id);
    return entry && isLive(entry) ? row(entry) : undefined;
  }

  list(): readonly ServiceView[] {
    return this.#live.rows;
  }

  /** The stamp that made each field what it is, and the tombstone: what explains a lost write. */
  history(id: string): { registers: Registers<Fields>; deleted: Stamp | undefined } | undefined {
    return this.#all.get(id as ServiceId);
  }

  apply(event: AnyEvent, stamp: Stamp): void {
    const id = event.entity as ServiceId;
    const entry = this.#entry(id);
    const wasLive = isLive(entry);
    if (wasLive && event.type === 'service.created') this.#live.remove(entry);
    entry.version += 1;
    entry.latest = later(entry.latest, stamp);
    entry.row = undefined;
    entry.digest = undefined;
    entry.record = undefined;
    if (event.type === 'service.created') entry.created = earlier(entry.created, stamp);
    if (entry.deleted === undefined) writeEvent(entry.registers, event, stamp);
    if (event.type === 'service.deleted') {
      if (wasLive) this.#live.remove(entry);
      entry.deleted = earlier(entry.deleted, stamp);
      // What a dead service looked like stays in the log; here it would only take room.
      entry.registers = emptyRegisters();
    }
    this.#noteRecord(entry);
    if (!isLive(entry)) return;
    if (wasLive && event.type !== 'service.created') this.#live.touch();
    else this.#live.add(entry);
  }

  digest(): string {
    return listDigest(
      this.#live.entries.map((entry) => {
        const r = row(entry);
        // Older peers do not know `use_standby`, so the digest has the stored action.
        const stored = entry.registers.values.on_failure ?? 'direct';
        entry.digest ??= rowDigest([
          r.id,
          ...RELEASED_FIELDS.map((field) => (field === 'on_failure' ? stored : r[field])),
          r.created_hlc,
          r.updated_at,
          r.version,
        ]);
        return entry.digest;
      }),
    );
  }

  dump(stamps: StampWriter): unknown[] {
    const out: unknown[] = [];
    for (const entry of this.#all.values()) {
      out.push(
        entry.id,
        entry.version,
        stamps.index(entry.created),
        stamps.index(entry.latest),
        stamps.index(entry.deleted),
      );
      dumpRegisters(entry.registers, FIELDS, stamps, out);
    }
    return out;
  }

  load(from: readonly unknown[], stamps: StampReader): void {
    for (let at = 0; at < from.length;) {
      const entry = this.#entry(from[at++] as ServiceId);
      entry.version = from[at++] as number;
      entry.created = stamps.at(from[at++] as number);
      entry.latest = stamps.at(from[at++] as number);
      entry.deleted = stamps.at(from[at++] as number);
      at = loadRegisters(entry.registers, FIELDS, stamps, from, at);
      if (isLive(entry)) this.#live.add(entry);
      this.#noteRecord(entry);
    }
  }

  #noteRecord(entry: Entry): void {
    const isRecorded = entry.created === undefined || entry.registers.values.binding !== undefined;
    if (isRecorded) this.#recorded.add(entry);
    if (isRecorded || this.#recorded.delete(entry)) this.#records = undefined;
  }

  #entry(id: ServiceId): Entry {
    const known = this.#all.get(id);
    if (known) return known;
    const made: Entry = {
      id,
      registers: emptyRegisters(),
      created: undefined,
      latest: undefined,
      deleted: undefined,
      version: 0,
      row: undefined,
      digest: undefined,
      record: undefined,
    };
    this.#all.set(id, made);
    return made;
  }
}

function writeEvent(registers: Registers<Fields>, event: AnyEvent, stamp: Stamp): void {
  if (event.type === 'service.connection_set') write(registers, ['binding'], { binding: event.data }, stamp);
  else if (event.type === 'service.site_link_set') write(registers, ['site_link'], event.data, stamp);
  else write(registers, fieldsWrittenBy(event.type), event.data as Partial<Fields>, stamp);
}

/** A binding gives a connection its usual name, so only a later name counts. */
function recordOf(entry: Entry): ConnectionRecord {
  if (entry.record) return entry.record;
  const { created, latest, deleted, version, registers } = entry;
  const { binding, name, site_link: _, ...settings } = registers.values;
  const { binding: bound, name: named } = registers.stamps;
  const isNamed = name !== undefined && !(bound && named && compareStamps(named, bound) < 0);
  entry.record = {
    settings: isNamed ? { ...settings, name } : settings,
    ...(binding && bound && { binding: { ...binding, order: `${bound.hlc} ${bound.origin}` } }),
    ...(deleted && { isDeleted: true }),
    version,
    ...(latest && { updated_at: timeOf(latest.hlc) }),
    ...(created && { created_hlc: created.hlc }),
  };
  return entry.record;
}

const isLive = (entry: Entry): boolean => entry.created !== undefined && entry.deleted === undefined;

/** The row of a live entry: its creation has written every field but those of later versions. Spelt out, so that every row has one shape and order. */
function row(entry: Entry): ServiceView {
  if (entry.row) return entry.row;
  const created = entry.created as Stamp;
  const values = entry.registers.values as Fields;
  entry.row = {
    id: entry.id,
    name: values.name,
    source_peer_id: values.source_peer_id,
    target_peer_id: values.target_peer_id,
    transport_type: values.transport_type,
    requires_interface: values.requires_interface,
    desired_ipv4_cidr: values.desired_ipv4_cidr,
    desired_ipv6_cidr: values.desired_ipv6_cidr,
    fully_transparent: values.fully_transparent,
    bandwidth_limit_mbps: values.bandwidth_limit_mbps,
    on_failure: failureActionOf(values),
    ...addedValues(values),
    ...(values.site_link != null && { site_link: values.site_link }),
    created_at: timeOf(created.hlc),
    updated_at: timeOf((entry.latest ?? created).hlc),
    created_hlc: created.hlc,
    version: entry.version,
  };
  return entry.row;
}
