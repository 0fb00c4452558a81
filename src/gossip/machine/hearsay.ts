import { isLimited } from '../../../projections/roles.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { State } from '../messages.ts';
import { contactLifetime, INDIRECT_PROBES, MOST_MISSED, wayLifetime } from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import type { History } from './history.ts';
import { type Link, NOBODY } from './links.ts';
import type { Pairing } from './pairing.ts';
import type { Rest } from './rest.ts';
import type { Ways } from './ways.ts';

/**
 * Tells a peer that is gone from one that only this host cannot reach, and finds the members that pass requests on to it.
 * Question and answer travel in heartbeats, so they need only one direction to each member.
 */
export interface Hearsay {
  /** Sets `through` of every link. */
  tick(): void;
  /** The fields for the next heartbeat to this peer; none in a healthy mesh. */
  stateFor(link: Link): Pick<State, 'misses' | 'hears' | 'passes' | 'hold' | 'spent'>;
  /** A heartbeat of the peer has come. */
  told(link: Link, remote: State): void;
  /** The peer has told every member that it stops. */
  stopped(link: Link): void;
  /** The members that hear the peer. Null: none is known to, but some member has not answered. */
  heardBy(link: Link): readonly PeerId[] | null;
  /** No service runs between this host and the peer, so a way through a third member is enough. */
  mayBeIndirect(link: Link): boolean;
  /**
   * The peer is another branch, and shares no service with this host, so its outages are not recorded here. For a limited host
   * the branches are the limited members. For a full one they are the peers that only third members have reached.
   */
  isUnrelated(link: Link): boolean;
}

