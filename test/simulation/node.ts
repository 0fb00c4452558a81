import type { AnyEvent, AnyNewEvent, StoredEvent } from '../../events/envelope.ts';
import type { Cut } from '../../events/log/contract.ts';
import { createSigner, type Signer } from '../../events/proof/ed25519.ts';
import { peerIdOf } from '../../events/proof/peer-id.ts';
import type { Witness } from '../../events/proof/witness.ts';
import { Fold } from '../../projections/fold.ts';
import { settled } from '../../projections/history/replay.ts';
import type { LicenseDocumentView, Views } from '../../projections/views.ts';
import type { DataPlane } from '../../src/engines/reach/contract.ts';
import { createAdmission } from '../../src/gossip/admission.ts';
import type {
  HistoryMark,
  Mark,
  PostOptions,
  PostOutcome,
  Transport,
} from '../../src/gossip/machine/core.ts';
import { createMachine, type Machine } from '../../src/gossip/machine/machine.ts';
import { PUSH_ALL_LIMIT } from '../../src/gossip/parameters.ts';
import { createSessions } from '../../src/gossip/sessions.ts';
import type { Identity } from '../../src/identity/contract.ts';
import { verifyRaw } from '../../src/identity/handshake-keys.ts';
import type { ClusterId, CustomerId, LicenseId, PeerId, Position } from '../../src/vocabulary/brand.ts';
import type { Clock, Random } from '../../src/vocabulary/clock.ts';
import { createIds } from '../../src/vocabulary/ids.ts';
import { createLightChannel, lightAgreement, lightSigner, lightVerify, type Post } from './light.ts';
import { createMemoryLog, type MemoryLog } from './memory-log.ts';
import type { VirtualTime } from './virtual-clock.ts';

export const SYSTEM_CONTEXT = {
  actor: { kind: 'system', id: null, address: null },
  correlationId: 'cor_simulation',
} as const;

/** Key generation is the slowest part of a small run, and the keys themselves do not matter. */
const signers: Signer[] = [];
function signerOf(index: number): Signer {
  const signer = signers[index] ?? createSigner(new Uint8Array(32).fill(index + 1));
  signers[index] = signer;
  return signer;
}

const ulid = (index: number): string => `01JD${String(index).padStart(22, '0')}`;

export function testLicense(fields: Partial<LicenseDocumentView> = {}): LicenseDocumentView {
  return {
    license_id: 'lic_sim' as LicenseId,
    customer_id: 'cust_sim' as CustomerId,
    issued_at: '2025-01-01T00:00:00.000Z',
    expires_at: '2036-01-01T00:00:00.000Z',
    max_nodes: 2_000,
    max_services: 1_000,
    features: [],
    signature: `${'A'.repeat(86)}==`,
    ...fields,
  };
}

export interface NodeOptions {
  readonly license?: LicenseDocumentView;
  readonly version?: string;
  readonly name?: string | undefined;
  readonly heartbeat?: number;
  readonly rests?: boolean;
  readonly pushAllLimit?: number;
  /** Has this host's key, and its log as it is now: a cloned machine. */
  readonly twinOf?: Node;
  /** Its id is an older peer's, which is not made of its key. */
  readonly drawnId?: boolean;
}

/** Views that stay the same object while the fold behind them is made anew, as the agent's do. */
const following = (fold: () => Fold): Views => ({
  cluster: () => fold().cluster(),
  admission: () => fold().admission(),
  roles: () => fold().roles(),
  sites: () => fold().sites(),
  accessRules: () => fold().accessRules(),
  accessNumbers: () => fold().accessNumbers(),
  license: () => fold().license(),
  untrustedLicense: () => fold().untrustedLicense(),
  connections: () => fold().connections(),
  get stored() {
    return fold().stored;
  },
  get peers() {
    return fold().peers;
  },
  get services() {
    return fold().services;
  },
  get routes() {
    return fold().routes;
  },
  get credentials() {
    return fold().credentials;
  },
});

export interface Disk {
  readonly events: readonly AnyEvent[];
  readonly meta: ReadonlyMap<string, string>;
  readonly marked: Mark | undefined;
}

/** What a host needs of the world it lives in. */
interface Surroundings {
  readonly time: VirtualTime;
  readonly random: Random;
  /** Set when the costly parts are stood in for (light.ts). */
  readonly light: Post | undefined;
  post(from: Node, options: PostOptions, done: (outcome: PostOutcome) => void): void;
}

