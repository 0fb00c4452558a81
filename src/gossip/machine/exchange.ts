import type { AnyEvent } from '../../../events/envelope.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { PeerView } from '../../../projections/views.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Batch, Parcel, Reply, Request, State, Vector } from '../messages.ts';
import {
  CLAIM_FOR,
  FAN_OUT,
  offerPatience,
  PULL_ORIGINS,
  PUSH_EVENTS,
  RELAY_FAN_OUT,
  RELAY_INTERVAL,
  relayRounds,
} from '../parameters.ts';
import type { CallResult } from './channel.ts';
import { createCopies } from './copies.ts';
import { type MachineDeps, once } from './core.ts';
import { followGap } from './gap.ts';
import type { Hearsay } from './hearsay.ts';
import { type Applied, type History, tipsOf } from './history.ts';
import type { HostReports } from './host-reports.ts';
import type { Intake } from './intake.ts';
import { isOnlyMet, type Link, partners, sample } from './links.ts';
import type { Pairing } from './pairing.ts';
import type { Reports } from './reports.ts';
import type { Rest } from './rest.ts';
import type { Rewinds } from './rewind.ts';
import type { Tip } from './tips.ts';
import { createTransfer, type TransferDeps } from './transfer.ts';

export interface ExchangeDeps extends Omit<TransferDeps, 'withholds'> {
  readonly machine: MachineDeps;
  readonly history: History;
  readonly links: ReadonlyMap<PeerId, Link>;
  /** Runs a job that may write to the log, unless the machine has stopped by then. */
  readonly write: (job: Work) => void;
  readonly pushAllLimit: number;
  readonly heartbeat: number;
  readonly hearsay: Pick<Hearsay, 'stateFor' | 'told'>;
  readonly reports: Pick<Reports, 'stateFor' | 'told'>;
  readonly hostReports: Pick<HostReports, 'stateFor' | 'told'>;
  readonly pairing: () => Pairing;
  readonly peerCount: () => number;
  readonly rewinds: Pick<Rewinds, 'stateFor' | 'told'>;
  /** A peer has returned events of this host that its log lacked. */
  readonly onReturned: () => void;
  readonly rest: Pick<Rest, 'proposes' | 'pinged' | 'ponged' | 'unanswered'>;
  readonly intake: Intake;
  /** An origin's events come from a clock this far ahead, ms. */
  readonly onAhead: (origin: PeerId, ms: number) => void;
}

/**
 * Anti-entropy: changes are pushed as they happen; what a push missed shows in the digest of the next heartbeat and is pulled.
 * Whoever lacks events pulls them, one answer at a time, so a peer that is far behind is never flooded.
 */
export interface Exchange {
  /** Ping, then pull and offer as the digests say; `done(same)` when there is nothing left to fetch, or the peer failed. */
  compare(link: Link, done: (result: 'same' | 'differs' | 'failed', call: CallResult) => void): void;
  /** Events entered the log here: remember whom to tell. Sends nothing yet. */
  note(events: readonly AnyEvent[]): void;
  /** Sends what was noted. */
  flush(): void;
  ping(link: Link, done: (result: CallResult) => void): void;
  /** Answers a request of the peer. */
  answering(link: Link, request: Request): Work<Reply>;
  /** The batches that a push completes. */
  accept(link: Link, parcel: Parcel): readonly Batch[];
  applying(link: Link, batch: Batch, by: 'push' | 'pull'): Work<Applied>;
  /** See copies.ts. */
  withholds(link: Link): boolean;
  /** The peer says it holds this many of our own events. */
  remembers(link: Link, seq: number): void;
  /** The peers that hold events of this host which it lacks, and how many. */
  forgotten(): ReadonlyMap<PeerId, number>;
}

const NO_TIPS: ReadonlyMap<PeerId, Tip> = new Map();