export function createHearsay(
  { clock, identity, log, views }: Pick<MachineDeps, 'clock' | 'identity' | 'log' | 'views'>,
  deps: {
    readonly links: ReadonlyMap<PeerId, Link>;
    readonly pairing: () => Pairing;
    readonly peerCount: () => number;
    readonly ways: Pick<Ways, 'canHold' | 'isOpen' | 'reachedBy'>;
    readonly isSuspect: (link: Link) => boolean;
    readonly rest: Pick<Rest, 'wakePartnersOf'>;
    readonly history: Pick<History, 'digest' | 'tips'>;
  },
  heartbeat: number,
): Hearsay {
  /** The peers that a third member has reached for this host in this run. True if this host has never had a session with the peer. */
  const isStranger = new WeakMap<Link, boolean>();
  const hasMet = ({ peer }: Link): boolean =>
    log.read({ entity: peer, types: ['handshake.succeeded'], limit: 1 }).length > 0;
  const { links, pairing, ways, history } = deps;
  const { canHold } = ways;
  let misses: PeerId[] = [];
  /** The links without a way of their own. */
  let closed: Link[] = [];
  const isHeard = ({ heardAt }: Link): boolean =>
    heardAt !== undefined && clock.monotonic() - heardAt < contactLifetime(heartbeat, deps.peerCount());

  /** The members still vouch for a peer that died just before this agent started. */
  const isMissedSinceStart = (link: Link): boolean =>
    isStranger.get(link) === false &&
    link.heardAt === undefined &&
    clock.monotonic() - (link.awaitedAt ?? 0) < contactLifetime(heartbeat, deps.peerCount());

  /** Empty while this host does not know. */
  const answerAbout = (peer: string): [string, boolean][] => {
    const link = links.get(peer as PeerId);
    if (!pairing().needsSession(identity.peerId, peer as PeerId)) return [[peer, false]];
    if (link === undefined) return [];
    return isHeard(link) || link.state === 'unreachable' ? [[peer, isHeard(link)]] : [];
  };

  /** Names the exceptions, so the answer of a hub does not grow with its star. */
  const passesFor = (asker: Link): State['passes'] => {
    const except: PeerId[] = [];
    const behind: PeerId[] = [];
    for (const link of links.values()) {
      if (link === asker) continue;
      if (!ways.isOpen(link) || deps.isSuspect(link)) except.push(link.peer);
      else if (link.remote?.digest !== history.digest()) behind.push(link.peer);
    }
    if (except.length > MOST_MISSED || except.length === links.size - 1) return undefined;
    return { except, ...(behind.length <= MOST_MISSED && { behind }) };
  };

  const isServed = ({ peer }: Link): boolean => pairing().shareService(identity.peerId, peer);
  /** A member without a session with the peer knows nothing about it. */
  const knows = (third: Link, peer: PeerId): boolean =>
    third.peer !== peer && pairing().needsSession(third.peer, peer);

  return {
    tick() {
      misses = [];
      closed = [];
      const now = clock.monotonic();
      const thirds = [...links.values()]
        .filter((link) => link.remote?.passes && ways.isOpen(link))
        // Only full members pass on an operator's request.
        .sort((a, b) => Number(isLimited(views, a.peer)) - Number(isLimited(views, b.peer)));
      for (const link of links.values()) {
        if (link.idleSince !== undefined) continue;
        const isOpen = link.state === 'active' && ways.isOpen(link);
        if (!isOpen && canHold) closed.push(link);
        // A peer that has not been tried yet may still answer.
        const isTried = link.attempted && link.reason?.code !== 'unknown_peer';
        const through =
          isOpen || !isTried
            ? NOBODY
            : thirds
                .filter(
                  (third) => knows(third, link.peer) && !third.remote?.passes?.except.includes(link.peer),
                )
                .slice(0, INDIRECT_PROBES)
                .map(({ peer }) => peer);
        // The members' next word must come before their last one expires.
        if (link.isVouched && !isOpen && through.length === 0) deps.rest.wakePartnersOf(link);
        link.isVouched = through.length > 0;
        if (link.isVouched && !isStranger.has(link)) isStranger.set(link, !hasMet(link));
        if (link.isVouched) link.vouchedUntil = now + wayLifetime(heartbeat);
        // This host heard the peer itself until it fell silent, and now the members have lost it too.
        else if ((deps.isSuspect(link) && isHeard(link)) || isMissedSinceStart(link)) link.vouchedUntil = 0;
        if (link.isVouched || isOpen || now >= link.vouchedUntil) link.through = through;
        if (!link.isVouched && link.state === 'unreachable' && misses.length < MOST_MISSED)
          misses.push(link.peer);
      }
    },
    stateFor(link) {
      if (link.idleSince !== undefined) return {};
      const asked = link.remote?.misses;
      const hears = asked?.length ? asked.flatMap(answerAbout) : undefined;
      const passes = asked && canHold && passesFor(link);
      const missed = misses.filter((peer) => pairing().needsSession(link.peer, peer));
      const asks = missed.length > 0 || (canHold && closed.some(({ peer }) => knows(link, peer)));
      return {
        ...(asks && { misses: missed }),
        ...(hears && { hears }),
        ...(passes && { passes }),
        ...(canHold && !link.direct && { hold: true }),
        ...(canHold && !link.direct && ways.reachedBy(link) !== 'held' && { spent: true }),
      };
    },
    told(third, { digest, passes, hold, spent }) {
      if (spent) third.spentAt = clock.monotonic();
      third.holdAskedAt = hold && canHold ? (third.holdAskedAt ?? clock.monotonic()) : undefined;
      if (passes?.behind === undefined || digest !== history.digest()) return;
      for (const link of closed) {
        if (link === third || passes.except.includes(link.peer) || passes.behind.includes(link.peer))
          continue;
        if (!link.through.includes(third.peer)) continue;
        link.known.agree(history.tips());
        link.lastSeenAt = clock.now();
      }
    },
    stopped(link) {
      link.through = NOBODY;
      link.isVouched = false;
      link.vouchedUntil = 0;
      for (const third of links.values()) third.remote?.passes?.except.push(link.peer);
    },
    heardBy(target) {
      if (isHeard(target)) return [identity.peerId];
      if (target.through.length > 0) return target.through;
      if (target.state !== 'unreachable') return null;
      const members: PeerId[] = [];
      let allAnswered = true;
      let [asked, askedFull] = [0, 0];
      for (const id of pairing().partnersOf(target.peer)) {
        const link = links.get(id);
        if (link === undefined) continue;
        asked += 1;
        if (!isLimited(views, link.peer)) askedFull += 1;
        const answer = link.remote?.hears?.find(([peer]) => peer === target.peer);
        if (answer === undefined || !isHeard(link)) allAnswered = false;
        else if (answer[1]) members.push(link.peer);
      }
      // The word of limited members alone proves no death.
      return members.length > 0 || (allAnswered && (asked === 0 || askedFull > 0)) ? members : null;
    },
    mayBeIndirect: (link) => canHold && !isServed(link),
    isUnrelated: (link) =>
      (isLimited(views, identity.peerId)
        ? isLimited(views, link.peer)
        : isStranger.get(link) === true && link.recorded === undefined) && !isServed(link),
  };
}
