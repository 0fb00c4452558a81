import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import { outlineOf } from '../../../events/log/outline.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { RoutedNetwork, Sighting } from '../../commands/contract.ts';
import { atOnce, type Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { createIds, newCorrelationId } from '../../vocabulary/ids.ts';
import type { DataPort } from '../../vocabulary/net/data-ports.ts';
import type { PeerObservation, PeerRequest, PeerResponse, Way } from '../contract.ts';
import type { Request } from '../messages.ts';
import {
  contactLifetime,
  forkReport,
  forkSearch,
  HANDSHAKE_TIMEOUT,
  MAX_REQUEST_TIMEOUT,
  PUSH_ALL_LIMIT,
  REPLACE_WITHIN,
  requestTimeout,
  SKEW_LIMIT,
} from '../parameters.ts';
import { createSessions, type Sessions } from '../sessions.ts';
import { createAbandoned } from './abandoned.ts';
import { acceptanceOf } from './acceptance.ts';
import { type CallResult, createChannel } from './channel.ts';
import { type Clones, createClones } from './clones.ts';
import { createCopying } from './copying.ts';
import { cannotChange, type JoinCommand, type MachineDeps, once, SYSTEM } from './core.ts';
import { createDelivery } from './delivery.ts';
import { createExchange } from './exchange.ts';
import { createForks } from './forks.ts';
import { createFormerMembers } from './former-members.ts';
import { givenNames, mayTakeName } from './given-names.ts';
import { createHearsay, type Hearsay } from './hearsay.ts';
import { createHistory } from './history.ts';
import { createHolding } from './holding.ts';
import { createHostReports, type HostReports } from './host-reports.ts';
import { createIntake } from './intake.ts';
import { createIntroductions, type Introductions } from './introductions.ts';
import { join } from './join.ts';
import { createJoinHold, type JoinHold } from './join-hold.ts';
import { isOnlyMet, isPresent, type Link, mayWitness } from './links.ts';
import { createLocalWitnessing } from './local-witness.ts';
import { createMembership } from './membership.ts';
import { createOpenRewinds } from './open-rewinds.ts';
import { createOrphans } from './orphans.ts';
import { createOtherHistories } from './other-histories.ts';
import { clockHoldReason } from './own-clock.ts';
import { createOwnHistory, type OwnHistory } from './own-history.ts';
import { followPairing } from './pairing.ts';
import { createReach, type Reach } from './reach.ts';
import { createRecall } from './recall.ts';
import { createReception } from './reception.ts';
import { createReports } from './reports.ts';
import { createRequestLimits } from './request-limits.ts';
import { createRest } from './rest.ts';
import { createRewinds, type Rewinds } from './rewind.ts';
import { createRoutedNetworks } from './routed-networks.ts';
import { createSightings } from './sightings.ts';
import { createVisits } from './visits.ts';
import { createWays, faultOf, type Ways, wayThrough } from './ways.ts';
import { createWitnessing } from './witness.ts';

export interface MachineOptions {
  /** HEARTBEAT_SECONDS in milliseconds. */
  readonly heartbeat: number;
  /** Idle pairs may save heartbeats (rest.ts). */
  readonly rests?: boolean;
  /** Limit of one handshake request, ms; default HANDSHAKE_TIMEOUT. */
  readonly handshakeTimeout?: number;
  /** Up to this many peers a change is pushed to everybody; default PUSH_ALL_LIMIT. */
  readonly pushAllLimit?: number;
  /** What the data planes need beside the API, for messages about closed ports. */
  readonly dataPorts?: readonly DataPort[];
  /** Starts in the middle of a quiet life instead of at a start: all peers are connected and agree (simulations of many). */
  readonly resumed?: boolean;
}

/** The whole peer-to-peer protocol of one host. Whatever it needs of the world comes in through `MachineDeps`. */
export interface Machine {
  readonly sessions: Sessions;
  readonly clones: Clones;
  readonly hostReports: Pick<HostReports, 'announce' | 'refresh' | 'held'>;
  readonly ways: Pick<Ways, 'held' | 'dialed'>;
  readonly introductions: Pick<Introductions, 'offer' | 'shakeHands'>;
  findWay(peer: PeerId, done: (way: Way) => void): void;
  start(): void;
  /** Ends the sessions, and with them all links of the engines, unless `keepsSessions`. */
  stop(options?: { readonly keepsSessions: boolean }): void;
  join(command: JoinCommand, done: (result: PeerId | ArcticError) => void): void;
  /** See `Membership.tryHint`. */
  hint(peer: PeerId, address: string, done: (fault: string | ArcticError | undefined) => void): void;
  /** One round with everybody now; `done` when each peer has answered or failed. */
  round(done: () => void): void;
  /** Has the witnesses cosign this host's history now; `done` when each has answered or failed. */
  witness(done: () => void): void;
  /** Brings the copy of a member's record up to date; `done` when it is, or cannot be. */
  copy(peer: PeerId, done: () => void): void;
  /** Asks a peer for its private routes. `done` gets nothing if it does not answer. */
  askRoutes(peer: PeerId, done: (networks?: readonly RoutedNetwork[]) => void): void;
  /** `done` gets nothing if the peer does not answer. */
  askMissedSites(peer: PeerId, done: (sites?: readonly string[]) => void): void;
  /** A job like those of `MachineDeps.write`. */
  handling(request: PeerRequest): Work<PeerResponse>;
  observed(peer: PeerId): PeerObservation;
  sightings(): readonly Sighting[];
  forgetSightings(isLost: (host: string) => boolean): void;
  dataEndpoints: Reach['listed'];
  apiPort: Reach['apiPort'];
  /** The IP address from which the peer last dialed this host. */
  sourceOf(peer: PeerId): string | undefined;
  /** Tells every peer that we go. */
  farewell(done: () => void): void;
  /** Why this host must not append `config` events now; undefined when it may: by the own-history rule, its join and its clock. */
  holdReason(): string | undefined;
  joiningThrough: JoinHold['through'];
  resume: OwnHistory['resume'];
  rewind: Rewinds['rewind'];
  planRewind: Rewinds['plan'];
  ownFork: Rewinds['ownFork'];
  locksOut(id: string): boolean;
  renewSessions(): void;
  /** Also gives up the present keys soon, even if no handshake succeeds: another run from a snapshot may have used their nonces. */
  replaceKeys(): void;
  /** See `Membership.hurry`. */
  hurry(peer: PeerId): boolean;
  /** The peer has missed its last ping, or has never answered. */
  isSilent(peer: PeerId): boolean;
  /** `observed` names a way to the peer. */
  isReached(peer: PeerId): boolean;
  /** See `Rest.wake`. */
  wake(peer: PeerId): void;
  /** See `Silence.heardInTunnel`. `rttMs`: the round trip of the tunnel's probes. */
  heardInTunnel(peer: PeerId, agoMs: number, rttMs?: number): void;
}

const NEVER_SEEN: PeerObservation = {
  state: 'pending',
  last_seen_at: null,
  reason: null,
  closed_ports: [],
  lag: 0,
  log_head: null,
  projection_digest: null,
  clock_skew_ms: null,
  changes_held_until: null,
  certificate: null,
};

/** Creates the machine; nothing happens before `start`. The log and the views must be caught up by then. */
export function createMachine(options: MachineOptions, given: MachineDeps): Machine {
  const open = createOpenRewinds(given);
  const deps = { ...given, locksOut: open.locksOut };
  const { clock, identity, log, views } = deps;
  const { heartbeat, handshakeTimeout = HANDSHAKE_TIMEOUT, pushAllLimit = PUSH_ALL_LIMIT } = options;
  const ids = createIds(deps);
  const sessions =
    deps.security?.sessions ?? createSessions({ local: identity.peerId, monotonic: () => clock.monotonic() });
  const channel = deps.security?.channel ?? createChannel(deps, sessions);
  const clones = createClones(deps);
  const links = new Map<PeerId, Link>();
  const pairing = followPairing(views);
  /** The pauses between heartbeats grow with the cluster on every member, which bounds the requests to a hub. */
  const peerCount = (): number => Math.max(links.size, pairing().members.length - 1);
  /** This host keeps no session with the member, and knows its state from full members. */
  const isReported = (peer: PeerId): boolean =>
    !pairing().needsSession(identity.peerId, peer) &&
    peer !== identity.peerId &&
    !open.locksOut(peer) &&
    (links.get(peer)?.idleSince !== undefined || !links.has(peer));
  const joining = new Set<PeerId>();
  const aheadReported = new Set<PeerId>();
  /** Origins of which a change is dated in the future, and when it will be taken. */
  const held = new Map<PeerId, number>();
  const heldUntil = (origin: PeerId): string | null => {
    const until = held.get(origin) ?? 0;
    return until > deps.clock.now() ? new Date(until).toISOString() : null;
  };
  let running = false;
  let leaving = false;
  let cancelTick = (): void => {};
  let unsubscribe = (): void => {};
  /** Whoever waits for a result has to be given one. */
  const atStop = new Set<() => void>();
  const onStop = (listener: () => void): (() => void) => {
    atStop.add(listener);
    return () => atStop.delete(listener);
  };
  let flushDue = false;
  let dueAt = 0;

  /** A log that cannot be written (a full disk) must not end the process from within a timer: the sessions and the data plane go on. */
  const record = (events: readonly AnyNewEvent[]): void => {
    try {
      log.append(deps.damp?.(events) ?? events, { actor: SYSTEM, correlationId: newCorrelationId(ids) });
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      deps.report('warn', 'could not record events', {
        reason,
        types: events.map((event) => event.type).join(' '),
      });
    }
  };

  const joinHold = createJoinHold(deps, links);
  const abandoned = createAbandoned(deps, open);
  const others = createOtherHistories(deps);
  const forks = createForks({
    machine: deps,
    abandoned,
    record,
    holdReason: () => appendReason(),
    patience: heartbeat,
    searchFor: forkSearch(heartbeat),
  });
  const history = createHistory(deps, forks, abandoned, joining);
  const rewinds = createRewinds({
    machine: deps,
    links,
    forks,
    history,
    abandoned,
    others,
    open,
    holdReason: () => appendReason(),
    isCatchingUp: () => ownHistory.isCatchingUp(),
  });

  const rest = createRest(
    { ...deps, links, pairing, peerCount },
    { heartbeat, rests: options.rests === true },
  );
  const holding = createHolding(
    { machine: deps, links, rest, hurry: (link) => membership.hurry(link) },
    { heartbeat },
  );
  const ways = createWays(
    {
      machine: deps,
      channel,
      links,
      contact: (link, done) => membership.contact(link, done),
      onDirect: holding.onDirect,
    },
    { heartbeat },
  );

  const limits = createRequestLimits();
  const call = (link: Link, request: Request, done: (result: CallResult) => void): void =>
    ways.attempt(link, (endpoints, settle) => {
      const startedAt = deps.clock.monotonic();
      const limit =
        request.kind === 'pull' && joinHold.through() === link.peer
          ? MAX_REQUEST_TIMEOUT
          : limits.limitOf(link, request.kind, requestTimeout(heartbeat) * membership.patience(link));
      channel.call(link.peer, endpoints, request, limit, (result) => {
        limits.noteResult(link, request.kind, result, deps.clock.monotonic() - startedAt);
        if (!settle(faultOf(result)) || !running) return;
        membership.observe(link, result);
        done(result);
      });
    });

  function* whileRunning(job: Work): Work {
    if (running) yield* job;
  }

  const hearsay: Hearsay = createHearsay(
    deps,
    { links, pairing, peerCount, ways, rest, history, isSuspect: (link) => membership.isSuspect(link) },
    heartbeat,
  );
  const reports = createReports({ machine: deps, links, pairing, history }, heartbeat);
  const canAsk = (link: Link): boolean =>
    link.state === 'active' && ways.isOpen(link) && sessions.forSending(link.peer) !== undefined;
  const hostReports = createHostReports({ machine: deps, links, pairing, rest, call, canAsk });
  const intake = createIntake({ machine: deps, links, history, forks, others, rewinds });
  const exchange = createExchange({
    machine: deps,
    history,
    links,
    call,
    write: (job) => (deps.write ?? atOnce)(whileRunning(job)),
    heartbeat,
    hearsay,
    reports,
    hostReports,
    pairing,
    peerCount,
    rewinds,
    onReturned: () => ownHistory.returned(),
    rest,
    pushAllLimit,
    intake,
    onAhead(origin, ms) {
      held.set(origin, deps.clock.now() + ms - SKEW_LIMIT);
      // Events of its own that come back say that its clock is behind, and the links to its peers tell that.
      if (aheadReported.has(origin) || origin === identity.peerId) return;
      aheadReported.add(origin);
      membership.reportSkew(origin, ms);
    },
  });
  const membership = createMembership(
    {
      machine: deps,
      sessions,
      links,
      pairing,
      peerCount,
      exchange,
      history,
      rest,
      ways,
      hearsay,
      call,
      record,
      joining,
      lacksRole: () => joinHold.reason() !== undefined,
    },
    { heartbeat, handshakeTimeout: (link) => limits.limitOf(link, 'handshake', handshakeTimeout) },
  );

  const visits = createVisits({ machine: deps, links, pairing, membership }, heartbeat);

  const ownHistory = createOwnHistory({
    machine: deps,
    links,
    exchange,
    forks,
    others,
    record,
    heartbeat,
    disputeLimit: forkReport(heartbeat),
    isBehindItself: () => heldUntil(identity.peerId) !== null,
  });
  const { holdReason } = ownHistory;
  const clockReason = (): string | undefined => clockHoldReason(links.values(), views);
  const appendReason = (): string | undefined => holdReason() ?? joinHold.reason() ?? clockReason();

  const formers = createFormerMembers({
    machine: deps,
    history,
    record,
    holdReason: appendReason,
    drop: (first) => rewinds.drop(first.origin, first),
    maxDelay: heartbeat,
  });
  const orphans = createOrphans({
    machine: deps,
    links,
    forks,
    record,
    holdReason: appendReason,
    patience: heartbeat,
  });
  const witnessing = createWitnessing(
    {
      machine: deps,
      links,
      call,
      record,
      holdReason,
      running: () => running,
      withholds: exchange.withholds,
      forked: () => forks.endOf(deps.identity.peerId) < Number.POSITIVE_INFINITY,
    },
    { heartbeat },
  );
  const copying = createCopying(
    { machine: deps, links, call, running: () => running && !leaving, canAsk },
    heartbeat,
  );
  const localWitnessing = createLocalWitnessing(
    {
      machine: deps,
      links,
      // An export must not miss a witness that has only lost the session, as after a restart.
      call: (link, request, done) =>
        call(link, request, (result) =>
          result.ok || result.fault !== 'no_session'
            ? done(result)
            : membership.contact(link, () => call(link, request, done)),
        ),
      record,
      running: () => running,
      canAsk: (link) => mayWitness(link) && canAsk(link),
      withholds: exchange.withholds,
    },
    heartbeat,
  );
  const reach = createReach({ machine: deps, links, call }, { heartbeat });
  const sightings = createSightings({ machine: deps, sessions, channel, links, call }, { heartbeat });
  const delivery = createDelivery();
  const routed = createRoutedNetworks(deps, call);
  const introductions = createIntroductions({ machine: deps, channel, links, membership, ways, call });
  const reception = createReception({
    introductions,
    routed,
    joinHold,
    recall: createRecall(
      {
        machine: deps,
        sessions,
        links,
        exchange,
        history,
        intake,
        others,
        isCatchingUp: ownHistory.isCatchingUp,
      },
      heartbeat,
    ),
    machine: deps,
    ids,
    channel,
    clones,
    exchange,
    membership,
    witnessing,
    localWitnessing,
    copying,
    hostReports,
    reach,
    sightings,
    links,
    joining,
    call,
    record,
    holdReason,
    clockReason,
  });

  let namesDue = true;
  const reviewNames = (): void => {
    if (!namesDue || isLimited(views, identity.peerId) || appendReason() !== undefined) return;
    namesDue = false;
    const events = givenNames(deps);
    if (events.length > 0) record(events);
  };

  const onAppended = (events: readonly AnyEvent[]): void => {
    namesDue ||= events.some((event) => mayTakeName(deps, event));
    // A peer that this host removes right after its join loses its sessions like any other.
    for (const { type, origin, entity } of events)
      if (type === 'peer.removed' && origin === identity.peerId) joining.delete(entity as PeerId);
    ownHistory.appended(events);
    history.appended(events);
    localWitnessing.appended(events);
    exchange.note(events);
    abandoned.appended(events);
    formers.appended(events);
    if (events.some((event) => event.stream === 'config' && event.entity.startsWith('peer_'))) {
      forks.changed();
      orphans.changed();
    }
    if (flushDue || !events.some((event) => event.stream === 'config')) return;
    flushDue = true;
    rest.wakeAll();
    // After the append's own tick: the folds have seen the events, and a burst travels together.
    clock.after(0, () => {
      flushDue = false;
      if (!running || leaving) return;
      reviewNames();
      formers.review();
      exchange.flush();
      if (membership.review()) membership.tick();
    });
  };

  const tick = (): void => {
    if (leaving) return;
    membership.late(clock.monotonic() - dueAt);
    reception.sweep();
    ways.tick();
    hearsay.tick();
    membership.tick();
    reports.tick();
    visits.tick();
    const own = { origin: identity.peerId, seq: history.held(identity.peerId) };
    for (const link of links.values()) delivery.follow(link, own, clock.monotonic());
    holding.tick();
    joinHold.review();
    ownHistory.review();
    rewinds.review();
    formers.review();
    const acceptance = acceptanceOf(deps);
    if (acceptance.length > 0 && appendReason() === undefined) record(acceptance);
    if (!isLimited(views, identity.peerId)) {
      forks.review();
      orphans.review();
    }
    reviewNames();
    witnessing.tick();
    localWitnessing.tick();
    copying.tick();
    reach.tick();
    sightings.tick();
    exchange.flush();
    const pause = Math.min(1_000, Math.max(20, heartbeat / 5));
    dueAt = clock.monotonic() + pause;
    cancelTick = clock.after(pause, tick);
  };

  const gossiping = (): readonly Link[] => [...links.values()].filter((link) => !isOnlyMet(link));

  /** Runs one flow with each link; `done` once all have ended. */
  const forEach = (
    all: readonly Link[],
    run: (link: Link, ended: () => void) => void,
    done: () => void,
  ): void => {
    let left = all.length;
    if (left === 0) done();
    for (const link of all) {
      run(
        link,
        once(() => {
          left -= 1;
          if (left === 0) done();
        }),
      );
    }
  };

  return {
    sessions,
    clones,
    hostReports,
    sightings: sightings.all,
    forgetSightings: sightings.forget,
    dataEndpoints: reach.listed,
    apiPort: reach.apiPort,
    sourceOf: sightings.sourceOf,
    ways,
    introductions,
    findWay(peer, done) {
      if (running && isReported(peer)) {
        const { through, reason, reason_code: code } = reports.about(peer);
        return done(
          through.length > 0
            ? wayThrough(peer, through)
            : { by: 'none', fault: reason ?? '', ...(code && { code }) },
        );
      }
      const link = running ? links.get(peer) : undefined;
      if (link === undefined) done({ by: 'address' });
      else ways.find(link, done);
    },
    start() {
      running = true;
      leaving = false;
      dueAt = clock.monotonic();
      ownHistory.start();
      // Gossip passes every event on as it was signed, also those that the gate holds back.
      unsubscribe = log.subscribe((events) => onAppended(outlineOf(events) as readonly AnyEvent[]));
      atOnce(rewinds.starting());
      membership.review();
      // Whoever starts has news to fetch: it does not wait for the smaller id to begin.
      for (const link of links.values())
        if (options.resumed === true) {
          membership.resume(link);
          link.known.agree(history.tips());
        } else membership.revive(link);
      tick();
    },
    stop({ keepsSessions } = { keepsSessions: false }) {
      running = false;
      for (const end of [...atStop]) end();
      ownHistory.stop();
      copying.stop();
      cancelTick();
      unsubscribe();
      if (keepsSessions) links.clear();
      else for (const peer of [...links.keys()]) membership.drop(peer);
      holding.stop();
      reach.stop();
      reception.stop();
    },
    join(command, done) {
      // What it has forgotten it may just get from there; with a wrong clock it would admit the peer in the future.
      const wrong = running ? clockReason() : 'the agent is stopping';
      if (wrong !== undefined) return done(cannotChange(wrong));
      join(
        command,
        {
          machine: deps,
          exchange,
          membership,
          joining,
          joinHold,
          record,
          running: () => running,
          onStop,
          holdReason,
          handshakeTimeout,
          reach,
          dataPorts: options.dataPorts ?? [],
          askBack: (link) => call(link, { kind: 'probe', target: identity.peerId }, () => {}),
          // Beyond one connection that nobody answers: the peer may try another address first.
          reverseLimit: Math.max(HANDSHAKE_TIMEOUT + 1_000, 2 * requestTimeout(heartbeat)),
        },
        done,
      );
    },
    hint(peer, address, done) {
      if (running && isReported(peer)) membership.linkOf(peer);
      const link = running && !leaving ? links.get(peer) : undefined;
      if (link === undefined)
        return done(
          new ArcticError(
            'UNAVAILABLE',
            "the hint was not stored, because this agent has no contact with its cluster now; see 'arctic doctor'.",
          ),
        );
      const ended = once((result: string | ArcticError | undefined) => {
        unfollow();
        done(result);
      });
      const unfollow = onStop(() => ended('the agent is stopping'));
      membership.tryHint(link, address, ended);
    },
    round(done) {
      for (const link of links.values()) if (link.state === 'unreachable') membership.revive(link);
      const ended = once(() => {
        unfollow();
        done();
      });
      const unfollow = onStop(ended);
      forEach(gossiping(), membership.contact, ended);
    },
    witness(done) {
      if (running && !leaving) localWitnessing.refresh(done);
      else done();
    },
    copy(peer, done) {
      if (running && !leaving) copying.refresh(peer, done);
      else done();
    },
    askRoutes(peer, done) {
      const link = running ? links.get(peer) : undefined;
      if (link === undefined) done();
      else routed.ask(link, done);
    },
    askMissedSites(peer, done) {
      const link = running ? links.get(peer) : undefined;
      if (link === undefined) done();
      else
        call(link, { kind: 'missed_sites' }, (result) =>
          done(result.ok && result.reply.kind === 'missed_sites' ? result.reply.sites : undefined),
        );
    },
    *handling(request) {
      if (running && !leaving) return yield* reception.handling(request);
      const body = JSON.stringify({ error: 'The agent is starting or stopping.', code: 'UNAVAILABLE' });
      return { status: 503, headers: { 'content-type': 'application/json' }, body: Buffer.from(body) };
    },
    observed(peer) {
      const link = links.get(peer);
      if (isReported(peer)) {
        const reported = reports.about(peer);
        const isVisited = reported.state !== 'active' && link?.state === 'active' && !isOnlyMet(link);
        if (!isVisited)
          return { ...NEVER_SEEN, ...reported, unrelated: true, dialed_at: reach.endpointOf(peer) };
      }
      if (link === undefined) {
        const reason = open.locksOut(peer)
          ? 'it is locked out until the rewind has removed or limited it again'
          : null;
        return { ...NEVER_SEEN, reason, dialed_at: reach.endpointOf(peer) };
      }
      const { gap } = link;
      const overdue = clock.monotonic() - contactLifetime(heartbeat, peerCount());
      const lasted = gap === undefined ? 0 : gap.seenAt - gap.since;
      // V8 is slow to build a large object that begins with a spread, and a hub asks about every branch.
      const { state, reason, reason_code } = membership.stateOf(link);
      return {
        state,
        reason,
        reason_code,
        reached_by: ways.reachedBy(link),
        has_session: sessions.forSending(peer) !== undefined,
        through: link.through,
        unrelated: hearsay.isUnrelated(link),
        proved_at: link.lastEndpoint,
        hints: link.hints.addresses,
        dials_at: sightings.hintOf(link),
        last_seen_at: link.lastSeenAt === undefined ? null : new Date(link.lastSeenAt).toISOString(),
        closed_ports: reach.closedOf(link),
        dialed_at: reach.endpointOf(peer),
        lag: link.known.lagBehind(history.tips()),
        log_head: link.remote?.head ?? null,
        projection_digest: link.remote?.projection ?? null,
        clock_skew_ms: link.skew ?? null,
        changes_held_until: heldUntil(peer),
        certificate: link.certificate ?? null,
        unwritable: link.remote?.unwritable === true,
        forked: link.remote?.forked === true,
        disputes: [...link.disputes].flatMap(([origin, since]) => (since <= overdue ? origin : [])),
        cut_off: delivery.cutOffOf(link, overdue),
        heard_by: hearsay.heardBy(link),
        ...(gap &&
          lasted >= contactLifetime(heartbeat, peerCount()) && {
            stalled: { behind: gap.behind, ms: lasted },
          }),
      };
    },
    farewell(done) {
      // From here on silence: one more word would make us look alive again.
      leaving = true;
      holding.stop();
      const present = gossiping().filter(isPresent);
      forEach(present, (link, ended) => call(link, { kind: 'bye' }, ended), done);
    },
    holdReason: appendReason,
    joiningThrough: joinHold.through,
    resume: (context) => ownHistory.resume(context) || joinHold.abandon(),
    rewind: rewinds.rewind,
    planRewind: rewinds.plan,
    ownFork: rewinds.ownFork,
    locksOut: open.locksOut,
    hurry(peer) {
      const link = links.get(peer);
      return running && !leaving && link !== undefined && membership.hurry(link);
    },
    isSilent: (peer) => links.get(peer)?.state !== 'active',
    isReached(peer) {
      const link = links.get(peer);
      return link !== undefined && ways.reachedBy(link) != null;
    },
    wake(peer) {
      const link = links.get(peer);
      if (link !== undefined) rest.wake(link);
    },
    heardInTunnel(peer, agoMs, rttMs = 0) {
      const link = links.get(peer);
      if (link === undefined) return;
      membership.heardInTunnel(link, agoMs);
      limits.noteRoundTrip(link, rttMs);
      if (link.lastEndpoint !== undefined) deps.transport.noteRoundTrip?.(link.lastEndpoint, rttMs);
    },
    renewSessions() {
      for (const link of links.values()) link.renew = true;
    },
    replaceKeys() {
      sessions.expireBy(clock.monotonic() + REPLACE_WITHIN);
      for (const link of links.values()) {
        link.renew = true;
        link.nextTryAt = 0;
      }
    },
  };
}
