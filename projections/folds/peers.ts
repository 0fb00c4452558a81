import type { EventData } from '../../events/catalogue.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import { mayBeKeyOf } from '../../events/proof/peer-id.ts';
import type { ClusterId, EventId, PeerId, SiteId } from '../../src/vocabulary/brand.ts';
import { DEFAULT_PORTS } from '../../src/vocabulary/net/data-ports.ts';
import { ADDED_PEER_SETTINGS, type PeerSettings, SETS_PEER } from '../../src/vocabulary/peer-settings.ts';
import { changedIn } from '../../src/vocabulary/setting.ts';
import { listDigest, rowDigest } from '../digest.ts';
import {
  dumpRegisters,
  loadRegisters,
  type StampReader,
  type StampWriter,
} from '../snapshots/snapshot-codec.ts';
import type { Collection, PeerView } from '../views.ts';
import { KeyClaims } from './key-claims.ts';
import { emptyRegisters, type Registers, write } from './registers.ts';
import { compareStamps, earlier, type Stamp, timeOf } from './stamp.ts';

interface Fields extends PeerSettings {
  endpoints: string[];
  version: string;
  inside_tproxy_port: number;
  inside_tunnel_port: number;
  inside: string;
  outside: string;
  uplink_addresses: Record<string, string[]>;
  site_id: string | null;
  /** The site whose shared address it took last. */
  activated_in: string;
}
export const PEER_FIELDS: readonly (keyof Fields)[] = [
  'name',
  'address',
  'endpoints',
  'api_access',
  'version',
  ...ADDED_PEER_SETTINGS.map(({ field }) => field),
  'inside_tproxy_port',
  'inside_tunnel_port',
  'inside',
  'outside',
  'uplink_addresses',
  'site_id',
  'activated_in',
];

const UPDATES = [...SETS_PEER, 'peer.address_adopted', 'peer.site_set'];

/** A leave or a removal. It stands until an admission names it; no clock undoes it. */
interface Departure {
  readonly kind: 'left' | 'removed';
  readonly stamp: Stamp;
  readonly last_seq: number | undefined;
  /** Removals this one only completes with a later `last_seq`: whatever undoes them undoes it. */
  readonly completes: readonly EventId[];
}

interface Entry {
  readonly id: PeerId;
  readonly registers: Registers<Fields>;
  readonly keys: KeyClaims;
  registered: Stamp | undefined;
  registeredCluster: string | undefined;
  admitted: Stamp | undefined;
  readonly departures: Map<EventId, Departure>;
  readonly readmitted: Set<EventId>;
  version: number;
}

/** What peers need to know of the rest of the cluster: who founded it and how many it may have. */
export interface PeerContext {
  readonly cluster: ClusterId | undefined;
  readonly maxNodes: number;
  readonly forkOf: (peer: PeerId) => number | undefined;
  /** Undefined for a full member. */
  readonly reachOf: (peer: PeerId) => readonly string[] | undefined;
  readonly hasSite: (id: string) => boolean;
}

/** Peers. Rows depend on each other (the node cap sets the youngest aside), so they are made together. */
export class Peers implements Collection<PeerId, PeerView> {
  readonly #context: () => PeerContext;
  readonly #all = new Map<PeerId, Entry>();
  /** A peer keeps its row until something about it changes. */
  readonly #made = new WeakMap<Entry, { readonly inputs: readonly unknown[]; readonly row: PeerView }>();
  #rows: readonly PeerView[] | undefined;
  #byId: ReadonlyMap<PeerId, PeerView> = new Map();

  constructor(context: () => PeerContext) {
    this.#context = context;
  }

  get size(): number {
    return this.list().length;
  }

  get(id: PeerId): PeerView | undefined {
    this.list();
    return this.#byId.get(id);
  }