export function createExchange(deps: ExchangeDeps): Exchange {
  const { history, links } = deps;
  const { identity, random, report, log } = deps.machine;
  const copies = createCopies(deps.machine, history, (link) =>
    markDirty(link, identity.peerId, link.heldOfOurs + 1),
  );
  const transfer = createTransfer({ ...deps, withholds: copies.withholds });
  /** Origins being pulled and since when, so that no range is fetched from two peers at once unless the first is slow. */
  const claims = new Map<PeerId, number>();
  const claimed = (): ReadonlySet<PeerId> => {
    const since = deps.machine.clock.monotonic() - CLAIM_FOR;
    return new Set([...claims].flatMap(([origin, at]) => (at > since ? [origin] : [])));
  };
  /** Who the events being applied came from. */
  let receivingFrom: Link | undefined;
  let receivingBy: 'push' | 'pull' = 'push';

  /** Digesting every view takes milliseconds in a large cluster, and every heartbeat asks for it. */
  let projection: { readonly head: number; readonly digest: string | null } | undefined;
  const projectionDigest = (): string | null => {
    if (projection?.head !== log.head || projection.digest === null)
      projection = { head: log.head, digest: deps.machine.projectionDigest() };
    return projection.digest;
  };
  let unwritable = false;
  const standbysFor = ({ peer }: Link): Pick<State, 'standbys'> => {
    const standbys = [...(deps.machine.standbys?.resultsFor(peer) ?? [])];
    return standbys.length === 0 ? {} : { standbys };
  };
  const state = (link: Link): State => ({
    digest: history.digest(),
    head: log.head,
    projection: projectionDigest(),
    ...(unwritable ? { unwritable } : {}),
    ...deps.hearsay.stateFor(link),
    ...deps.reports.stateFor(link),
    ...deps.hostReports.stateFor(link),
    ...deps.rewinds.stateFor(link),
    ...standbysFor(link),
  });

  const noteState = (link: Link, remote: State): void => {
    const now = deps.machine.clock.monotonic();
    link.remote = remote;
    deps.hearsay.told(link, remote);
    deps.reports.told(link, remote);
    deps.hostReports.told(link);
    deps.rewinds.told(link, remote);
    deps.machine.standbys?.receive(link.peer, remote.standbys ?? []);
    if (remote.digest === history.digest()) {
      copies.same(link);
      link.compared = true;
      noteEnds(link, NO_TIPS);
    }
    link.differsSince = remote.digest === history.digest() ? undefined : (link.differsSince ?? now);
    // Most differences end within a heartbeat, and need no search through every origin.
    link.gap =
      now - (link.differsSince ?? now) < deps.heartbeat
        ? undefined
        : followGap(link.gap, { ours: history.tips(), theirs: link.known, limitOf: history.limitOf }, now);
  };

  /** The peer has not accepted the pin of these former members. It may count their removal of the pin's author. */
  const noteEnds = (link: Link, theirs: ReadonlyMap<PeerId, Tip>): void => {
    const seen = new Map<PeerId, number>();
    for (const [origin, end] of deps.machine.views.roles().ends) {
      const tip = theirs.get(origin);
      if (tip !== undefined && tip.seq >= end.seq && tip.hash !== end.hash)
        seen.set(origin, link.disputes.get(origin) ?? deps.machine.clock.monotonic());
    }
    if (seen.size > 0 || link.disputes.size > 0) link.disputes = seen;
  };

  /**
   * A peer that finds a fork cuts its tip and sends no event beyond it, so this host may never get the evidence. The peer then
   * shows fewer events of this host than it holds.
   */
  const noteDispute = (link: Link, theirs: Tip | undefined): void => {
    if (isLimited(deps.machine.views, link.peer)) {
      link.disputesSince = undefined;
      return;
    }
    const isCut = (theirs?.seq ?? 0) < link.heldOfOurs;
    link.disputesSince =
      isCut || (theirs !== undefined && history.contradicts(identity.peerId, theirs))
        ? (link.disputesSince ?? deps.machine.clock.monotonic())
        : undefined;
  };

  const raise = (link: Link, origin: PeerId, seq: number, hash: string): void => {
    link.known.raise(origin, { seq, hash });
  };

  function* applying(link: Link, batch: Batch, by: 'push' | 'pull'): Work<Applied> {
    receivingFrom = link;
    receivingBy = by;
    const last = batch.events.at(-1);
    const origin = batch.origin as PeerId;
    if (last !== undefined) raise(link, origin, last.seq, last.hash);
    try {
      const outcome = yield* deps.intake.taking(link, batch);
      if (origin === identity.peerId) {
        copies.sent(link, last?.seq ?? 0, outcome);
        if (outcome.kind === 'appended' && outcome.events.length > 0) deps.onReturned();
      }
      if (outcome.kind === 'refused')
        report('warn', 'events of a peer were refused', {
          from: link.peer,
          origin,
          seq: outcome.seq,
          reason: outcome.reason,
        });
      else if (outcome.kind === 'ahead') deps.onAhead(origin, outcome.aheadMs);
      return outcome;
    } catch (error) {
      // A full disk, most likely. The sender keeps its events, and the next digest brings them again.
      const reason = error instanceof Error ? error.message : String(error);
      report('warn', 'events of a peer could not be stored', { from: link.peer, origin, reason });
      unwritable = true;
      return { kind: 'unwritten' };
    } finally {
      receivingFrom = undefined;
    }
  }

  /** The links with a push or a pull under way, and those whose pull is followed by another. */
  const [pushing, pulling, pullsAgain] = [new WeakSet<Link>(), new WeakSet<Link>(), new WeakSet<Link>()];
  /** The origins to push to a peer, each from a sequence number. */
  const dirty = new WeakMap<Link, Map<PeerId, number>>();

  /**
   * The origins whose last range from a peer was not taken, oldest first. They are asked for last, because they would fill every
   * answer, and may depend on another origin: a promoted member's events exceed its former quota until the promotion arrives.
   */
  const deferred = new WeakMap<Link, Set<string>>();
  const wantsFrom = (link: Link): [PeerId, number][] => {
    const last = [...(deferred.get(link) ?? [])];
    return deps.intake
      .wants(link, history.wants(link.peer, link.known, claimed()))
      .sort(([a], [b]) => last.indexOf(a) - last.indexOf(b))
      .slice(0, PULL_ORIGINS);
  };

  /** Fetches range after range until nothing is wanted or nothing moves. */
  const pull = (link: Link, done: () => void): void => {
    const wants = pulling.has(link) ? [] : wantsFrom(link);
    if (pulling.has(link)) pullsAgain.add(link);
    else link.isFetching = wants.length > 0;
    if (wants.length === 0) {
      done();
      return;
    }
    pulling.add(link);
    let claimedAt = 0;
    const claim = (): void => {
      claimedAt = deps.machine.clock.monotonic();
      for (const [origin] of wants) claims.set(origin, claimedAt);
    };
    function* storing(batches: readonly Batch[] | undefined): Work {
      pulling.delete(link);
      for (const [origin] of wants) if (claims.get(origin) === claimedAt) claims.delete(origin);
      link.isFetching = batches !== undefined;
      if (batches === undefined) return done();
      let progress = false;
      const stuck = new Set(wants.map(([origin]) => origin));
      const last = deferred.get(link) ?? new Set();
      deferred.set(link, last);
      const isCrowded = wants.some(([origin]) => !batches.some((batch) => batch.origin === origin));
      for (const batch of batches) {
        const outcome = yield* applying(link, batch, 'pull');
        const asked = wants.find(([origin]) => origin === batch.origin)?.[1] ?? Infinity;
        const isKept = (deps.intake.keptOf(link, batch.origin as PeerId) ?? 0) > asked;
        // What is dated ahead of this host's clock, or finds a full disk, is there all the same and comes in later.
        if (isKept || outcome.kind === 'appended' || outcome.kind === 'ahead' || outcome.kind === 'unwritten')
          stuck.delete(batch.origin as PeerId);
        const hasMoved =
          isKept ||
          (outcome.kind === 'appended' && outcome.events.length > 0) ||
          history.searching(batch.origin as PeerId, link.peer);
        const wasDeferred = last.delete(batch.origin);
        const defers = !hasMoved && asked < Infinity && batch.origin !== identity.peerId;
        if (defers) last.add(batch.origin);
        // The origins that found no room in this answer come first in the next.
        progress ||= hasMoved || (defers && !wasDeferred && isCrowded);
      }
      // A claim to hold more of our own history that is not made good must not keep this host from writing.
      if (stuck.has(identity.peerId)) link.known.forget(identity.peerId);
      const again = pullsAgain.delete(link) || progress;
      link.isFetching = again;
      if (!again) return done();
      // Let other work in between two ranges.
      deps.machine.clock.after(0, () => pull(link, done));
    }
    transfer.fetch(link, wants, claim, (batches) => deps.write(storing(batches)));
  };

  const pushes = (link: Link): [PeerId, number][] => {
    const wants: [PeerId, number][] = [];
    for (const [origin, from] of dirty.get(link) ?? []) {
      const theirs = link.known.get(origin)?.seq ?? 0;
      const after = Math.max(theirs, from - 1);
      if (origin !== link.peer && history.held(origin) > after && !copies.withholds(link, origin))
        wants.push([origin, after]);
    }
    dirty.delete(link);
    return wants;
  };

  const push = (link: Link): void => {
    if (!dirty.has(link) || pushing.has(link) || link.state === 'unreachable' || isOnlyMet(link)) return;
    const wants = pushes(link);
    if (wants.length === 0) return;
    const lacking = wants.reduce((sum, [origin, after]) => sum + history.held(origin) - after, 0);
    pushing.add(link);
    const finished = (): void => {
      pushing.delete(link);
      push(link);
    };
    if (lacking > PUSH_EVENTS) {
      deps.call(link, { kind: 'offer', vector: history.vector() }, () => finished());
      return;
    }
    deps.call(link, { kind: 'push', batches: history.batches(wants) }, (result) => {
      if (result.ok && result.reply.kind === 'ack') {
        for (const [origin, seq] of result.reply.have) {
          const tip = history.tip(origin as PeerId);
          if (tip !== undefined && seq >= tip.seq) raise(link, origin as PeerId, tip.seq, tip.hash);
        }
      }
      // A failed push is not repeated: the next heartbeat's digest shows what is missing.
      finished();
    });
  };

  const markDirty = (link: Link, origin: PeerId, seq: number): void => {
    const origins = dirty.get(link) ?? new Map<PeerId, number>();
    dirty.set(link, origins.set(origin, Math.min(seq, origins.get(origin) ?? seq)));
  };

  /** Only the number: whoever lacks the events pulls them. */
  const mention = (link: Link, origin: PeerId): void => {
    const tip = history.tip(origin);
    if (tip === undefined) return;
    deps.call(link, { kind: 'offer', vector: [[origin, tip.seq, tip.hash]] }, (result) => {
      if (result.ok) raise(link, origin, tip.seq, tip.hash);
    });
  };

  /** Changes that are still passed on, by origin, and how often yet. */
  const rumours = new Map<PeerId, { readonly rounds: number }>();
  let relayArmed = false;
  const armRelay = (): void => {
    if (relayArmed) return;
    relayArmed = true;
    deps.machine.clock.after(RELAY_INTERVAL, () => {
      relayArmed = false;
      for (const [origin, { rounds }] of [...rumours]) {
        const held = history.held(origin);
        const lacking = [...links.values()].filter(
          (link) =>
            link.peer !== origin &&
            link.state !== 'unreachable' &&
            !isOnlyMet(link) &&
            (link.known.get(origin)?.seq ?? 0) < held,
        );
        for (const link of sample(lacking, RELAY_FAN_OUT, () => random.fraction())) mention(link, origin);
        if (rounds > 1 && lacking.length > 0) rumours.set(origin, { rounds: rounds - 1 });
        else rumours.delete(origin);
      }
      if (rumours.size > 0) armRelay();
    });
  };

  const learn = (link: Link, tips: ReadonlyMap<PeerId, Tip>): void => {
    for (const [origin, tip] of tips) raise(link, origin, tip.seq, tip.hash);
    if (tips.has(identity.peerId)) copies.shown(link, tips.get(identity.peerId));
    if (history.wants(link.peer, tips, claimed()).length > 0) pull(link, () => {});
  };

  /**
   * Gives a peer that cannot pull (a NAT without forwarding, a firewall) all that it lacks, one answer at a time. An origin that it
   * has `refused` waits for the next comparison: the events behind it may bring that origin's key.
   */
  const deliver = (link: Link, done: () => void, refused = new Set<string>()): void => {
    const lacking = [...history.tips()].flatMap(([origin, tip]): [PeerId, number][] => {
      const theirs = link.known.get(origin)?.seq ?? 0;
      return theirs < tip.seq && !refused.has(origin) ? [[origin, theirs]] : [];
    });
    const parcel = transfer.pack(link, lacking);
    if (parcel.batches.length === 0) {
      done();
      return;
    }
    transfer.send(link, parcel, (result, batches) => {
      if (!result.ok || result.reply.kind !== 'ack') return done();
      for (const { origin } of parcel.batches) refused.add(origin);
      for (const [origin, seq] of result.reply.have) {
        const before = link.known.get(origin as PeerId)?.seq ?? 0;
        const sent = batches
          .findLast((batch) => batch.origin === origin)
          ?.events.findLast((event) => event.seq <= seq);
        if (sent === undefined || sent.seq <= before) continue;
        raise(link, origin as PeerId, sent.seq, sent.hash);
        refused.delete(origin);
      }
      deps.machine.clock.after(0, () => deliver(link, done, refused));
    });
  };

  /** Lets the peer pull at its own pace, unless it has never dialled this host, or not since an earlier offer. */
  const supply = (link: Link, vector: Vector, done: () => void): void => {
    const now = deps.machine.clock.monotonic();
    const ignoresOffers = now - (link.offeredAt ?? now) >= offerPatience(deps.heartbeat, deps.peerCount());
    if (link.inboundAt === undefined || ignoresOffers) deliver(link, done);
    else
      deps.call(link, { kind: 'offer', vector }, ({ ok }) => {
        if (ok && (link.inboundAt ?? 0) < now) link.offeredAt ??= now;
        done();
      });
  };

  /** A peer that cannot dial this host sees only its digest. While that differs, the peer would count its last answers as missing here. */
  const showProgress = (link: Link, theirs: ReadonlyMap<PeerId, Tip>): void => {
    const longAgo = deps.machine.clock.monotonic() - 4 * deps.heartbeat;
    if ((link.differsSince ?? Infinity) > longAgo || (link.inboundAt ?? -Infinity) > longAgo) return;
    const vector = history.vector().filter(([origin, , hash]) => theirs.get(origin as PeerId)?.hash === hash);
    deps.call(link, { kind: 'offer', vector }, () => {});
  };

  const ping: Exchange['ping'] = (link, done) => {
    const recent = history.recent();
    const more = { ...(recent.length > 0 && { recent }), ...(deps.rest.proposes(link) && { rest: true }) };
    deps.call(link, { kind: 'ping', state: state(link), ...more }, (result) => {
      if (!result.ok) deps.rest.unanswered(link);
      else if (result.reply.kind === 'pong') deps.rest.ponged(link, result.reply.rest === true);
      done(result);
    });
  };

  const compare: Exchange['compare'] = (link, finished) => {
    const done = once(finished);
    const sent = history.tips();
    ping(link, (result) => {
      if (!result.ok) return done('failed', result);
      const { reply } = result;
      if (reply.kind !== 'pong') return done('failed', { ok: false, fault: 'invalid' });
      noteState(link, reply.state);
      if (reply.state.digest === history.digest()) {
        link.known.agree(history.tips());
        noteDispute(link, history.tip(identity.peerId));
        return done('same', result);
      }
      if (reply.added !== undefined) {
        copies.shown(link, tipsOf(reply.added).get(identity.peerId));
        link.known.agree(sent);
        for (const [origin, tip] of tipsOf(reply.added)) raise(link, origin, tip.seq, tip.hash);
        return pull(link, () => done('differs', result));
      }
      if (reply.vector === undefined) {
        // The peer is where we were a moment ago: it lacks exactly what came since.
        const added = history.addedSince(reply.state.digest);
        if (added === undefined || added.length === 0) return done('differs', result);
        copies.same(link);
        return supply(link, added, () => done('differs', result));
      }
      const theirs = tipsOf(reply.vector);
      link.known.reset(history.tips(), theirs);
      noteEnds(link, theirs);
      noteDispute(link, theirs.get(identity.peerId));
      copies.shown(link, theirs.get(identity.peerId));
      showProgress(link, theirs);
      pull(link, () => {
        if (link.known.lagBehind(history.tips()) === 0) return done('differs', result);
        supply(link, history.vector(), () => done('differs', result));
      });
    });
  };

  let seen: { readonly rows: readonly PeerView[]; readonly partners: readonly PeerView[] } | undefined;
  /** The same rows have the same partners: in a large cluster they are not gone through for each event. */
  const partnersNow = (): readonly PeerView[] => {
    const rows = deps.machine.views.peers.list();
    if (seen?.rows !== rows) seen = { rows, partners: partners(deps.machine) };
    return seen.partners;
  };

  return {
    compare,
    ping,
    accept: transfer.accept,
    applying,
    withholds: copies.withholds,
    remembers(link, seq) {
      if (seq > history.held(identity.peerId)) raise(link, identity.peerId, seq, '');
    },
    note(events) {
      const config = events.filter((event) => event.stream === 'config');
      const first = config[0];
      if (first === undefined) return;
      unwritable = false;
      // A peer that misses this push cannot pull it from the old address, so the next comparison delivers it.
      if (
        config.some(
          (event) => event.type === 'peer.updated' && event.entity === identity.peerId && event.data.address,
        )
      )
        for (const link of links.values()) link.inboundAt = undefined;
      const source = receivingFrom;
      const all = partnersNow();
      const active = all.flatMap((view) => {
        const link = links.get(view.id);
        return link !== undefined && link !== source && link.peer !== first.origin ? [link] : [];
      });
      const { isSparse } = deps.pairing();
      const large = (isSparse(identity.peerId) ? links.size : all.length) > deps.pushAllLimit;
      // In a small cluster the origin tells everybody itself; its pushes need no echo.
      // The exceptions: a spoke of a star, and a move, for two hosts that move at once know only each other's old address.
      const isSpoke = source?.remote?.misses !== undefined || isSparse(first.origin);
      const echoes = large || isSpoke || config.some(({ type }) => type === 'peer.moved');
      if (source?.peer === first.origin && receivingBy === 'push' && !echoes) return;
      // A removed peer is told so, in the last message it gets; and who leaves has no partners any more, but tells them that.
      const gone = config.flatMap((event) => {
        if (event.type === 'peer.left' && event.entity === identity.peerId) return [...links.values()];
        const link = event.type === 'peer.removed' ? links.get(event.data.peer_id as PeerId) : undefined;
        return link === undefined ? [] : [link];
      });
      const drawn = large ? sample(active, FAN_OUT, () => random.fraction()) : active;
      // No rumor reaches a member that keeps few sessions.
      const spokes = large ? active.filter(({ peer }) => isSparse(peer)) : [];
      for (const link of [...drawn, ...spokes, ...gone]) markDirty(link, first.origin, first.seq);
      if (large) {
        rumours.set(first.origin, { rounds: relayRounds(all.length) });
        armRelay();
      }
    },
    flush() {
      for (const link of links.values()) push(link);
    },
    *answering(link, request) {
      switch (request.kind) {
        case 'ping': {
          noteState(link, request.state);
          const own = state(link);
          const same = own.digest === request.state.digest;
          if (same) {
            link.known.agree(history.tips());
            transfer.discard(link);
          }
          if (deps.rest.pinged(link, same && request.rest === true))
            return { kind: 'pong', state: own, rest: true };
          if (same || request.recent?.includes(own.digest)) return { kind: 'pong', state: own };
          const added = history.addedSince(request.state.digest);
          if (added === undefined) return { kind: 'pong', state: own, vector: copies.vectorFor(link) };
          copies.same(link);
          return { kind: 'pong', state: own, added };
        }
        case 'push': {
          const received: { readonly origin: PeerId; readonly outcome: Applied }[] = [];
          for (const batch of transfer.accept(link, request))
            received.push({ origin: batch.origin as PeerId, outcome: yield* applying(link, batch, 'push') });
          if (received.some(({ outcome }) => outcome.kind === 'gap' || outcome.kind === 'unknown'))
            deps.machine.clock.after(0, () => pull(link, () => {}));
          return {
            kind: 'ack',
            have: received.map(({ origin }) => [
              origin,
              deps.intake.keptOf(link, origin) ?? history.held(origin),
            ]),
          };
        }
        case 'offer': {
          const tips = tipsOf(request.vector);
          deps.machine.clock.after(0, () => learn(link, tips));
          return { kind: 'ok' };
        }
        case 'pull':
          // A peer that only dials shows its progress in no other way while changes keep coming.
          for (const [origin, after] of request.wants)
            if (after < history.held(origin as PeerId)) raise(link, origin as PeerId, after, '');
          return {
            kind: 'events',
            ...transfer.pack(
              link,
              request.wants.map(([origin, after]) => [origin as PeerId, after]),
            ),
          };
        default:
          return { kind: 'ok' };
      }
    },
    forgotten() {
      const own = history.held(identity.peerId);
      const lacking = new Map<PeerId, number>();
      const now = deps.machine.clock.monotonic();
      for (const link of links.values()) {
        if (link.partsAt !== undefined) continue;
        let held = 0;
        if (!isLimited(deps.machine.views, link.peer)) held = link.known.get(identity.peerId)?.seq ?? 0;
        // The mere word of a limited member keeps this host from writing only until the events could have come.
        else if (now < (link.claimsUntil ?? now)) held = link.heldOfOurs;
        if (held > own) lacking.set(link.peer, held - own);
      }
      return lacking;
    },
  };
}