/** One host: a log, its fold and its machine. Killing it loses everything but the log. */
export class Node {
  readonly index: number;
  readonly address: string;
  readonly peerId: PeerId;
  readonly signer: Signer;
  readonly license: LicenseDocumentView;
  readonly heartbeat: number;
  readonly rests: boolean;
  readonly pushAllLimit: number;
  /** Given before a start. */
  dataPlane: DataPlane | undefined;
  witness: Witness | undefined;
  skew = 0;
  /** Added to each message to and from it, ms. */
  slowness = 0;
  /** Out of the cluster, or its disk is lost: it never comes back. */
  gone = false;
  log: MemoryLog;
  views = new Fold();
  machine: Machine | undefined;
  reports: string[] = [];
  rewinds = 0;
  /** Beside the log: a restored copy of the log leaves it as it is. */
  marked: Mark | undefined;
  readonly #mark: HistoryMark = {
    read: () => this.marked,
    write: (mark) => {
      this.marked = mark;
    },
  };
  readonly #version: string;
  readonly #name: string;
  readonly #world: Surroundings;
  readonly #clock: Clock;
  #generation = 0;

  constructor(world: Surroundings, index: number, options: NodeOptions) {
    this.#world = world;
    this.#name = options.name ?? `host-${index}`;
    this.#version = options.version ?? 'v1.11.0';
    this.index = index;
    this.address = `10.0.${index >> 8}.${index & 255}:8080`;
    this.signer =
      options.twinOf?.signer ?? (world.light === undefined ? signerOf(index) : lightSigner(index));
    const drawn = `peer_${ulid(index + 1)}` as PeerId;
    this.peerId =
      options.twinOf?.peerId ?? (options.drawnId === true ? drawn : peerIdOf(this.signer.publicKey));
    this.license = options.license ?? testLicense();
    this.heartbeat = options.heartbeat ?? 1_000;
    this.rests = options.rests ?? false;
    this.pushAllLimit = options.pushAllLimit ?? PUSH_ALL_LIMIT;
    this.#clock = world.time.clock(() => this.skew);
    this.log = this.#openLog(options.twinOf?.log.before(options.twinOf.log.head) ?? []);
  }

  /** A host that was given a forged license has its issuer among its own roots; the others do not. */
  readonly trusts = (license: LicenseDocumentView): boolean =>
    license.signature !== FORGED_SIGNATURE || this.license.signature === FORGED_SIGNATURE;

  get running(): Machine {
    if (this.machine === undefined) throw new Error(`node ${this.index} is down`);
    return this.machine;
  }

  #openLog(restored: readonly AnyEvent[], meta: ReadonlyMap<string, string> = new Map()): MemoryLog {
    const deps = { signer: this.signer, clock: this.#clock, random: this.#world.random };
    const log = createMemoryLog(
      { origin: this.peerId, restored, meta, light: this.#world.light !== undefined },
      deps,
    );
    this.views = new Fold(undefined, this.trusts);
    const fold = (events: readonly StoredEvent[]): void => {
      for (const event of events) this.views.apply(event);
      this.views = settled(this.views, () => [log.events]);
    };
    fold(log.events);
    log.subscribe(fold);
    return log;
  }

  bootstrap(): void {
    const cluster_id = `clu_${ulid(this.index + 1)}` as ClusterId;
    const { license } = this;
    this.append(
      {
        type: 'cluster.created',
        entity: cluster_id,
        data: { cluster_id, customer_id: license.customer_id, name: null, description: null },
      },
      {
        type: 'license.installed',
        entity: license.license_id,
        data: { license: { ...license, features: [...license.features] } },
      },
      {
        type: 'peer.registered',
        entity: this.peerId,
        data: {
          peer_id: this.peerId,
          public_key: Buffer.from(this.signer.publicKey).toString('base64'),
          name: this.#name,
          address: this.address,
          endpoints: [`http://${this.address}`],
          api_access: 'open',
          cluster_id,
          license_id: license.license_id,
          version: this.#version,
        },
      },
    );
  }

  append(...events: AnyNewEvent[]): readonly AnyEvent[] {
    return this.log.append(events, SYSTEM_CONTEXT);
  }

  /** A small change of configuration. */
  write(label: string): void {
    this.append({ type: 'peer.updated', entity: this.peerId, data: { version: label } });
  }

  start(): void {
    const generation = ++this.#generation;
    const world = this.#world;
    const alive = () => this.#generation === generation && this.machine !== undefined;
    const clock: Clock = {
      now: () => this.#clock.now(),
      monotonic: () => this.#clock.monotonic(),
      after: (ms, run) => this.#clock.after(ms, () => alive() && run()),
    };
    const identity: Identity = {
      peerId: this.peerId,
      publicKey: this.signer.publicKey,
      sign: (message) => this.signer.sign(message),
    };
    const ids = createIds({ clock, random: world.random });
    const views = following(() => this.views);
    const transport: Transport = {
      post: (options, done) => world.post(this, options, (outcome) => alive() && done(outcome)),
    };
    const lightSecurity = (post: Post) => {
      const sessions = createSessions({ local: this.peerId, monotonic: () => clock.monotonic() });
      const channel = createLightChannel({ clock, transport }, sessions, post);
      return { sessions, channel, agreement: lightAgreement };
    };
    this.machine = createMachine(
      { heartbeat: this.heartbeat, rests: this.rests, pushAllLimit: this.pushAllLimit },
      {
        clock,
        random: world.random,
        identity,
        verify: world.light === undefined ? verifyRaw : lightVerify,
        log: this.log,
        mark: this.#mark,
        rewind: (cut) => {
          clock.after(0, () => this.#rewind(cut));
          return 'aside';
        },
        views,
        transport,
        ...(world.light === undefined ? {} : { security: lightSecurity(world.light) }),
        profile: () => ({
          name: this.#name,
          address: this.address,
          endpoints: [`http://${this.address}`],
          version: this.#version,
        }),
        verifyLicense: this.trusts,
        admit: createAdmission({
          views,
          localPeer: this.peerId,
          ids,
          now: () => clock.now(),
          fraction: () => world.random.fraction(),
        }),
        ...(this.dataPlane === undefined ? {} : { dataPlane: this.dataPlane }),
        ...(this.witness === undefined ? {} : { witness: this.witness }),
        projectionDigest: () => this.digest(),
        report: (_level, message) => this.reports.push(message),
      },
    );
    this.machine.start();
  }

  /** As kill -9: nothing is said to anybody. */
  kill(): void {
    this.machine?.stop();
    this.machine = undefined;
  }

  /** The host comes back with the log as it was at `position`. */
  restore(position: number): void {
    this.revert({ events: this.log.before(position), meta: new Map(), marked: this.marked });
  }

  /** Everything on the host's disk now. */
  disk(): Disk {
    return { events: [...this.log.events], meta: new Map(this.log.stored), marked: this.marked };
  }

  /** Stops the host, and puts that on its disk. */
  revert({ events, meta, marked }: Disk): void {
    this.kill();
    this.log = this.#openLog(events, meta);
    this.marked = marked;
    this.#digest = undefined;
  }

  /** As `arctic restore` on a new machine. */
  restoreBackup(backup: Disk): void {
    this.revert({ ...backup, marked: undefined });
    const data = { backup_created_at: '2026-01-01T00:00:00.000Z', position: this.log.head };
    this.append({ type: 'log.restored', entity: this.peerId, data });
    this.start();
  }

  #rewind({ origin, seq, meta, actor }: Cut): void {
    const before = this.log.before((this.log.range(origin, seq, 1)[0]?.position ?? 0) - 1);
    const others = new Set(before.map((event) => event.origin).filter((one) => one !== origin));
    const later = this.log.events.slice(before.length);
    const events = [
      ...before,
      ...later
        .filter((event) => event.stream === 'config' && others.has(event.origin))
        .map((event, index) => ({ ...event, position: (before.length + index + 1) as Position })),
    ];
    this.rewinds += 1;
    this.revert({
      events,
      meta: new Map([...this.log.stored, ...Object.entries(meta)]),
      marked: origin === this.peerId ? undefined : this.marked,
    });
    const data = { origin, from_seq: seq, position: before.length, since: '2026-01-01T00:00:00.000Z' };
    this.log.append([{ type: 'log.rewound', entity: this.peerId, data }], { ...SYSTEM_CONTEXT, actor });
    this.start();
  }

  #digest: { readonly head: number; readonly text: string } | undefined;
  /** Of the views; computed once for each state of the log. */
  digest(): string {
    if (this.#digest?.head !== this.log.head)
      this.#digest = { head: this.log.head, text: this.views.digest() };
    return this.#digest.text;
  }

  /** How much of each origin counts here, in order of the origins. */
  standing(): readonly (readonly [string, number, string])[] {
    return Object.entries(this.log.versionVector())
      .map(([origin, held]): [string, number, string] => {
        const peer = this.views.peers.get(origin as PeerId);
        const removed = this.views.roles().ends.get(origin as PeerId)?.seq ?? peer?.last_seq ?? held;
        const seq = Math.min(held, removed, (this.views.forks.get(origin as PeerId) ?? held + 1) - 1);
        return [origin, seq, this.log.range(origin as PeerId, seq, 1)[0]?.hash ?? ''];
      })
      .filter(([, seq]) => seq > 0)
      .sort(([a], [b]) => (a < b ? -1 : 1));
  }

  config(): readonly AnyEvent[] {
    return this.log.events.filter((event) => event.stream === 'config');
  }

  local(type: AnyEvent['type']): readonly AnyEvent[] {
    return this.log.events.filter((event) => event.type === type);
  }
}

export const FORGED_SIGNATURE = `${'B'.repeat(86)}==`;
