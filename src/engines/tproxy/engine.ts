/**
 * The TCP engine. TypeScript decides: it opens the listeners, hands over
 * configuration, limits and session keys, and answers when the relay meets a session it does not know.
 * Bytes, frames and flows are the relay's (`src/native/relay`).
 */

import { isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../../../events/clock.ts';
import { errnoName, type LineAtlas, type NativeAddon, READABLE, systemCall } from '../../native/addon.ts';
import type { RelayAddon } from '../../native/relay/addon.ts';
import { isFailing, type LineLogger, PHASES } from '../contract.ts';
import { carriageOf } from '../kcp/carriage.ts';
import { createSelection, trafficTo } from '../kcp/selection.ts';
import type { KcpStats } from '../kcp/stats.ts';
import { oncePerTick } from '../once-per-tick.ts';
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
  OwnServices,
  TestFlow,
  TproxyConfig,
  TproxyEngine,
  TproxyStats,
} from './contract.ts';
import { createFailures } from './failures.ts';
import { hubVerdict } from './hub-verdict.ts';
import {
  type ChosenService,
  encodeConfigure,
  encodeLimits,
  encodeListen,
  encodeListenDatagrams,
  encodeListenSyns,
  encodeNoSession,
  encodeOwnVerdict,
  encodeResetAll,
  encodeResetFlows,
  encodeRetire,
  encodeSampleFlows,
  encodeSetPath,
  encodeSetRules,
  encodeSetSession,
  encodeStopAccepting,
  type RulesOfExit,
} from './native-commands.ts';
import { createEventLog } from './native-events.ts';
import { createFlowViews } from './native-flows.ts';
import { NO_FLOWS, parseStats } from './native-stats.ts';
import { exitsOf } from './outages.ts';
import { ownVerdict } from './own-verdict.ts';
import type { PathSeen } from './path-kind.ts';
import { createPathKinds } from './path-kinds.ts';
import { createWarnSeldom } from './rate-limited-log.ts';
import { completeOptions, type RelayOptions } from './relay-options.ts';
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
/** The empty last line of the relay's events, and the notices that are no fault. */
const UNLOGGED = ['', 'client', 'found', 'broken'];