  list(): readonly PeerView[] {
    if (this.#rows) return this.#rows;
    this.#rows = this.#makeRows();
    this.#byId = new Map(this.#rows.map((row) => [row.id, row]));
    return this.#rows;
  }

  /** The cluster id or the license changed. */
  touch(): void {
    this.#rows = undefined;
  }

  history(id: string): { registers: Registers<Fields>; deleted: Stamp | undefined } | undefined {
    const entry = this.#all.get(id as PeerId);
    return entry && { registers: entry.registers, deleted: undefined };
  }

  apply(event: AnyEvent, stamp: Stamp): void {
    this.#rows = undefined;
    const entry = this.#entry(event.entity as PeerId);
    entry.version += 1;
    if (event.type === 'peer.registered') {
      // Nobody registers another, or with a key that its id is not made of.
      if (event.origin !== entry.id || !mayBeKeyOf(entry.id, event.data.public_key)) return;
      write(entry.registers, PEER_FIELDS, event.data, stamp);
      entry.keys.register(event.data.public_key, stamp);
      if (entry.registered === undefined || compareStamps(stamp, entry.registered) < 0) {
        entry.registered = stamp;
        entry.registeredCluster = event.data.cluster_id;
      }
    } else if (event.type === 'peer.admitted') {
      this.#admit(entry, event.data, stamp);
    } else if (event.type === 'peer.ports_announced') {
      const inside = {
        inside_tproxy_port: event.data.tproxy_port,
        inside_tunnel_port: event.data.tunnel_port,
      };
      write(entry.registers, PEER_FIELDS, { ...inside, ...event.data }, stamp);
    } else if (event.type === 'peer.uplinks_announced') {
      if (event.origin === entry.id) write(entry.registers, PEER_FIELDS, event.data, stamp);
    } else if (event.type === 'peer.gateway_activated') {
      write(entry.registers, PEER_FIELDS, { activated_in: event.data.site_id }, stamp);
    } else if (UPDATES.includes(event.type)) {
      write(entry.registers, PEER_FIELDS, event.data as Partial<Fields>, stamp);
    } else if (event.type === 'peer.left') {
      entry.departures.set(stamp.id, { kind: 'left', stamp, last_seq: undefined, completes: [] });
    } else if (event.type === 'peer.removed') {
      const { last_seq, extends: completes = [] } = event.data;
      entry.departures.set(stamp.id, {
        kind: 'removed',
        stamp,
        last_seq,
        completes: completes.map((id) => id as EventId),
      });
    }
  }

  #admit(entry: Entry, data: EventData['peer.admitted'], stamp: Stamp): void {
    const { name, address, endpoints } = data;
    if (!mayBeKeyOf(entry.id, data.public_key)) return;
    write(
      entry.registers,
      PEER_FIELDS,
      name === null ? { address, endpoints } : { name, address, endpoints },
      stamp,
    );
    entry.keys.admit(data.public_key);
    entry.admitted = earlier(entry.admitted, stamp);
    for (const departure of data.readmits ?? []) entry.readmitted.add(departure as EventId);
  }

  digest(): string {
    return listDigest(
      this.list().map((r) =>
        rowDigest([
          r.id,
          r.name,
          r.public_key,
          r.address,
          r.endpoints,
          r.api_access,
          // Whom the node cap sets aside follows from the license, and hosts may trust different ones.
          r.membership === 'set_aside' ? 'member' : r.membership,
          r.registered,
          r.last_seq ?? null,
          r.agent_version ?? null,
          r.departures,
          r.joined_hlc,
          r.created_at,
          r.version,
          // Nothing for the many that are honest, so that agents which do not know of forks yet agree on those.
          ...(r.forked_at === undefined ? [] : [r.forked_at]),
        ]),
      ),
    );
  }

  dump(stamps: StampWriter): unknown[] {
    const out: unknown[] = [];
    for (const entry of this.#all.values()) {
      const departures = [...entry.departures.values()].map((d) => [
        d.kind,
        stamps.index(d.stamp),
        d.last_seq ?? -1,
        d.completes,
      ]);
      out.push(
        entry.id,
        entry.version,
        entry.keys.dump(stamps),
        stamps.index(entry.registered),
        entry.registeredCluster ?? null,
        stamps.index(entry.admitted),
        departures,
        [...entry.readmitted],
      );
      dumpRegisters(entry.registers, PEER_FIELDS, stamps, out);
    }
    return out;
  }

