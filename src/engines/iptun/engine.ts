import type { Link, Rtnetlink } from '../../kernel/contract.ts';
import { type LineAtlas, type NativeAddon, READABLE, systemCall } from '../../native/addon.ts';
import { encodeSockaddr } from '../../native/sockaddr.ts';
import { inSlices, type Work } from '../../scheduling/slices.ts';
import type { UsageRow } from '../contract.ts';
import { createPeerChanges } from '../peer-changes.ts';
import type {
  DeviceFaults,
  TunnelConfig,
  TunnelDevice,
  TunnelEngine,
  TunnelKeySource,
  TunnelPeer,
  TunnelPeerStats,
  TunnelPolicy,
} from './contract.ts';
import { Deadlines } from './deadlines.ts';
import { isIntact, openDevice, setUpDevice } from './device.ts';
import { defaultAead, Keyring } from './keyring.ts';
import { PeerPaths } from './peer-paths.ts';
import { encodedOf, look, newPeerState, type PeerState, restsUntil, steer, wipeKeys } from './peer-state.ts';
import { type PeerFacts, statsOf } from './peer-stats.ts';
import { TARGETS } from './prober.ts';
import { AEGIS_128L, COMMON_POLICY, commonPolicy, encodePolicy, encodeSnapshot } from './snapshot.ts';
import { fitOf, openTunnelSocket, pathMtu } from './socket.ts';
import type { Probe } from './steering.ts';
import { createTicker, LONGEST_REST_MS } from './ticker.ts';
import { FILLER, type PeerTotals, type Reading, updated } from './totals.ts';

export interface TunnelOptions {
  /** UDP, both families. */
  readonly port: number;
  /** SO_MARK of the tunnel's own socket, so that it is not captured itself. */
  readonly ownMark: number;
  /** Age at which a key is replaced, ms; the same on all hosts. Default two minutes. */
  readonly rekeyAfterMs?: number;
  /** Whether AEGIS-128L may be used with peers that have it too. Default true. */
  readonly aegis?: boolean;
  /** Threads for each direction. Default 1. */
  readonly threads?: number;
}

export interface TunnelDeps {
  readonly addon: NativeAddon;
  readonly rt: Pick<Rtnetlink, 'links' | 'setLink' | 'deleteLink' | 'addAddress'>;
  readonly keys: TunnelKeySource;
  /** The lines that the tunnel shares with the relay. */
  readonly atlas?: LineAtlas;
  readonly clock: { monotonic(): number; after(ms: number, run: () => void): () => void };
  readonly logger: {
    info(fields: object, text: string): void;
    warn(fields: object, text: string): void;
  };
  /** The tunnel to a peer has become suspect. */
  readonly doubt?: (peerId: string) => void;
  /** The peer probes this standby path for both ends. */
  readonly answersOnly?: (peerId: string, path: number) => boolean;
}

/** The limit of AES-GCM for packets of up to 2 KiB (RFC 9001 appendix B.1). */
const REKEY_AFTER_DATAGRAMS = 2 ** 28;

const FILLER_BYTES = 8;

const NOW = Number.NEGATIVE_INFINITY;