const pathsOf = (carriers: TproxyStats['carriers']): (readonly [string, PathSeen])[] =>
  Object.entries(carriers).flatMap(([peerId, { path }]) =>
    path === undefined ? [] : [[peerId, path] as const],
  );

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
  const logEvent = createEventLog(logger, warnSeldom);
  let config: TproxyConfig = EMPTY;
  /** The exits whose rules the relay has. */
  let ruled: readonly RulesOfExit[] = config.exits;
  let entries = new Map<string, TproxyConfig['entries'][number]>();
  let slot: number | undefined;
  let poll = -1;
  let holdsSyns = false;
  let listenPort = chosen.listenPort;
  let unsubscribe: () => void = () => undefined;
  let receiveTestFlow = ({ fd }: TestFlow): void => void addon.close(fd);
  const counters = oncePerTick(() => parseStats(slot === undefined ? '' : relay.relayStats(slot)));
  const selection = createSelection({
    clock,
    peers: () => config.entries.filter(({ transport }) => transport === 'auto').flatMap(exitsOf),
    evidence: (peerId) => ({
      path: pathTo(peerId) ?? { state: 'trying', roundTripMs: 0, loss: null, lossSamples: 0 },
      line: counters().lines[peerId] ?? {},
      modelled: keys.current(peerId)?.resumes === true,
      traffic: trafficTo(peerId, config.entries, counters()),
    }),
    changed(peerId, choice) {
      logger.info(
        { peer: peerId, transport: choice.transport, reason: choice.reason },
        'the transport to a peer changed',
      );
      sendConfig(config);
    },
  });
  const pathKinds = createPathKinds({
    clock,
    // The relay counts for every peer it ever met; one without a session has been removed.
    paths: () => pathsOf(counters().carriers).filter(([peerId]) => keys.current(peerId) !== undefined),
    changed(peerId, { kind, reason }) {
      logger.debug({ peer: peerId, path: kind, reason }, 'congestion control follows the path');
      command(encodeSetPath(peerId, kind));
    },
  });
  const failures = createFailures({ clock, services: () => counters().services });
  const notices = createServiceNotices(clock, failures.lostDials);
  /** Peers the relay has had a session of; it asks for the first of each. True if the peer resumes flows. */
  const known = new Map<string, boolean>();

  function command(bytes: Buffer, wipe = false): void {
    if (slot === undefined) return;
    systemCall('relayCommand', relay.relayCommand(slot, bytes));
    if (wipe) bytes.fill(0);
  }

  const views = createFlowViews(
    clock,
    (token, serviceId) => command(encodeSampleFlows(token, serviceId)),
    (token) => (slot === undefined ? '' : relay.relayFlows(slot, token)),
  );

  const pathTo = (peerId: string): KcpStats | undefined => counters().kcp[peerId];

  function handOver(sessionId: string): void {
    const session = keys.byId(sessionId);
    if (session === undefined) {
      command(encodeNoSession(sessionId));
      return;
    }
    const current = keys.current(session.peerId)?.sessionId === sessionId;
    known.set(session.peerId, session.resumes === true);
    command(encodeSetSession(session, current), true);
  }

  function handOverCurrent(peerId: string): void {
    const session = keys.current(peerId);
    if (session !== undefined) handOver(session.sessionId);
  }

  async function answerOwn(question: string, clientPort: number): Promise<void> {
    const resolved = { exits: config.exits, peers: resolvedPeers(config) };
    command(
      encodeOwnVerdict(
        question,
        await ownVerdict(question, clientPort, resolved, { ownServices, warnSeldom }),
      ),
    );
  }

  function takeTestFlows(from: number): void {
    for (const line of relay.relayTestFlows(from).split('\n').slice(0, -1)) {
      const [fd, peerId = '', serviceId = ''] = line.split('\t');
      receiveTestFlow({ fd: Number(fd), peerId, serviceId });
    }
  }

  function drainEvents(): void {
    if (slot === undefined) return;
    for (const line of relay.relayEvents(slot).split('\n')) {
      const [kind = '', subject = '', ...rest] = line.split('\t');
      notices.take(kind, subject, rest);
      failures.note(kind, subject, rest);
      if (kind === 'session') handOver(subject);
      else if (kind === 'want') handOverCurrent(subject);
      else if (kind === 'flows') views.ready(Number(subject));
      else if (kind === 'test') takeTestFlows(slot);
      else if (kind === 'path') pathKinds.review();
      else if (kind === 'own') void answerOwn(subject, Number(rest[0]));
      else if (kind === 'hub') command(hubVerdict(subject, config, warnSeldom));
      else if (!UNLOGGED.includes(kind)) {
        logEvent(kind, subject, rest);
        if (kind === 'kcp') selection.review();
        if (isDoubt(kind, subject, rest)) deps.doubt?.(subject);
      }
    }
  }

  /** The one place that turns the relay's events into doubts about a peer's address. */
  function isDoubt(kind: string, peerId: string, [phase]: readonly string[]): boolean {
    if (kind === 'phase' || kind === 'kcp') return isFailing(PHASES[Number(phase)]);
    // Each failed dial renews the doubt, so the search stays eager during an outage.
    if (kind === 'handshake') return isFailing(counters().carriers[peerId]?.phase);
    return kind === 'dial' || kind === 'suspended';
  }

  const chosenEntries = (wanted: TproxyConfig): readonly ChosenService[] =>
    wanted.entries.map((service) => ({
      ...service,
      chosen: selection.of(service.peerId)?.transport ?? 'tcp',
      avoidsUdp: selection.avoidsUdp(service.peerId),
    }));

  function sendRules({ exits, hub }: TproxyConfig): void {
    const wanted = hub ? [...exits, { serviceId: '', allowed: hub.routes }] : exits;
    command(encodeSetRules(ruled, wanted));
    ruled = wanted;
  }

  function sendConfig(wanted: TproxyConfig): void {
    command(
      encodeConfigure({
        ...wanted,
        entries: chosenEntries(wanted),
        peers: resolvedPeers(wanted),
      }),
    );
  }

  function handListeners(bound: readonly BoundListener[], captured: boolean): void {
    for (const { fd, port } of bound) {
      systemCall('listen', addon.listen(fd, BACKLOG), portInWords(port));
      command(encodeListen(fd, captured, port));
    }
  }

  function handQueue(): void {
    const fd = relay.relayBindQueue(listenPort);
    holdsSyns = fd >= 0;
    if (holdsSyns) command(encodeListenSyns(fd, listenPort));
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
      const fds = parcel === undefined ? [] : relay.relayTakeListeners(parcel).split('\n').slice(0, -1);
      const inherited = inheritCarriers(addon, fds.map(Number), chosen.carrierPort);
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
    command(encodeStopAccepting());
    const until = clock.monotonic() + graceMs;
    while (clock.monotonic() < until && parseStats(relay.relayStats(slot)).flows > 0) {
      await new Promise<void>((resolve) => {
        clock.after(Math.min(DRAIN_POLL, graceMs), resolve);
      });
      if (slot === undefined) return undefined;
    }
    const ended = slot;
    const result = last(ended);
    selection.stop();
    pathKinds.stop();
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
      command(
        encodeLimits({
          ...chosen.pool,
          mostLinks: chosen.pool.most,
          ...chosen.link,
          ...chosen,
          ownMark: options.sockets.ownMark,
          aegis: options.sockets.aegis === false ? 0 : 1,
        }),
      );
      ruled = [];
      sendRules(config);
      sendConfig(config);
      command(encodeListenDatagrams(carriers[0]?.port ?? chosen.carrierPort));
      poll = systemCall(
        'pollStart',
        addon.pollStart(relay.relayEventFd(slot), READABLE, () => drainEvents()),
      );
      const following = [
        keys.onCurrent((peerId) => {
          if (known.has(peerId)) handOverCurrent(peerId);
        }),
        keys.onRetired((sessionId, reason, peerId) =>
          command(encodeRetire(sessionId, peerId, reason === 'removed')),
        ),
      ];
      unsubscribe = () => {
        for (const unfollow of following) unfollow();
      };
      selection.start();
      pathKinds.start();
      listenPort = captured[0]?.port ?? chosen.listenPort;
      handQueue();
      handListeners(carriers, false);
      handListeners(captured, true);
    },
    adopt() {
      if (slot !== undefined) relay.relayAdopt(slot);
    },
    stop: (graceMs = 0) => end(graceMs, () => command(encodeResetAll())),
    async handOver(graceMs = 0) {
      if (slot !== undefined) relay.relayHoldListeners(slot);
      // New connections are not carried meanwhile, so only flows that cannot be stored are worth a wait.
      const drains = chosen.resumeTimeout === 0 || [...known.values()].includes(false);
      const parcel = await end(drains ? graceMs : 0, (ended) => {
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
      // Comes first: a malformed route throws, and then nothing has changed.
      sendRules(wanted);
      const onlyRoutes = differsOnlyInRoutes(config, wanted);
      if (!onlyRoutes) sendConfig(wanted);
      config = wanted;
      entries = new Map(wanted.entries.map((one) => [one.serviceId, one]));
      if (onlyRoutes) return;
      selection.review();
    },
    configured: () => config,
    resetFlows: (flows) => command(encodeResetFlows(flows)),
    callsBack: (peerId) => counters().carriers[peerId]?.calledBack === true,
    silentOverKcp() {
      const { kcp, carriers } = counters();
      const answers = (peerId: string): boolean => carriers[peerId]?.phase === 'up';
      return config.peers.filter(({ peerId }) => kcp[peerId]?.state === 'unreachable' && answers(peerId));
    },
    throttle: selection.throttle,
    carriage(serviceId, exit) {
      const service = entries.get(serviceId);
      if (service === undefined) return undefined;
      const peerId = exit ?? service.peerId;
      return carriageOf(service.transport, pathTo(peerId), selection.of(peerId));
    },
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
    takeFailures: failures.take,
    flows: async (serviceId) => (slot === undefined ? [] : await views.ask(serviceId)),
    openTestFlow(serviceId) {
      const service = entries.get(serviceId);
      if (service === undefined || slot === undefined) return undefined;
      const fd = systemCall('socketpair', relay.relayOpenTestFlow(slot, service.mark));
      return { fd, peerId: service.peerId, serviceId };
    },
    onTestFlow(receive) {
      receiveTestFlow = receive;
    },
    get holdsSyns() {
      return holdsSyns;
    },
    get listenPort() {
      return listenPort;
    },
  };
}
