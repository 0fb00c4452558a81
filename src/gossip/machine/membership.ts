import type { AnyNewEvent } from '../../../events/envelope.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { type PeerReason, peerReason } from '../../vocabulary/reasons/peer.ts';
import type { HandshakeFailure } from '../failures.ts';
import { isHeldEndpoint } from '../held/endpoint.ts';
import type { Request } from '../messages.ts';
import {
  dialIn,
  GREETINGS,
  HANDSHAKE_PAUSES,
  HANDSHAKE_PENDING,
  HANDSHAKE_TRIES,
  HURRIED_GREETINGS,
  HURRIED_PINGS,
  HURRY_EVERY,
  PROBING_TIMEOUTS,
  PUSH_ALL_LIMIT,
  RENEW_AFTER,
  RENEW_GRACE,
  requestTimeout,
  retryUnknown,
  retryUnreachable,
  UNKNOWN_TRIES,
  visitLifetime,
  yieldToSmaller,
} from '../parameters.ts';
import { newSession, type Session, type Sessions } from '../sessions.ts';
import type { CallResult } from './channel.ts';
import type { MachineDeps } from './core.ts';
import { createDetection, type Detection } from './detection.ts';
import type { Exchange } from './exchange.ts';
import { createFormerEndpoints } from './former-endpoints.ts';
import { type Agreement, initiate } from './handshake.ts';
import type { Hearsay } from './hearsay.ts';
import { createHints } from './hints.ts';
import type { History } from './history.ts';
import { addressEndpoints, createLink, endpointsOf, isPartner, type Link, partners } from './links.ts';
import type { Pairing } from './pairing.ts';
import { createPeerStates, type PeerStates } from './peer-states.ts';
import type { Rest } from './rest.ts';
import { createSilence, type Silence } from './silence.ts';
import type { Ways } from './ways.ts';

export interface MembershipDeps {
  readonly machine: MachineDeps;
  readonly sessions: Sessions;
  readonly links: Map<PeerId, Link>;
  readonly pairing: () => Pairing;
  readonly peerCount: () => number;
  readonly exchange: Pick<Exchange, 'compare'>;
  readonly history: Pick<History, 'held'>;
  readonly rest: Pick<Rest, 'wake' | 'wakePartnersOf' | 'isResting' | 'isExcused'>;
  readonly ways: Pick<Ways, 'attempt' | 'canHold'>;
  readonly hearsay: Pick<Hearsay, 'mayBeIndirect' | 'isUnrelated' | 'stopped'>;
  readonly call: (link: Link, request: Request, done: (result: CallResult) => void) => void;
  /** Appends local events of this host. */
  readonly record: (events: readonly AnyNewEvent[]) => void;
  /** Peers whose join is under way: linked, but perhaps no members yet. */
  readonly joining: ReadonlySet<PeerId>;
  /** This host is joining, and its own admission has not arrived. */
  readonly lacksRole: () => boolean;
}

/** Keeps the sessions that pairing.ts asks for: handshakes, renewals and pings. Their outcomes decide the states of peer-states.ts. */
export interface Membership
  extends Pick<Detection, 'vouched' | 'suspectedBy'>,
    Pick<PeerStates, 'heard' | 'reportSkew' | 'stateOf'>,
    Pick<Silence, 'heardInTunnel' | 'isSuspect'> {
  /** A timer of this host came this much after its time, ms. */
  late(ms: number): void;
  linkOf(peer: PeerId): Link;
  /** Ends every session with a peer and forgets its link. */
  drop(peer: PeerId): void;
  /** Looks at the views again: those gone lose their sessions at once. True when somebody may be new, whom `tick` greets. */
  review(): boolean;
  tick(): void;
  /** The outcome of any request to the peer. */
  observe(link: Link, result: CallResult): void;
  /** A finished handshake becomes a session; a responder's waits for the initiator to use it. */
  establish(agreement: Agreement): Session;
  /** A session's first inbound message. */
  confirmed(link: Link, session: Session): void;
  /** Handshake when one is needed, then a comparison; `done` when the attempt is over. */
  contact(link: Link, done: () => void): void;
  /** Sessions stand and both logs are known to agree: the next probe comes some time within a round. */
  resume(link: Link): void;
  /** Keeps an address of the peer for this host alone. */
  addHint(link: Link, address: string): void;
  /** The same, with a handshake at that address now. `done` gets the reason of its failure. */
  tryHint(link: Link, address: string, done: (fault: string | undefined) => void): void;
  /** Lets an unreachable peer be tried again now. */
  revive(link: Link): void;
  /** Tries a silent peer once a second, in spite of every pause and of pings that hang. True while the peer answers. */
  hurry(link: Link): boolean;
  /** By what the limit of a request to the peer is multiplied. */
  patience(link: Link): number;
  /** The peer said that it stops. */
  stopped(link: Link): void;
}