  load(from: readonly unknown[], stamps: StampReader): void {
    for (let at = 0; at < from.length;) {
      const entry = this.#entry(from[at++] as PeerId);
      entry.version = from[at++] as number;
      entry.keys.load(from[at++] as unknown[], stamps);
      entry.registered = stamps.at(from[at++] as number);
      entry.registeredCluster = (from[at++] as string | null) ?? undefined;
      entry.admitted = stamps.at(from[at++] as number);
      type Row = [Departure['kind'], number, number, EventId[]];
      for (const [kind, index, lastSeq, completes] of from[at++] as Row[]) {
        const stamp = stamps.need(index);
        const last_seq = lastSeq < 0 ? undefined : lastSeq;
        entry.departures.set(stamp.id, { kind, stamp, last_seq, completes });
      }
      for (const id of from[at++] as EventId[]) entry.readmitted.add(id);
      at = loadRegisters(entry.registers, PEER_FIELDS, stamps, from, at);
    }
  }

  #entry(id: PeerId): Entry {
    const known = this.#all.get(id);
    if (known) return known;
    const made: Entry = {
      id,
      registers: emptyRegisters(),
      keys: new KeyClaims(id),
      registered: undefined,
      registeredCluster: undefined,
      admitted: undefined,
      departures: new Map(),
      readmitted: new Set(),
      version: 0,
    };
    this.#all.set(id, made);
    return made;
  }

  #makeRows(): readonly PeerView[] {
    const { cluster, maxNodes, forkOf, reachOf, hasSite } = this.#context();
    const known: { entry: Entry; created: Stamp; joined: Stamp }[] = [];
    for (const entry of this.#all.values()) {
      const created =
        entry.registered && entry.admitted
          ? earlier(entry.registered, entry.admitted)
          : (entry.registered ?? entry.admitted);
      if (created) known.push({ entry, created, joined: joinedAt(entry, cluster) ?? created });
    }
    const members = known
      .filter(({ entry }) => standing(entry).length === 0)
      .sort((a, b) => compareStamps(a.joined, b.joined));
    const setAside = new Set(members.slice(maxNodes).map(({ entry }) => entry));
    const gateways = Map.groupBy(
      known.map(({ entry }) => entry),
      ({ registers }) => registers.values.site_id,
    );
    const siteOf = (entry: Entry): SiteFields => {
      const { site_id } = entry.registers.values;
      return site_id != null && hasSite(site_id) ? siteFields(entry, gateways.get(site_id) ?? []) : {};
    };
    return known
      .sort((a, b) => compareStamps(a.created, b.created))
      .map(({ entry, created, joined }) => {
        const site = siteOf(entry);
        const more = { setAside: setAside.has(entry), forkedAt: forkOf(entry.id), reach: reachOf(entry.id) };
        const inputs = [entry.version, joined, more.setAside, more.forkedAt, more.reach?.join()].concat(
          site.site_id,
          site.is_active_gateway,
          site.client_networks?.join(),
        );
        const last = this.#made.get(entry);
        if (last?.inputs.every((one, at) => one === inputs[at])) return last.row;
        const row = toRow(entry, created, joined, { ...more, site });
        this.#made.set(entry, { inputs, row });
        return row;
      });
  }
}

/** Departures no admission has undone, earliest first. What only completes others goes with them. */
function standing(entry: Entry): readonly Departure[] {
  if (entry.departures.size === 0) return [];
  const undone = new Set(entry.readmitted);
  for (let before = -1; before !== undone.size;) {
    before = undone.size;
    for (const [id, { completes }] of entry.departures)
      if (completes.length > 0 && completes.every((one) => undone.has(one))) undone.add(id);
  }
  return [...entry.departures]
    .filter(([id]) => !undone.has(id))
    .map(([, departure]) => departure)
    .sort((a, b) => compareStamps(a.stamp, b.stamp));
}

/**
 * Since when a peer counts against the node cap. The founder of the cluster in force joined by its own registration; everyone
 * else (bootstrapped alone, perhaps long ago) joined when a member admitted it.
 */
