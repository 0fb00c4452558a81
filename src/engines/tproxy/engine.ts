/**
 * The TCP engine. TypeScript decides: it opens the listeners, hands over
 * configuration, limits and session keys, and answers when the relay meets a session it does not know.
 * Bytes, frames and flows are the relay's (`src/native/relay`).
 */

import { isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { errnoName, type LineAtlas, type NativeAddon, READABLE, systemCall } from '../../native/addon.ts';
import type { RelayAddon } from '../../native/relay/addon.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import { isFailing, type LineLogger, type UsageRow } from '../contract.ts';
import { carriageOf } from '../kcp/carriage.ts';
import { createSelection, trafficTo } from '../kcp/selection.ts';
import type { KcpStats } from '../kcp/stats.ts';
import { oncePerTick } from '../once-per-tick.ts';
import { createPeerChanges } from '../peer-changes.ts';
import {
  BACKLOG,
  type BoundListener,
  bindCaptured,
  bindCarriers,
  inheritCarriers,
  portInWords,
} from './bound-listeners.ts';
import type {
  CarrierKeys,
  LinkListeners,
  OwnServices,
  TestFlow,
  TproxyConfig,
  TproxyEngine,
  TproxyStats,
} from './contract.ts';
import { NO_FLOWS, NO_STATS } from './contract.ts';
import { createDenials } from './denials.ts';
import { createDialedClients } from './dialed-client.ts';
import { createFailures } from './failures.ts';
import { hubVerdict } from './hub-verdict.ts';
import { relayAccess } from './native-access.ts';
import {
  changedRules,
  type RelayCommand,
  type RulesOfExit,
  relayPeer,
  relayRules,
  relayService,
} from './native-commands.ts';
import { logEvent, type RelayEvent } from './native-events.ts';
import { createFlowViews } from './native-flows.ts';
import { createNativeStats, type NativeStats, type RelayReading } from './native-stats.ts';
import { ownVerdict } from './own-verdict.ts';
import { createPathKinds } from './path-kinds.ts';
import { endsOfKey, jointLine, statsByPeer } from './path-stats.ts';
import { createWarnSeldom } from './rate-limited-log.ts';
import { completeOptions, type RelayOptions } from './relay-options.ts';
import { indexOf } from './service-index.ts';
import { createServiceNotices } from './service-notices.ts';

export interface TproxyEngineOptions extends RelayOptions {
  readonly sockets: {
    /** SO_MARK of everything the relay dials, and of its carriers: never captured again. */
    readonly ownMark: number;
    /** Seal with AEGIS-128L on links whose other end has it, too. Default true. */
    readonly aegis?: boolean;
  };
}

export interface TproxyEngineDependencies {
  readonly addon: NativeAddon;
  readonly relay: RelayAddon;
  /** The lines that the relay shares with the tunnel. */
  readonly atlas?: LineAtlas;
  readonly keys: CarrierKeys;
  readonly ownServices: OwnServices;
  /** The configured address of the peer may be silent. */
  readonly doubt?: (peerId: string) => void;
  readonly clock: Clock;
  readonly logger: LineLogger;
}

const EMPTY: TproxyConfig = { entries: [], exits: [], peers: [] };
/** Milliseconds between looks at what is left while stopping. */
const DRAIN_POLL = 20;

const fromHex = (sessionId: string): Buffer => Buffer.from(sessionId, 'hex');

/** The relay knows no names, so a peer is left out until its name resolves. */
const resolvedPeers = ({ peers }: TproxyConfig) => peers.filter(({ host }) => isIP(host) !== 0);

const differsOnlyInRoutes = (before: TproxyConfig, after: TproxyConfig): boolean =>
  isDeepStrictEqual([before.entries, before.peers], [after.entries, after.peers]) &&
  before.exits.length === after.exits.length &&
  before.exits.every((exit, at) => {
    const next = after.exits[at];
    return exit === next || isDeepStrictEqual({ ...exit, allowed: next?.allowed }, next);
  });

export function createTproxyEngine(
  options: TproxyEngineOptions,
  deps: TproxyEngineDependencies,
): TproxyEngine {
  const { addon, relay, keys, ownServices, clock, logger } = deps;
  const chosen = completeOptions(options);
  const warnSeldom = createWarnSeldom(logger, clock);
  let config: TproxyConfig = EMPTY;
  /** The exits whose rules the relay has. */
  let ruled: readonly RulesOfExit[] = config.exits;
  const dialedClients = createDialedClients(deps);
  const denials = createDenials();
  let slot: number | undefined;
  let poll = -1;
  let holdsSyns = false;
  /** Of a relay that has ended. */
  let lastUsage: UsageRow[] = [];
  let listenPort = chosen.listenPort;
  const trialQueue = (): number => listenPort ^ 1;
  let unsubscribe: () => void = () => undefined;
  let receiveTestFlow = ({ fd }: TestFlow): void => void addon.close(fd);
  let receiveProved = (_address: string): void => {};
  let links: LinkListeners = { tunnelLink: ({ fd }) => void addon.close(fd), switched() {} };
  let takeReading = createNativeStats(clock);
  let recent: readonly string[] = [];
  const byPath = oncePerTick(readStats);
  const changes = createPeerChanges(() => indexOf(config).peers, byPath);
  /** By the key of a path. */
  const linkChanges = createPeerChanges(() => [], byPath);
  const changedLinks = linkChanges.follow();
  const counters = oncePerTick((): TproxyStats & { readonly flows?: number } =>
    statsByPeer(byPath(), config),
  );
  const selection = createSelection({
    clock,
    isWanted: (peerId) => indexOf(config).choosing.has(peerId),
    changedPeers: changes.follow(),
    evidence: (peerId) => ({
      path: pathTo(peerId) ?? { state: 'trying', roundTripMs: 0, loss: null, lossSamples: 0 },
      ...jointLine(counters(), peerId),
      isPunched: indexOf(config).addresses.get(peerId)?.isPunched === true,
      traffic: trafficTo(peerId, indexOf(config).entriesTo.get(peerId) ?? [], counters()),
    }),
    changed(choices) {
      for (const [peer, { transport, reason }] of choices) {
        logger.info({ peer, transport, reason }, 'the transport to a peer changed');
        changes.note(peer);
      }
      sendConfig(config);
    },
  });
  const pathKinds = createPathKinds({
    clock,
    // The relay counts for every peer it ever met; one without a session has been removed.
    changedPaths: () =>
      [...changedLinks()].map((key) => {
        const hasSession = keys.current(endsOfKey(key).peerId) !== undefined;
        return [key, hasSession ? byPath().carriers[key]?.path : undefined];
      }),
    changed(key, { kind, reason }) {
      logger.debug({ peer: key, path: kind, reason }, 'congestion control follows the path');
      command({ kind: 'setPath', ...endsOfKey(key), short: kind === 'short' });
    },
  });
  const failures = createFailures({ clock, services: () => counters().services });
  const notices = createServiceNotices(clock, failures.lostDials, (peer, service) =>
    (indexOf(config).exitsFrom.get(peer) ?? []).some(({ serviceId }) => serviceId === service),
  );
  /** Peers the relay has had a session of; it asks for the first of each. */
  const known = new Set<string>();

  function command(given: RelayCommand): void {
    if (slot !== undefined) systemCall('relayCommand', relay.relayCommand(slot, given));
  }

  function readStats(): NativeStats {
    if (slot === undefined) return NO_STATS;
    const reading: RelayReading = JSON.parse(relay.relayStats(slot));
    const { services, carriers, kcp, lines, activity } = reading;
    const flipped = new Set(recent).symmetricDifference(new Set(reading.recent));
    recent = reading.recent ?? [];
    for (const key of [carriers, kcp, lines, activity].flatMap(Object.keys).concat([...flipped]))
      changes.note(endsOfKey(key).peerId);
    Object.keys(carriers).forEach(linkChanges.note);
    for (const id of Object.keys(services)) indexOf(config).peersOf.get(id)?.forEach(changes.note);
    return takeReading(reading);
  }

  const takeUsage = (): UsageRow[] =>
    lastUsage.splice(0).concat(slot === undefined ? [] : JSON.parse(relay.relayTakeUsage(slot)));

  const views = createFlowViews(clock, (token, serviceId) =>
    command({ kind: 'sampleFlows', token, serviceId }),
  );

  const pathTo = (peerId: string): KcpStats | undefined => counters().kcp[peerId];

  function handOver(sessionId: string): void {
    const session = keys.byId(sessionId);
    if (session === undefined) {
      command({ kind: 'noSession', id: fromHex(sessionId) });
      return;
    }
    const { peerId, key, initiator } = session;
    const current = keys.current(peerId)?.sessionId === sessionId;
    known.add(peerId);
    command({ kind: 'setSession', id: fromHex(sessionId), key, peerId, initiator, current });
  }

  function handOverCurrent(peerId: string): void {
    const session = keys.current(peerId);
    if (session !== undefined) handOver(session.sessionId);
  }

  async function answerOwn(question: string, clientPort: number): Promise<void> {
    const resolved = { exits: config.exits, peers: resolvedPeers(config) };
    const errno = await ownVerdict(question, clientPort, resolved, { ownServices, warnSeldom });
    command({ kind: 'ownVerdict', question, errno, onward: 0 });
  }

  function drainEvents(): void {
    if (slot === undefined) return;
    for (const event of JSON.parse(relay.relayEvents(slot)) as RelayEvent[]) {
      notices.take(event);
      failures.note(event);
      logEvent(event, logger, warnSeldom);
      if (event.kind === 'session') handOver(event.id);
      else if (event.kind === 'want') handOverCurrent(event.peer);
      else if (event.kind === 'flows') views.ready(event.token, event.flows);
      else if (event.kind === 'denied') denials.note(event);
      else if (event.kind === 'test') receiveTestFlow(event);
      else if (event.kind === 'tunnel-link') links.tunnelLink(event);
      // The rules may have changed during the restart.
      else if (event.kind === 'adopted' && config.access) sendAccess(config);
      else if (event.kind === 'api-port') links.switched();
      else if (event.kind === 'proved') receiveProved(event.address);
      else if (event.kind === 'path') pathKinds.review();
      else if (event.kind === 'kcp') selection.review();
      else if (event.kind === 'own') void answerOwn(event.question, event.clientPort);
      else if (event.kind === 'hub')
        command({
          kind: 'ownVerdict',
          question: event.question,
          ...hubVerdict(event.question, config, warnSeldom),
        });
      if ('peer' in event && isDoubt(event)) deps.doubt?.(event.peer);
    }
  }

  /** The one place that turns the relay's events into doubts about a peer's address. */
  function isDoubt(event: RelayEvent): boolean {
    if (event.kind === 'phase' || event.kind === 'kcp') return isFailing(event.state);
    // Each failed dial renews the doubt, so the search stays eager during an outage.
    if (event.kind === 'handshake') return isFailing(counters().carriers[event.peer]?.phase);
    return event.kind === 'dial' || event.kind === 'suspended';
  }

  function sendRules({ exits, hub, settling }: TproxyConfig): void {
    const wanted = hub ? [...exits, { serviceId: '', allowed: hub.routes }] : exits;
    command({ kind: 'setRules', services: changedRules(ruled, wanted), settling: settling === true });
    ruled = wanted;
  }

  const sendAccess = ({ access }: TproxyConfig): void =>
    command({ kind: 'setAccess', ...relayAccess(access) });

  function sendConfig(wanted: TproxyConfig): void {
    command({
      kind: 'configure',
      entries: wanted.entries.map((one) =>
        relayService(one, selection.of(one.peerId)?.transport, selection.avoidsUdp(one.peerId)),
      ),
      exits: wanted.exits.map((one) => relayService(one)),
      peers: resolvedPeers(wanted).map(relayPeer),
    });
  }

  function handListeners(bound: readonly BoundListener[], captured: boolean): void {
    for (const { fd, port } of bound) {
      systemCall('listen', addon.listen(fd, BACKLOG), portInWords(port));
      command({ kind: 'listen', fd, captured, port });
    }
  }

  function handQueues(started: number): void {
    const fd = relay.relayBindQueue(listenPort);
    const trials = fd < 0 ? 0 : relay.relayListenTrials(started, trialQueue());
    if (trials < 0)
      logger.warn(
        { queue: trialQueue(), error: errnoName(-trials) },
        'cannot bind the packet queue, so with --forward-rules apply the tunnel carries all TCP of peers; free that queue number',
      );
    holdsSyns = fd >= 0;
    if (holdsSyns) command({ kind: 'listenSyns', fd, queue: listenPort });
    else
      logger.warn(
        { queue: listenPort, error: errnoName(-fd) },
        'cannot bind the packet queue, so a closed port looks open at first; load nfnetlink_queue, or free that queue number',
      );
  }

  function bindAll(parcel: number | undefined): Record<'captured' | 'carriers', readonly BoundListener[]> {
    const captured = bindCaptured(addon, chosen.listenPort);
    try {
      // A port that is closed for an instant would tell the peers that this host has lost its flows.
      const fds: number[] = parcel === undefined ? [] : JSON.parse(relay.relayTakeListeners(parcel));
      const inherited = inheritCarriers(addon, fds, chosen.carrierPort);
      return {
        captured,
        carriers: inherited ?? bindCarriers(addon, chosen.carrierPort, options.sockets.ownMark),
      };
    } catch (error) {
      for (const { fd } of captured) addon.close(fd);
      throw error;
    }
  }

  /** Lets flows finish, calls `last` with the relay's slot, and ends the relay. */
  async function end<Result>(graceMs: number, last: (slot: number) => Result): Promise<Result | undefined> {
    if (slot === undefined) return undefined;
    command({ kind: 'stopAccepting' });
    const until = clock.monotonic() + graceMs;
    while (clock.monotonic() < until && readStats().flows !== 0) {
      await new Promise<void>((resolve) => {
        clock.after(Math.min(DRAIN_POLL, graceMs), resolve);
      });
      if (slot === undefined) return undefined;
    }
    const ended = slot;
    const result = last(ended);
    lastUsage = takeUsage();
    selection.stop();
    pathKinds.stop();
    dialedClients.close();
    unsubscribe();
    addon.pollStop(poll);
    slot = undefined;
    known.clear();
    relay.relayStop(ended);
    return result;
  }

  return {
    async start(parcel) {
      if (slot !== undefined) return;
      const { captured, carriers } = bindAll(parcel);
      slot = systemCall(
        'relayStart',
        relay.relayStart(chosen.threads, deps.atlas),
        `${chosen.threads} threads (see RELAY_THREADS)`,
      );
      if (parcel !== undefined) {
        relay.relayInherit(slot, parcel);
        addon.close(parcel);
      }
      command({ kind: 'limits', ...chosen, aegis: true, ...options.sockets });
      ruled = [];
      takeReading = createNativeStats(clock);
      sendAccess(config);
      sendRules(config);
      sendConfig(config);
      command({ kind: 'listenDatagrams', port: carriers[0]?.port ?? chosen.carrierPort });
      poll = systemCall(
        'pollStart',
        addon.pollStart(relay.relayEventFd(slot), READABLE, () => drainEvents()),
      );
      const following = [
        keys.onCurrent((peerId) => {
          if (known.has(peerId)) handOverCurrent(peerId);
        }),
        keys.onRetired((sessionId, reason, peerId) =>
          command({ kind: 'retire', id: fromHex(sessionId), peerId, removed: reason === 'removed' }),
        ),
      ];
      unsubscribe = () => {
        for (const unfollow of following) unfollow();
      };
      selection.start();
      pathKinds.start();
      listenPort = captured[0]?.port ?? chosen.listenPort;
      handQueues(slot);
      handListeners(carriers, false);
      handListeners(captured, true);
    },
    adopt() {
      if (slot !== undefined) relay.relayAdopt(slot);
    },
    stop: (graceMs = 0) => end(graceMs, () => command({ kind: 'resetAll' })),
    async handOver(graceMs = 0) {
      if (slot !== undefined) relay.relayHoldListeners(slot);
      // New connections are not carried meanwhile, so only flows that cannot be stored are worth a wait.
      const parcel = await end(chosen.resumeTimeout === 0 ? graceMs : 0, (ended) => {
        const sealed = relay.relayHandOver(ended);
        drainEvents();
        return sealed;
      });
      if (parcel === undefined || parcel >= 0) return parcel;
      const error = errnoName(-parcel);
      if (error !== 'ENOENT')
        logger.error({ error }, 'connections reset: they cannot be stored for the next agent');
      return undefined;
    },
    configure(wanted) {
      // A new route must not pass a connection that the rules deny.
      if (wanted.access?.digest !== config.access?.digest) sendAccess(wanted);
      // A malformed route throws, and then the services have not changed.
      sendRules(wanted);
      const onlyRoutes = differsOnlyInRoutes(config, wanted);
      if (!onlyRoutes) sendConfig(wanted);
      const before = config;
      config = wanted;
      if (onlyRoutes) return;
      for (const peerId of indexOf(wanted).peers.union(indexOf(before).peers)) changes.note(peerId);
      selection.review();
    },
    configured: () => config,
    resetFlows: ({ serviceId, chosen, sparedMs, allowed }) =>
      command({
        kind: 'resetFlows',
        serviceId,
        chosen: relayRules(chosen),
        sparedMs: Math.min(sparedMs, 0xffff_ffff),
        allowed: relayRules(allowed),
      }),
    callsBack: (peerId) => counters().carriers[peerId]?.calledBack === true,
    usesApiPort: (peerId) => (counters().carriers[peerId]?.apiLinks ?? 0) > 0,
    silentOverKcp() {
      const { kcp, carriers } = counters();
      const answers = (peerId: string): boolean => carriers[peerId]?.phase === 'up';
      return config.peers.filter(({ peerId }) => kcp[peerId]?.state === 'unreachable' && answers(peerId));
    },
    throttle: selection.throttle,
    carriage(serviceId, exit) {
      const service = indexOf(config).entries.get(serviceId);
      if (service === undefined) return undefined;
      const peerId = exit ?? service.peerId;
      return carriageOf(service.transport, pathTo(peerId), selection.of(peerId));
    },
    counters,
    followChanges: changes.follow,
    stats(): TproxyStats {
      const { flows: _, ...stats } = counters();
      // A configured service has counters, also when nothing has happened yet.
      const services = { ...stats.services };
      for (const service of [...config.entries, ...config.exits]) {
        const sides = services[service.serviceId] ?? { entry: NO_FLOWS, exit: NO_FLOWS };
        services[service.serviceId] = notices.addTo(sides, service);
      }
      return { ...stats, services };
    },
    takeUsage,
    takeDenials: denials.take,
    takeFailures: failures.take,
    forgetFailedDials: failures.forgetDials,
    flows: async (serviceId) => (slot === undefined ? [] : await views.ask(serviceId)),
    openTestFlow(serviceId) {
      const service = indexOf(config).entries.get(serviceId);
      if (service === undefined || slot === undefined) return undefined;
      const fd = systemCall('socketpair', relay.relayOpenTestFlow(slot, service.mark));
      return { fd, peerId: service.peerId, serviceId };
    },
    onTestFlow(receive) {
      receiveTestFlow = receive;
    },
    acceptLink(fd, head) {
      if (slot !== undefined) relay.relayAcceptLink(slot, fd, head);
    },
    clientOf: (fd) =>
      slot === undefined ? undefined : dialedClients.clientOf(slot, fd, config.exits.length > 0),
    onProved(receive) {
      receiveProved = receive;
    },
    dialTunnelLink: (peerId, number) => command({ kind: 'dialTunnel', peerId, number }),
    setTunnelDevice(peerId, fd = -1) {
      if (slot !== undefined) relay.relaySetDevice(slot, peerId, fd);
    },
    get trialQueue() {
      return trialQueue();
    },
    onLinks(listeners) {
      links = listeners;
    },
    get holdsSyns() {
      return holdsSyns;
    },
    get listenPort() {
      return listenPort;
    },
  };
}