/** The IP tunnel. One instance a process: another one under the same sessions would use counters again. */
export function createTunnelEngine(options: TunnelOptions, deps: TunnelDeps): TunnelEngine {
  const { addon, clock, keys, logger, rt } = deps;
  const states = new Map<string, PeerState>();
  /** Services and peers share the numbers of the native tables. Bytes are taken after a removal too, so all are kept. */
  const ids = [''];
  const services = new Map<string, number>();
  const keyringOptions = {
    rekeyAfterMs: options.rekeyAfterMs ?? 120_000,
    rekeyAfterDatagrams: REKEY_AFTER_DATAGRAMS,
    aead: defaultAead(addon.tunnelHasAes() === 1),
  };
  const aegis = options.aegis !== false && addon.tunnelHasAegis() === 1;
  const threads = options.threads ?? 1;
  let slot = -1;
  let socket = -1;
  let life: 'new' | 'running' | 'stopped' = 'new';
  /** A tick must not drop a peer whose device is still being opened. */
  let wantedPeers: ReadonlySet<string> = new Set();
  let exits: ReadonlySet<string> = new Set();
  /** Of threads that have ended. */
  let lastUsage: UsageRow[] = [];
  let keyIds = 0;
  let tokens = 0;
  let refused = { foreign: 0, unknown: 0, forged: 0 };
  /** By number. A peer that nothing has happened to keeps its object, by which that is seen. */
  const counted = new Map<number, PeerTotals>();
  /** When each peer needs its next look, by its id. An event or a changed count makes that now. */
  const deadlines = new Deadlines<string>();
  /** The threads lack a change, so the next tick publishes again. */
  let behind = false;
  let bell = -1;
  let subscriptions: (() => void)[] = [];
  const doubters: (() => void)[] = [];
  let tellDevice: Parameters<TunnelEngine['onDevice']>[0] = () => {};
  let links: Parameters<TunnelEngine['onLinks']>[0] | undefined;
  /** One change of devices at a time. */
  let turn: Promise<unknown> = Promise.resolve();

  const changes = createPeerChanges(() => states.keys(), readIfOpen);

  const serviceNumber = (id: string): number => {
    const known = services.get(id);
    if (known !== undefined) return known;
    services.set(id, ids.length);
    return ids.push(id) - 1;
  };

  function stateOf(peerId: string): PeerState {
    const known = states.get(peerId);
    if (known) return known;
    const number = ids.push(peerId) - 1;
    systemCall('tunnelName', addon.tunnelName(slot, number, peerId), peerId);
    const made = newPeerState({
      peerId,
      number,
      keyring: new Keyring(peerId, keyringOptions, keys, () => {
        keyIds += 1;
        return keyIds;
      }),
      paths: new PeerPaths((to, mark) => pathMtu(addon, to, mark ?? options.ownMark)),
    });
    if (exits.has(peerId)) made.role = 'exit';
    states.set(peerId, made);
    return made;
  }

  /** Takes effect with the next `publish`. */
  function setPolicy(state: PeerState, policy?: TunnelPolicy, encoded?: Buffer): void {
    systemCall('tunnelPolicy', addon.tunnelPolicy(slot, state.number, encoded), state.peerId);
    state.policy = policy;
    behind = true;
  }

  function* setPolicies(peers: readonly TunnelPeer[]): Work {
    const changed = peers.filter(({ peerId, policy }) => policy !== stateOf(peerId).policy);
    const common = commonPolicy(changed.map(({ policy }) => policy));
    if (common !== undefined) {
      const encoded = yield* encodePolicy(common, undefined, () => 0);
      systemCall('tunnelPolicy', addon.tunnelPolicy(slot, COMMON_POLICY, encoded));
    }
    for (const { peerId, policy } of changed) {
      const state = stateOf(peerId);
      setPolicy(state, policy, yield* encodePolicy(policy, state.policy, serviceNumber, common));
    }
  }

  /** Gives the threads what is true now. */
  function publish(): void {
    if (life !== 'running' || slot < 0) return;
    behind = true;
    const snapshot = encodeSnapshot(
      [...states.values()].map((state) => encodedOf(state, serviceNumber)),
      [...states.values()]
        .flatMap(({ config }) => config?.treatments ?? [])
        .map((one) => ({ ...one, service: serviceNumber(one.serviceId) })),
    );
    try {
      systemCall('tunnelApply', addon.tunnelApply(slot, snapshot));
      behind = false;
    } finally {
      snapshot.fill(0);
    }
  }

  function read(): void {
    const reading: Reading | null = JSON.parse(addon.tunnelRead(slot));
    if (reading === null) return;
    const { peers, ...socketTotals } = reading;
    refused = socketTotals;
    for (const peer of peers) {
      counted.set(peer.id, updated(counted.get(peer.id), peer));
      deadlines.add(ids[peer.id] ?? '', NOW);
      changes.note(ids[peer.id] ?? '');
    }
  }

  /** The port stays open without a peer, and what comes in there still tells whether it can be reached. */
  function readIfOpen(): void {
    if (life === 'running' && slot >= 0) read();
  }

  function takeUsage(): UsageRow[] {
    const rows: UsageRow<number>[] = slot < 0 ? [] : JSON.parse(addon.tunnelTakeUsage(slot));
    const named = rows.map(
      ([service, peer, ...rest]): UsageRow => [ids[service] ?? '', ids[peer] ?? '', ...rest],
    );
    return lastUsage.splice(0).concat(named);
  }

  const factsOf = (state: PeerState, totals: PeerTotals | undefined): PeerFacts => ({
    peerId: state.peerId,
    device: state.device?.name ?? state.config?.device ?? '',
    since: state.keyring.since,
    epoch: state.keyring.epoch,
    aead: aegis && totals?.opensAegis === 1 ? AEGIS_128L : keyringOptions.aead,
    endpoint: state.paths.endpoint(totals),
    listenPort: state.config?.endpoint?.port,
    paths: state.paths.reports(state.peerId, clock.monotonic()),
    heardAt: state.heardAt,
    rttMs: state.paths.roundTrip,
    quality: state.paths.quality,
    phase: state.paths.phase,
    isTooNarrow: state.paths.isTooNarrow,
    mtu: state.fit.mtu,
  });

  function statsOfPeer(peerId: string): TunnelPeerStats | undefined {
    const state = states.get(peerId);
    const totals = state && counted.get(state.number);
    return state?.config && statsOf(factsOf(state, totals), totals, clock.monotonic());
  }

  /** Answers when time alone makes the next one necessary. */
  function tick(): number {
    addon.tunnelBell(slot, 1);
    const now = clock.monotonic();
    const unknownBefore = refused.unknown;
    if (states.size > 0) read();
    let dirty = false;
    const due: [peer: number, probes: readonly Probe[]][] = [];
    // Any silent peer may have sent a datagram under an unknown key.
    const unknownCame = refused.unknown > unknownBefore;
    if (unknownCame) wakeAll();
    const visited = deadlines.take(now).flatMap((peerId) => states.get(peerId) ?? []);
    for (const state of visited) {
      const { peerId } = state;
      changes.note(peerId);
      if (look(state, counted.get(state.number), now, unknownCame)) dirty = true;
      if (!wantedPeers.has(peerId) && state.keyring.empty) {
        wipeKeys(state);
        states.delete(peerId);
        counted.delete(state.number);
        dirty = true;
      }
      if (state.config === undefined) continue;
      const {
        changed,
        probes,
        links: orders,
      } = steer(state, now, keys.current(peerId), (path) => deps.answersOnly?.(peerId, path) === true);
      for (const { path, order } of orders)
        if (order === 'dial') links?.dial(peerId, path);
        else addon.tunnelAttach(slot, state.number, path, -1, 0);
      if (fitDevice(state) || changed) dirty = true;
      // Without a key the probes are lost, so a peer without a session fails like any other.
      if (probes.length > 0 && state.keyring.send !== undefined) due.push([state.number, probes]);
      const { phase, isOverLink } = state.paths;
      if (phase === 'suspect' && state.phase !== phase) {
        deps.doubt?.(peerId);
        for (const listener of doubters) listener();
      }
      if (isOverLink !== state.isOverLink || (isOverLink && state.phase !== phase)) links?.switched();
      state.isOverLink = isOverLink;
      state.phase = phase;
    }
    if (dirty || behind) publishOrSay();
    for (const [peer, probes] of due)
      for (const { path, size, ticket, target } of probes)
        addon.tunnelProbe(slot, peer, path, size, ticket, TARGETS.indexOf(target));
    for (const state of visited)
      deadlines.add(state.peerId, Math.min(restsUntil(state), now + LONGEST_REST_MS));
    return behind ? now : deadlines.next;
  }

  function publishOrSay(): void {
    try {
      publish();
    } catch (error) {
      logger.warn({ err: error }, 'the tunnel threads refuse their configuration');
    }
  }

  const ticker = createTicker(clock, tick);
  function hurry(): void {
    if (life === 'running' && slot >= 0) ticker.hurry();
  }
  function wake(peerId: string): void {
    deadlines.add(peerId, NOW);
    hurry();
  }
  function wakeAll(): void {
    for (const peerId of states.keys()) deadlines.add(peerId, NOW);
  }

  /** Follows the paths' MTU; true when the largest datagram has changed. */
  function fitDevice(state: PeerState): boolean {
    const { largest } = state.paths;
    if (largest === state.fit.largestDatagram) return false;
    const fit = fitOf(largest);
    logger.info({ peer_id: state.peerId, largest_datagram: fit.largestDatagram, mtu: fit.mtu }, 'path MTU');
    state.fit = fit;
    const { device } = state;
    if (device !== undefined)
      rt.setLink(device.index, { mtu: fit.mtu }).catch((error: unknown) =>
        logger.warn({ err: error, device: device.name }, 'cannot set the MTU'),
      );
    return true;
  }

  async function release(leaving: readonly PeerState[]): Promise<void> {
    const devices = leaving.flatMap(({ device }) => device ?? []);
    for (const state of leaving) state.device = undefined;
    try {
      // First, because the last close of a device would delete it too, and block its thread meanwhile.
      await rt.deleteLink(...devices.map(({ index }) => index));
    } finally {
      for (const { peerId, fd } of devices) {
        tellDevice(peerId);
        addon.close(fd);
      }
    }
  }

  async function hold(
    state: PeerState,
    wanted: TunnelPeer,
    present: ReadonlyMap<number, Link>,
  ): Promise<void> {
    const { device } = state;
    if (device !== undefined && isIntact(present.get(device.index), wanted.device))
      try {
        return await setUpDevice(rt, device.index, { peerId: wanted.peerId, mtu: state.fit.mtu });
      } catch (error) {
        logger.warn({ err: error, device: device.name }, 'cannot repair the device, so it is made again');
      }
    if (device !== undefined) {
      state.device = undefined;
      tellDevice(device.peerId);
      addon.close(device.fd);
      if (present.has(device.index)) await rt.deleteLink(device.index);
    }
    tokens += 1;
    state.device = await openDevice(addon, rt, {
      name: wanted.device,
      peerId: wanted.peerId,
      mtu: state.fit.mtu,
      token: tokens,
    });
    tellDevice(wanted.peerId, state.device.fd);
  }

  /** The port and the threads come with the first peer: a host without tunnels has neither. */
  function open(): void {
    const bound = openTunnelSocket(addon, options.port, options.ownMark);
    const opened = addon.tunnelOpen(bound, aegis ? 1 : 0, threads, deps.atlas);
    if (opened < 0) {
      addon.close(bound);
      systemCall('tunnelOpen', opened);
    }
    socket = bound;
    slot = opened;
    bell = addon.pollStart(addon.tunnelBell(slot, 0), READABLE, () => {
      addon.tunnelBell(slot, 0);
      hurry();
    });
    systemCall('pollStart', bell);
  }

  async function reconfigure(next: TunnelConfig, keepsDevices: boolean): Promise<DeviceFaults> {
    if (life !== 'running') throw new Error('the tunnel engine is not running');
    const faults = new Map<string, string>();
    if (slot < 0) {
      if (next.peers.length === 0) return faults;
      open();
    }
    wantedPeers = new Set(next.peers.map((peer) => peer.peerId));
    const leaving = [...states.values()].filter(
      (state) => state.policy !== undefined && !wantedPeers.has(state.peerId),
    );
    for (const state of leaving) {
      state.config = undefined;
      changes.note(state.peerId);
      for (const { number } of state.totals?.paths ?? [])
        addon.tunnelAttach(slot, state.number, number, -1, 0);
      state.paths.clear();
      setPolicy(state);
    }
    // Nothing reaches a device that is about to go.
    if (leaving.length > 0) publishOrSay();
    // Policies come first: a device that fails must not keep a deleted route open.
    await inSlices(setPolicies(next.peers));
    await release(leaving);
    const present = keepsDevices ? undefined : new Map((await rt.links()).map((link) => [link.index, link]));
    const now = clock.monotonic();
    for (const peer of next.peers) {
      const state = stateOf(peer.peerId);
      if (present !== undefined || state.device === undefined)
        await hold(state, peer, present ?? new Map()).catch((error: Error) =>
          faults.set(peer.peerId, error.message),
        );
      state.config = peer;
      changes.note(peer.peerId);
      behind = true;
      state.paths.configure(peer);
      look(state, counted.get(state.number), now, false);
    }
    publish();
    return faults;
  }

  const inTurn = <T>(work: () => Promise<T>): Promise<T> => {
    const result = turn.then(work).finally(wakeAll).finally(hurry);
    turn = result.catch(() => undefined);
    return result;
  };

  return {
    async start() {
      if (life !== 'new') throw new Error('a tunnel engine starts once: its keys would be used again');
      life = 'running';
      subscriptions = [
        keys.onCurrent(wake),
        keys.onRetired((sessionId) => {
          const owners = [...states.values()].filter(({ keyring }) => keyring.retire(sessionId));
          if (owners.length > 0) publishOrSay();
          for (const { peerId } of owners) wake(peerId);
        }),
      ];
    },

    stop: () =>
      inTurn(async () => {
        if (life !== 'running') return;
        life = 'stopped';
        ticker.stop();
        for (const unsubscribe of subscriptions) unsubscribe();
        if (slot >= 0) {
          addon.pollStop(bell);
          lastUsage = takeUsage();
          addon.tunnelClose(slot);
          addon.close(socket);
        }
        for (const state of states.values()) wipeKeys(state);
        await release([...states.values()]);
        states.clear();
      }),

    configure: (next, options) => inTurn(() => reconfigure(next, options?.keepsDevices === true)),
    configured: () => ({
      peers: [...states.values()].flatMap(({ config, policy }) =>
        config && policy ? { ...config, policy } : [],
      ),
    }),
    review(given) {
      exits = given;
      for (const state of states.values()) state.role = exits.has(state.peerId) ? 'exit' : 'other';
    },
    noteTraffic(peerId) {
      states.get(peerId)?.paths.noteTraffic();
      wake(peerId);
    },

    echo(peerId) {
      states.get(peerId)?.paths.greet();
      wake(peerId);
    },
    knock(peerId, address, port) {
      const state = life === 'running' ? states.get(peerId) : undefined;
      if (state?.config) addon.tunnelKnock(slot, state.number, encodeSockaddr(address, port));
    },

    onDoubt(listener) {
      doubters.push(listener);
    },
    onDevice(listener) {
      tellDevice = listener;
    },
    onLinks(given) {
      links = given;
    },
    isOverLink: (peerId) => wantedPeers.has(peerId) && states.get(peerId)?.paths.isOverLink === true,
    attachLink({ fd, peerId, number, ...origin }) {
      const state = life === 'running' ? states.get(peerId) : undefined;
      const isTaken =
        state?.config !== undefined &&
        state.paths.takesLink(clock.monotonic(), number, origin) &&
        addon.tunnelAttach(slot, state.number, number, fd, origin.isDialer ? 1 : 0) === 0;
      if (isTaken) wake(peerId);
      else addon.close(fd);
    },

    takeUsage,

    noteOpener(peerId, { protocol, source, sourcePort = 0, destination, port = 0 }) {
      const state = states.get(peerId);
      if (life !== 'running' || state === undefined) return;
      const addresses = Buffer.from(source + destination, 'hex');
      addon.tunnelOpener(slot, state.number, addresses, protocol, sourcePort, port);
    },

    sendFiller(peerId) {
      const state = states.get(peerId);
      if (life !== 'running' || state?.heardAt === undefined) return false;
      return addon.tunnelProbe(slot, state.number, 0, FILLER_BYTES, FILLER, 0) === 0;
    },

    devices() {
      const held = new Map<string, TunnelDevice>();
      for (const { peerId, device, fit } of states.values())
        if (device !== undefined) held.set(peerId, { name: device.name, index: device.index, mtu: fit.mtu });
      return held;
    },

    port: options.port,
    statsOf: statsOfPeer,
    followChanges: changes.follow,
    stats() {
      readIfOpen();
      return {
        port: options.port,
        refused,
        peers: [...states.keys()].flatMap((id) => statsOfPeer(id) ?? []),
      };
    },
  };
}