const joinedAt = (entry: Entry, cluster: ClusterId | undefined): Stamp | undefined =>
  entry.registeredCluster === cluster ? entry.registered : (entry.admitted ?? entry.registered);

/** Addresses of an uplink that is no longer declared are left out. */
function uplinkAddresses({ uplinks = [], standby_uplinks = [], uplink_addresses = {} }: Partial<Fields>) {
  const announced = new Map(Object.entries(uplink_addresses));
  const addresses = [...uplinks, ...standby_uplinks].map(
    (name) => [name, announced.get(name) ?? []] as const,
  );
  return addresses.some(([, ips]) => ips.length > 0) && { uplink_addresses: Object.fromEntries(addresses) };
}

type SiteFields = Pick<PeerView, 'site_id' | 'client_networks' | 'is_active_gateway'>;

const lastToWrite = (entries: readonly Entry[], field: keyof Fields): Entry | undefined =>
  entries
    .filter(({ registers }) => registers.stamps[field])
    .sort((a, b) => compareStamps(a.registers.stamps[field] as Stamp, b.registers.stamps[field] as Stamp))
    .at(-1);

/** The gateways of a site share one register of networks: the last write to any of them counts for all. */
function siteFields(entry: Entry, gateways: readonly Entry[]): SiteFields {
  const site_id = entry.registers.values.site_id as SiteId;
  const activated = gateways.filter(({ registers }) => registers.values.activated_in === site_id);
  return {
    site_id,
    client_networks: lastToWrite(gateways, 'client_networks')?.registers.values.client_networks ?? [],
    ...(lastToWrite(activated, 'activated_in') === entry && { is_active_gateway: true }),
  };
}

function toRow(
  entry: Entry,
  created: Stamp,
  joined: Stamp,
  {
    setAside,
    forkedAt,
    reach,
    site: { client_networks, ...site },
  }: {
    readonly setAside: boolean;
    readonly forkedAt: number | undefined;
    readonly reach: readonly string[] | undefined;
    readonly site: SiteFields;
  },
): PeerView {
  const values = client_networks ? { ...entry.registers.values, client_networks } : entry.registers.values;
  const departures = standing(entry);
  const removals = departures.filter((departure) => departure.kind === 'removed');
  const key = entry.keys.believed(forkedAt !== undefined);
  return {
    id: entry.id,
    name: values.name ?? values.address ?? entry.id,
    public_key: key ?? '',
    ...(key === undefined ? { stated_keys: entry.keys.stated } : {}),
    address: values.address ?? '',
    endpoints: values.endpoints ?? [],
    // Audit exports hold the fields in this order.
    ...changedIn(ADDED_PEER_SETTINGS, { tproxy_port: values.tproxy_port, tunnel_port: values.tunnel_port }),
    ...(values.inside !== undefined && values.outside === values.address
      ? {
          inside_address: values.inside,
          inside_tproxy_port: values.inside_tproxy_port ?? DEFAULT_PORTS.tproxy_port,
          inside_tunnel_port: values.inside_tunnel_port ?? DEFAULT_PORTS.tunnel_port,
        }
      : {}),
    ...(changedIn(ADDED_PEER_SETTINGS, values) as Omit<PeerSettings, 'role'>),
    ...uplinkAddresses(values),
    api_access: values.api_access ?? 'open',
    membership:
      removals.length > 0 ? 'removed' : departures.length > 0 ? 'left' : setAside ? 'set_aside' : 'member',
    ...(reach && { role: 'limited', reach }),
    ...site,
    registered: entry.registered !== undefined,
    // Of removals made at once the most generous stands: what one member has accepted, all may have.
    last_seq: removals.length > 0 ? Math.max(...removals.map((removal) => removal.last_seq ?? 0)) : undefined,
    departures: departures.map((departure) => departure.stamp.id),
    ...(forkedAt === undefined ? {} : { forked_at: forkedAt }),
    agent_version: values.version,
    created_at: timeOf(created.hlc),
    joined_hlc: joined.hlc,
    version: entry.version,
  };
}