const reasonFor = ({ reason, text }: HandshakeFailure): PeerReason => ({ code: reason.code, text });

/** How long a contact waits for one under way to end, ms. */
const BUSY_PAUSE = 50;

export function createMembership(
  deps: MembershipDeps,
  options: { readonly heartbeat: number; readonly handshakeTimeout: (link: Link) => number },
): Membership {
  const { machine, sessions, links, pairing, peerCount, record } = deps;
  const { clock, identity, random, report, views } = machine;
  const { heartbeat } = options;
  /** The same object means that no peer and no service has changed since the last review. */
  let reviewed: Pairing | undefined;
  let joiningThen = 0;

  const former = createFormerEndpoints(machine);
  const hints = createHints(machine);
  const jitter = (ms: number): number => ms * (0.9 + 0.2 * random.fraction());
  const viewOf = (link: Link) => views.peers.get(link.peer);
  const live = (link: Link): Session | undefined => {
    const session = sessions.forSending(link.peer);
    return session !== undefined && session.id !== link.stale ? session : undefined;
  };

  const { heard, isIndirect, judge, reportSkew, setUnreachable, stateOf } = createPeerStates(
    { ...deps, jitter, firstWordDue: (link): number => silence.firstWordDue(link) },
    heartbeat,
  );

  const detection = createDetection(
    {
      machine,
      links,
      peerCount,
      canProbe: (link, target) => live(link) !== undefined && pairing().needsSession(link.peer, target.peer),
      call: deps.call,
      isIndirect,
      isExcused: deps.rest.isExcused,
      giveUp: setUnreachable,
    },
    { heartbeat },
  );

  const silence = createSilence(
    {
      clock,
      localPeer: identity.peerId,
      peerCount,
      isWatched: (link) => !deps.hearsay.isUnrelated(link),
      probe: (link, isFirst) => (isFirst && live(link) ? deps.exchange.compare(link, () => {}) : hurry(link)),
      suspect(link) {
        detection.suspect(link);
        // The heartbeats ask the other members about it.
        deps.rest.wakePartnersOf(link);
      },
      giveUp(link, silentMs) {
        if (link.heardAt !== undefined) link.lastSeenAt = Math.round(clock.now() - silentMs);
        setUnreachable(link, link.dialFault ?? peerReason('timeout'));
      },
    },
    heartbeat,
  );

  const noteEndpoint = (link: Link, endpoint: string | undefined): void => {
    if (endpoint === undefined || isHeldEndpoint(endpoint)) return;
    link.lastEndpoint = endpoint;
    former.answered(link, endpoint);
    hints.answered(link);
  };

  const observe: Membership['observe'] = (link, result) => {
    if (result.ok) {
      noteEndpoint(link, result.endpoint);
      detection.answered();
      return heard(link, result.skew);
    }
    // Another program, or this agent itself, may answer at the peer's address. A handshake names it and tries the other endpoints.
    if (result.fault === 'invalid' && link.state !== 'active') link.renew = true;
    if (result.fault !== 'no_session') return;
    if (result.session !== undefined) link.stale = result.session.id;
    link.nextTryAt = Math.min(link.nextTryAt, clock.monotonic());
  };

  const ping = (link: Link, done: (call: CallResult) => void): void => {
    link.pinging = true;
    link.awaitedAt ??= clock.monotonic();
    deps.exchange.compare(link, (outcome, call) => {
      link.pinging = false;
      const first = !link.attempted;
      link.attempted = true;
      link.compared ||= outcome !== 'failed';
      const pause = detection.pause(link);
      // All links of a large cluster are made at once at a start; from then on their pings are spread over the whole pause.
      const wait =
        first && peerCount() > PUSH_ALL_LIMIT ? heartbeat + random.fraction() * (pause - heartbeat) : pause;
      link.nextPingAt = clock.monotonic() + jitter(wait);
      if (outcome === 'failed' && !call.ok && call.fault !== 'no_session') detection.silent(link, call.fault);
      done(call);
    });
  };

  const dropStale = (link: Link): void => {
    const stale = link.stale === undefined ? undefined : sessions.find(link.stale);
    link.stale = undefined;
    if (stale !== undefined) sessions.end(stale, 'renewed');
  };

  const establish: Membership['establish'] = (agreement) => {
    const { keys, side, party, credentials, offset, skew, endpoint } = agreement;
    const initiator = side === 'initiator';
    const now = clock.monotonic();
    const session = newSession({
      peerId: party.peer_id,
      side,
      keys,
      offset,
      establishedAt: now,
      confirmed: initiator,
      endsAt: initiator ? undefined : now + HANDSHAKE_PENDING,
    });
    const link = linkOf(party.peer_id);
    const first = live(link) === undefined && link.state !== 'active';
    sessions.add(session);
    // The view's own text, where there is one: a thousand links need no thousand copies.
    link.provenKey = viewOf(link)?.public_key ?? party.public_key;
    link.certificate = credentials.certificate;
    link.heldOfOurs = credentials.holds;
    link.copy = credentials.holds === 0 ? 'same' : 'unchecked';
    link.partsAt = undefined;
    if (credentials.holds > deps.history.held(identity.peerId)) link.claimsUntil ??= now + dialIn(heartbeat);
    // A peer that has forgotten this host (recall.ts) pulls nothing, so the events are sent to it.
    if (credentials.members.length === 0) link.inboundAt = undefined;
    if (initiator) dropStale(link);
    link.tries = 0;
    if (link.reason?.code === 'unknown_peer') link.reason = null;
    noteEndpoint(link, endpoint);
    link.nextPingAt = now + jitter(heartbeat);
    // The initiator is about to use the session; a second handshake from this side would be one too many.
    if (!initiator) link.nextTryAt = now + options.handshakeTimeout(link);
    // A full member that makes contact of its own is no other branch.
    if (first && !(isLimited(views, identity.peerId) && deps.hearsay.isUnrelated(link))) {
      link.recorded ??= 'contact';
      record([
        {
          type: 'handshake.succeeded',
          entity: party.peer_id,
          data: { peer_id: party.peer_id, address: viewOf(link)?.address ?? party.address, initiator },
        },
      ]);
    }
    heard(link, skew);
    link.renew = false;
    return session;
  };

  /**
   * A peer that was restored from a copy older than our admission, while whoever admitted us is gone, hears of us from nobody: it is
   * asked to admit us as it would any other.
   */
  const isForgotten = (link: Link): boolean =>
    link.reason?.code === 'unknown_peer' && link.tries >= UNKNOWN_TRIES;

  const shaking = new Set<Link>();
  const shake = (link: Link, done: () => void): void => {
    shaking.add(link);
    const intent = isForgotten(link) ? 'join' : 'member';
    link.shaking = true;
    link.awaitedAt ??= clock.monotonic();
    deps.ways.attempt(link, (endpoints, settle) =>
      initiate(
        { endpoints, intent, expected: link.peer, timeoutMs: options.handshakeTimeout(link) },
        machine,
        (result) => {
          if (!settle(result.ok ? undefined : result.failure.reason)) return;
          link.shaking = false;
          shaking.delete(link);
          link.refused = !result.ok && (!result.failure.retry || result.failure.unknown === true);
          link.attempted ||= !result.ok;
          if (!isPartner(viewOf(link)) && !deps.joining.has(link.peer)) return done();
          if (result.ok) {
            establish(result.agreement);
            return ping(link, () => done());
          }
          failed(link, result.failure);
          done();
        },
      ),
    );
  };

  const failed = (link: Link, failure: HandshakeFailure): void => {
    const now = clock.monotonic();
    report('debug', failure.text, { peer: link.peer, try: link.tries + 1 });
    link.tries += 1;
    if (failure.unknown) {
      // It will hear of us by gossip: soon at first, then as an unreachable one.
      const pause = Math.min(
        retryUnknown(heartbeat) * 2 ** Math.min(link.tries - 1, 8),
        retryUnreachable(heartbeat),
      );
      link.reason = reasonFor(failure);
      link.nextTryAt = now + jitter(pause);
    } else if (live(link) !== undefined) {
      // A renewal that failed; the session in use still works, and the pings judge the peer.
      if (link.state === 'unreachable' && !failure.retry) link.reason = reasonFor(failure);
      link.nextTryAt = now + jitter(Math.min(retryUnreachable(heartbeat), RENEW_GRACE));
    } else if (
      deps.ways.canHold &&
      now - (link.inboundAt ?? -Infinity) < 2 * requestTimeout(heartbeat) &&
      link.state === 'active'
    ) {
      // The peer dials this host, so it is about to hold a connection for the next try.
      link.nextTryAt = now + jitter(heartbeat);
    } else if (failure.retry && link.tries < HANDSHAKE_TRIES) {
      link.nextTryAt = now + jitter(HANDSHAKE_PAUSES[link.tries - 1] ?? 0);
    } else {
      setUnreachable(link, reasonFor(failure), failure);
    }
  };

  const renewalDue = (session: Session): boolean => {
    const age = clock.monotonic() - session.establishedAt;
    return age >= RENEW_AFTER + (identity.peerId < session.peerId ? 0 : RENEW_GRACE);
  };

  const isNeeded = (peer: PeerId): boolean => pairing().needsSession(identity.peerId, peer);

  /** False while the pair needs its session. A recorded outage keeps the link, so that the log gets the outage's end. */
  const reviewIdle = (link: Link, now: number): boolean => {
    if (isNeeded(link.peer) || link.recorded === 'loss') {
      if (link.idleSince !== undefined) revive(link);
      link.idleSince = undefined;
      return false;
    }
    link.idleSince ??= now;
    const isOver = now - Math.max(link.idleSince, link.heardAt ?? 0) > visitLifetime(heartbeat);
    const isUsed = link.shaking || link.pinging || machine.meetings?.()?.holds(link.peer);
    if (isOver && !isUsed) drop(link.peer, 'renewed');
    return true;
  };

  const linkOf = (peer: PeerId): Link => {
    let link = links.get(peer);
    if (link === undefined) {
      link = createLink(peer);
      if (!isNeeded(peer)) link.idleSince = clock.monotonic();
      former.load(link);
      hints.load(link);
      links.set(peer, link);
    }
    return link;
  };

  const revive = (link: Link): void => {
    link.tries = 0;
    link.nextTryAt = 0;
    link.nextPingAt = 0;
  };

  /** A peer that has restarted refuses the old session, so the contact is repeated once. */
  const contact = (link: Link, done: () => void, isRepeated = false): void => {
    if (links.get(link.peer) !== link) done();
    else if (link.pinging || link.shaking) clock.after(BUSY_PAUSE, () => contact(link, done, isRepeated));
    else if (live(link) === undefined) shake(link, done);
    else
      ping(link, (call) =>
        call.ok || call.fault !== 'no_session' || isRepeated ? done() : contact(link, done, true),
      );
  };

  const tryHint: Membership['tryHint'] = (link, address, done) => {
    hints.add(link, address);
    const endpoints = addressEndpoints(address);
    initiate(
      { endpoints, intent: 'member', expected: link.peer, timeoutMs: options.handshakeTimeout(link) },
      machine,
      (result) => {
        const fault = result.ok ? undefined : result.failure.reason.text;
        report('info', "tried a hint for the peer's address", {
          peer: link.peer,
          address,
          result: fault ?? 'proved',
        });
        if (result.ok && links.get(link.peer) === link) {
          establish(result.agreement);
          link.refused = false;
          contact(link, () => {});
        } else if (link.state !== 'active') revive(link);
        done(fault);
      },
    );
  };

  /** The monotonic time of the last try for the sake of waiting connections, and the number of such pings under way. */
  const hurried = new WeakMap<Link, { at: number; pings: number }>();
  const isHurried = (link: Link): boolean =>
    clock.monotonic() - (hurried.get(link)?.at ?? -Infinity) < HURRY_EVERY;

  const hurry: Membership['hurry'] = (link) => {
    const now = clock.monotonic();
    if (link.heardAt !== undefined && now - link.heardAt < HURRY_EVERY) return true;
    if (isHurried(link) || link.shaking || link.refused || link.idleSince !== undefined) return false;
    if (live(link) === undefined && shaking.size >= HURRIED_GREETINGS) return false;
    const tries = Object.assign(hurried.get(link) ?? { pings: 0 }, { at: now });
    hurried.set(link, tries);
    if (live(link) === undefined) shake(link, () => {});
    else if (tries.pings < HURRIED_PINGS) {
      tries.pings += 1;
      // Only the regular pings judge the peer.
      deps.exchange.compare(link, (_, call) => {
        tries.pings -= 1;
        if (!call.ok && call.fault === 'no_session') tries.at = Number.NEGATIVE_INFINITY;
      });
    }
    return false;
  };

  const drop = (peer: PeerId, why: 'removed' | 'renewed' = 'removed'): void => {
    if (why === 'removed') reviewed = undefined;
    links.delete(peer);
    sessions.endAll(peer, why);
    // The last push tells the peer of its removal.
    if (machine.held)
      clock.after(requestTimeout(heartbeat), () => links.has(peer) || machine.held?.drop(peer));
  };

  return {
    linkOf,
    drop,
    heard,
    observe,
    establish,
    addHint: hints.add,
    tryHint,
    revive,
    hurry,
    reportSkew,
    stateOf,
    confirmed(link, session) {
      if (session.confirmed) return;
      sessions.confirm(session);
      dropStale(link);
    },
    suspectedBy: detection.suspectedBy,
    late(ms) {
      if (detection.late(ms)) silence.stalled(ms);
    },
    heardInTunnel: silence.heardInTunnel,
    isSuspect: silence.isSuspect,
    // A hurried ping that hangs must soon make room for the next.
    patience: (link) =>
      isHurried(link) ? 1 : Math.max(detection.patience(), silence.isProbing(link) ? PROBING_TIMEOUTS : 1),
    vouched: detection.vouched,
    resume(link) {
      link.state = 'active';
      link.attempted = true;
      link.nextPingAt = clock.monotonic() + random.fraction() * detection.pause(link);
    },
    stopped(link) {
      link.heardAt = undefined;
      deps.hearsay.stopped(link);
      setUnreachable(link, peerReason('stopped'));
      // Its sessions go with its process. Without one, connections to it wait for the next instead of being sent where nobody
      // takes them any more. Not before the answer to this has been sealed.
      clock.after(0, () => sessions.endAll(link.peer, 'renewed'));
    },
    contact,
    review() {
      if (pairing() === reviewed && deps.joining.size === joiningThen) return false;
      const starting = reviewed === undefined;
      reviewed = pairing();
      joiningThen = deps.joining.size;
      const wanted = new Set<PeerId>();
      for (const view of partners(machine)) {
        wanted.add(view.id);
        // Its own events have shown another key than members had stated: somebody else spoke in its name.
        const proven = links.get(view.id)?.provenKey;
        if (proven !== undefined && proven !== view.public_key) drop(view.id);
        const isNew = !links.has(view.id);
        if (isNew && !isNeeded(view.id)) continue;
        const link = linkOf(view.id);
        const key = [view.address, ...view.endpoints].join(' ');
        if (link.endpointsKey !== '' && link.endpointsKey !== key && link.state === 'unreachable')
          revive(link);
        if (link.endpointsKey !== key) hints.follow(link, view, link.endpointsKey.split(' ')[0]);
        if (link.endpointsKey !== '' && link.endpointsKey !== key) {
          link.direct = false;
          former.changed(link, endpointsOf(view, link));
        }
        link.endpointsKey = key;
        // Both sides learn of each other at about the same time; the smaller id goes first. Not at a start: the others believe in
        // sessions that are gone with the process, and would not.
        if (isNew && !starting && identity.peerId > view.id)
          link.nextTryAt = clock.monotonic() + jitter(yieldToSmaller(heartbeat));
      }
      for (const peer of [...links.keys()]) {
        if (wanted.has(peer) || deps.joining.has(peer)) continue;
        drop(peer);
      }
      return true;
    },
    tick() {
      const now = clock.monotonic();
      sessions.sweep(now);
      let greetings = 0;
      const lacksRole = deps.lacksRole();
      for (const link of links.values()) {
        if (reviewIdle(link, now)) continue;
        // A new branch would otherwise dial every other one, and record the closed ones as lost.
        if (lacksRole && link.heardAt === undefined && isLimited(views, link.peer)) continue;
        silence.review(link);
        if (link.state === 'unreachable') judge(link);
        const first = !link.attempted;
        if (link.shaking || (first && link.pinging)) {
          greetings += 1;
          continue;
        }
        const session = live(link);
        const due = session === undefined || link.renew || renewalDue(session);
        // A host that starts into a large cluster spreads its handshakes and first comparisons: while it lacks what was written
        // meanwhile, each of those brings all that the other side holds.
        const room = greetings < GREETINGS;
        if (due && now >= link.nextTryAt && room) {
          greetings += 1;
          shake(link, () => {});
        } else if (
          session !== undefined &&
          !link.pinging &&
          now >= link.nextPingAt &&
          !deps.rest.isResting(link) &&
          (room || !first)
        ) {
          if (first) greetings += 1;
          ping(link, () => {});
        }
      }
    },
  };
}
