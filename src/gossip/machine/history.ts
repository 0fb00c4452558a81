import { createHash } from 'node:crypto';
import type { AnyEvent } from '../../../events/envelope.ts';
import type { ReceiveOutcome } from '../../../events/log/contract.ts';
import { GENESIS_HASH } from '../../../events/proof/chain.ts';
import { isMadeOfKey } from '../../../events/proof/peer-id.ts';
import { LIMITED_EVENT_BYTES } from '../../../events/roles/standing.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Batch, Vector } from '../messages.ts';
import { PULL_BYTES, PULL_EVENTS, PUSH_ALL_LIMIT, RECENT_DIGESTS, RECENT_FOR } from '../parameters.ts';
import type { AbandonedHistories } from './abandoned.ts';
import type { MachineDeps } from './core.ts';
import type { Forks } from './forks.ts';
import { createRecentEvents, type RecentEvent, recentOf } from './recent-events.ts';
import { type Tip, TipTable } from './tips.ts';

/** What came of events that were offered. */
export type Applied =
  | ReceiveOutcome
  /** We have no key for the origin yet, or not from that peer: they wait at the sender. */
  | { readonly kind: 'unknown' }
  /** The origin's history ends before these events (departed, or forked). */
  | { readonly kind: 'closed' }
  /** The events belong to a history that was given up, and `first` begins it. */
  | { readonly kind: 'abandoned'; readonly first: Tip }
  /** The events are kept outside the log, up to `last`: the sender may continue. */
  | { readonly kind: 'kept'; readonly last: number }
  /** The log could not be written. */
  | { readonly kind: 'unwritten' };

/** The log as gossip compares and exchanges it: one tip an origin, ranges, and the rules of what is taken in. */
export interface History {
  tips(): TipTable;
  tip(origin: PeerId): Tip | undefined;
  /** The event that the log holds under a number, whether it stands or not. */
  tipAt(origin: PeerId, seq: number): Tip | undefined;
  /** The end of an origin's history has moved without an event. */
  reconsider(): void;
  /** This host holds another event under the number of that tip. */
  contradicts(origin: PeerId, theirs: Tip): boolean;
  vector(): Vector;
  /** SHA-256 (hex) over the vector. Two hosts with equal digests hold the same events. */
  digest(): string;
  /** Digests of the states before this one, newest first; empty once nothing has changed for RECENT_FOR. */
  recent(): string[];
  /** What was added since this host had that digest; undefined when it does not remember it. */
  addedSince(digest: string): Vector | undefined;
  held(origin: PeerId): number;
  /** Which events to ask of a peer with these tips; `claimed` origins are under way from elsewhere. */
  wants(
    from: PeerId,
    theirs: Iterable<readonly [PeerId, Tip]>,
    claimed: ReadonlySet<PeerId>,
  ): [PeerId, number][];
  /** Whole transactions after the given numbers, within PULL_EVENTS and PULL_BYTES, at least one; see `Log.range` for `inParts`. */
  batches(wants: readonly (readonly [PeerId, number])[], inParts?: boolean): Batch[];
  applying(from: PeerId, origin: PeerId, events: readonly AnyEvent[]): Work<Applied>;
  /** The same for a stranger: a second history starts no search and no judgement. */
  extending(origin: PeerId, events: readonly AnyEvent[]): Work<Applied>;
  /** The last stored event of an origin, whether it stands or not. */
  head(origin: PeerId): Tip;
  /** A batch of this peer has brought the place of a fork closer; there is more to ask. */
  searching(origin: PeerId, peer: PeerId): boolean;
  /** Last sequence number of the origin that stands; infinite for a full member without a fork. */
  limitOf(origin: PeerId): number;
  /** To be called with the outline of every transaction. */
  appended(events: readonly AnyEvent[]): void;
}

export const tipsOf = (vector: Vector): Map<PeerId, Tip> =>
  new Map(vector.map(([origin, seq, hash]) => [origin as PeerId, { seq, hash }]));

/** Where two histories of one origin part is looked for by halves, with one peer that holds the other one. */
interface Search {
  readonly peer: PeerId;
  /** Highest number known to be the same there, and the lowest known to differ. */
  common: number;
  differs: number;
  asked: number;
}
/** Enough halvings for any history. */
const MOST_QUESTIONS = 64;

export function createHistory(
  deps: MachineDeps,
  forks: Pick<Forks, 'endOf' | 'found' | 'own'>,
  abandoned: Pick<AbandonedHistories, 'of'>,
  /** Peers with which a join is under way. */
  joining: ReadonlySet<PeerId>,
): History {
  const { log, views } = deps;
  const searches = new Map<PeerId, Search>();
  /** Tips already asked about, so that a peer on the other branch is not asked again at each heartbeat. */
  const examined = new Set<string>();
  /** Origins that changed after a state, newest state last. */
  const past: { readonly digest: string; readonly changed: Set<PeerId> }[] = [];
  let changedAt = Number.NEGATIVE_INFINITY;
  let heads = TipTable.empty;
  /** The heads, but for origins whose history ends before theirs. */
  let standing: TipTable | undefined;
  /** Made when somebody asks: in a burst of changes nobody does, and over a thousand origins it takes its time. */
  let digest: string | undefined;
  /** Origins held, as they came, and sorted. */
  const origins: PeerId[] = [];
  let sorted: readonly PeerId[] = [];

  const recentEvents = createRecentEvents();
  const tipAt = (origin: PeerId, seq: number): Tip | undefined => {
    if (seq < 1) return undefined;
    const recent = recentEvents.get(origin, seq);
    if (recent !== undefined) return { seq, hash: recent.hash };
    const event = log.range(origin, seq, 1, true)[0];
    return event?.seq === seq ? { seq, hash: event.hash } : undefined;
  };
  const hold = (tips: readonly (readonly [PeerId, Tip])[]): void => {
    for (const [origin] of tips)
      if (heads.get(origin) === undefined && !origins.includes(origin)) origins.push(origin);
    heads = heads.with(tips);
  };
  hold(
    Object.entries(log.versionVector()).flatMap(([origin, seq]) => {
      const tip = seq > 0 ? tipAt(origin as PeerId, seq) : undefined;
      return tip === undefined ? [] : [[origin as PeerId, tip] as const];
    }),
  );

  /** A former member's later events are nobody's history. Until the pin arrives, a member that left ends with the folded ones. */
  const lastAsMember = (origin: PeerId): number => {
    const peer = views.peers.get(origin);
    const hasLeft = peer?.membership === 'left' && origin !== deps.identity.peerId;
    const unpinned = hasLeft ? views.roles().lastSeqOf(origin) : peer?.last_seq;
    return views.roles().ends.get(origin)?.seq ?? unpinned ?? Number.POSITIVE_INFINITY;
  };
  const limitOf = (origin: PeerId): number =>
    Math.min(
      lastAsMember(origin),
      forks.endOf(origin) - 1,
      views.roles().terms.get(origin)?.lastSeq ?? Number.POSITIVE_INFINITY,
    );
  /** A limited member's events up to the first that is too large. */
  const withinSize = (origin: PeerId, events: readonly AnyEvent[]): readonly AnyEvent[] => {
    const terms = views.roles().terms.get(origin);
    if (terms === undefined) return events;
    const end = events.findIndex(
      (event) => event.seq > terms.reviewed && Buffer.byteLength(JSON.stringify(event)) > LIMITED_EVENT_BYTES,
    );
    return end < 0 ? events : events.slice(0, end);
  };

  const current = (): TipTable => {
    if (standing !== undefined) return standing;
    const cut: [PeerId, Tip | undefined][] = [];
    for (const [origin, tip] of heads) {
      const limit = limitOf(origin);
      if (tip.seq > limit) cut.push([origin, tipAt(origin, limit)]);
    }
    standing = heads.with(cut);
    return standing;
  };

  const currentDigest = (): string => {
    if (digest !== undefined) return digest;
    if (sorted.length !== origins.length) sorted = [...origins].sort();
    const tips = current();
    const hash = createHash('sha256');
    for (const origin of sorted) {
      const tip = tips.get(origin);
      if (tip !== undefined) hash.update(`${origin}:${tip.seq}:${tip.hash}\n`);
    }
    digest = hash.digest('hex');
    return digest;
  };

  /** One origin's, without making the whole table. */
  const tipOf = (origin: PeerId): Tip | undefined => {
    if (standing !== undefined) return standing.get(origin);
    const head = heads.get(origin);
    if (head === undefined) return undefined;
    const limit = limitOf(origin);
    return head.seq <= limit ? head : tipAt(origin, limit);
  };
  const contradicts: History['contradicts'] = (origin, { seq, hash }) => {
    const ours = tipOf(origin);
    if (ours === undefined || seq > ours.seq || hash === '') return false;
    const mine = seq === ours.seq ? ours : tipAt(origin, seq);
    return mine !== undefined && mine.hash !== hash;
  };
  const held = (origin: PeerId): number => tipOf(origin)?.seq ?? 0;

  /**
   * Whether the events of an origin can be taken in from a peer. The id of an older origin tells nothing of its key, and the first
   * history taken in stands for good: during a join that is the one which the peer that was asked for holds, not whoever is quicker.
   */
  const takes = (origin: PeerId, from: PeerId): boolean =>
    origin === deps.identity.peerId ||
    (views.peers.get(origin) !== undefined &&
      !deps.locksOut?.(origin) &&
      (joining.size === 0 || joining.has(from) || isMadeOfKey(origin) || heads.get(origin) !== undefined));
  /** Keys its events may be signed with: one, unless members contradict each other about a peer that has not spoken here yet. */
  const keysOf = (origin: PeerId): readonly Uint8Array[] => {
    // A host restored from an old backup takes its own events back, under its own key.
    if (origin === deps.identity.peerId) return [deps.identity.publicKey];
    const peer = views.peers.get(origin);
    if (peer === undefined) return [];
    return (peer.stated_keys ?? [peer.public_key]).map((key) => new Uint8Array(Buffer.from(key, 'base64')));
  };
  /** Takes events in under the key that they verify with; the log stays with the first one for good. */
  function* receiving(origin: PeerId, events: readonly AnyEvent[]): Work<Applied> {
    let outcome: Applied = { kind: 'unknown' };
    for (const key of keysOf(origin)) {
      outcome = yield* log.receiving(origin, key, events);
      if (outcome.kind !== 'refused') break;
    }
    return outcome;
  }

  /** What stands of an origin after a number, at most so many; what has just come in is not read again. */
  function* standingAfter(
    origin: PeerId,
    after: number,
    most: number,
    inParts: boolean,
  ): Generator<RecentEvent> {
    const last = Math.min(limitOf(origin), heads.get(origin)?.seq ?? 0);
    if (after >= last) return;
    const recent: RecentEvent[] = [];
    for (let seq = after + 1; seq <= last && recent.length < most; seq += 1) {
      const event = recentEvents.get(origin, seq);
      if (event === undefined) break;
      recent.push(event);
    }
    if (recent.length === Math.min(most, last - after) && recent.at(-1)?.signed) {
      yield* recent;
      return;
    }
    for (const event of log.range(origin, after + 1, most, inParts))
      if (event.seq <= last) yield recentOf(event);
  }

  const reconsider = (): void => {
    standing = undefined;
    digest = undefined;
  };

  /** Of these events, the first of a history that was given up. */
  const abandonedIn = (origin: PeerId, events: readonly AnyEvent[]): Tip | undefined => {
    const first = abandoned
      .of(origin)
      .find(({ seq, hash }) => events[seq - (events[0]?.seq ?? 0)]?.hash === hash);
    return first && tipAt(origin, first.seq)?.hash !== first.hash ? first : undefined;
  };

  /** Whole answers towards the fork: the newest events first, then halves. */
  const nextQuestion = (search: Search): number => {
    const { common, differs, asked } = search;
    search.asked += 1;
    if (differs - common <= PULL_EVENTS) return common;
    return asked === 0 ? differs - PULL_EVENTS : Math.floor((common + differs) / 2);
  };

  return {
    tips: current,
    tip: tipOf,
    tipAt,
    reconsider,
    contradicts,
    vector: () =>
      origins.flatMap((origin) => {
        const tip = tipOf(origin);
        return tip === undefined ? [] : [[origin, tip.seq, tip.hash] as Vector[number]];
      }),
    digest: currentDigest,
    held,
    limitOf,
    head: (origin) => heads.get(origin) ?? { seq: 0, hash: GENESIS_HASH },
    wants(from, theirs, claimed) {
      const wanted: [PeerId, number][] = [];
      for (const [origin, tip] of theirs) {
        if (claimed.has(origin) || !takes(origin, from)) continue;
        const search = searches.get(origin);
        if (search?.peer === from && search.asked < MOST_QUESTIONS) {
          wanted.push([origin, nextQuestion(search)]);
          continue;
        }
        // Only the exact place lets this host end its own fork, or drop a false chain of a former member. So these searches
        // begin again after any interruption.
        const isSought =
          origin === deps.identity.peerId
            ? forks.own()?.exact === false
            : tip.hash === views.roles().ends.get(origin)?.hash && held(origin) === tip.seq;
        if (isSought && tip.hash !== '' && tipAt(origin, tip.seq)?.hash !== tip.hash) {
          const begun: Search = { peer: from, common: 0, differs: tip.seq, asked: 0 };
          searches.set(origin, begun);
          wanted.push([origin, nextQuestion(begun)]);
          continue;
        }
        const have = held(origin);
        if (Math.min(tip.seq, limitOf(origin)) > have) {
          // Our own lost events come first: until they are back this host must not write.
          if (origin === deps.identity.peerId) wanted.unshift([origin, have]);
          else wanted.push([origin, have]);
        } else if (contradicts(origin, tip)) {
          const fork = `${origin}:${tip.seq}:${tip.hash}`;
          // Same number, other hash: get their version, which is the evidence.
          if (!examined.has(fork)) {
            examined.add(fork);
            const begun: Search = { peer: from, common: 0, differs: tip.seq, asked: 0 };
            searches.set(origin, begun);
            wanted.push([origin, nextQuestion(begun)]);
          }
        }
      }
      return wanted;
    },
    batches(wants, inParts = false) {
      const result: Batch[] = [];
      let events = 0;
      let bytes = 0;
      for (const [origin, after] of wants) {
        if (events >= PULL_EVENTS || bytes >= PULL_BYTES) break;
        const taken: Batch['events'] = [];
        for (const { travelling, signed, size } of standingAfter(
          origin,
          after,
          PULL_EVENTS - events,
          inParts,
        )) {
          taken.push(travelling);
          bytes += size;
          // Only a signature ends a batch: what follows it unsigned could not be verified.
          if (bytes >= PULL_BYTES && signed) break;
        }
        if (taken.length === 0) continue;
        events += taken.length;
        result.push({ origin, events: taken });
      }
      return result;
    },
    *extending(origin, events) {
      const first = abandonedIn(origin, events);
      if (first !== undefined) return { kind: 'abandoned', first };
      if (deps.locksOut?.(origin) || (events.at(-1)?.seq ?? 0) > limitOf(origin)) return { kind: 'closed' };
      return yield* receiving(origin, events);
    },
    *applying(from, origin, offered) {
      const end = lastAsMember(origin);
      const events = withinSize(origin, offered).filter(({ seq }) => seq <= end);
      // An origin may return to a history that it had given up.
      const first = from === origin ? undefined : abandonedIn(origin, events);
      if (first !== undefined) {
        searches.delete(origin);
        return { kind: 'abandoned', first };
      }
      // In a burst an event comes from its author and from whoever was compared with meanwhile.
      if (
        events.length > 0 &&
        events.every(({ seq, hash }) => recentEvents.get(origin, seq)?.hash === hash) &&
        !searches.has(origin)
      )
        return { kind: 'appended', events: [], duplicates: events.length, ignored: 0 };
      if (!takes(origin, from)) return { kind: 'unknown' };
      const last = events.at(-1);
      if (last === undefined) return { kind: 'closed' };
      const search = searches.get(origin);
      // Past a fork of this host, its own events show where the histories part.
      const limit = origin === deps.identity.peerId ? end : limitOf(origin);
      // A search for a fork reads past the end, which must not let a limited member store more.
      const isSearching =
        search?.peer === from && last.seq <= (views.roles().terms.get(origin)?.lastSeq ?? last.seq);
      if (last.seq > limit && !isSearching) return { kind: 'closed' };
      const outcome =
        last.seq > limit && (events[0]?.seq ?? 0) > limit
          ? ({ kind: 'closed' } as const)
          : yield* receiving(origin, events);
      if (outcome.kind === 'equivocation') {
        reconsider();
        const differs = Math.min(search?.differs ?? Number.POSITIVE_INFINITY, outcome.seq);
        if (!forks.found(origin, outcome)) searches.delete(origin);
        else if (search?.peer === from) search.differs = differs;
        else searches.set(origin, { peer: from, common: 0, differs, asked: 0 });
      } else if (search?.peer === from) {
        // The same as here, all of it: the histories part later. Or the peer has no other one, and that was that.
        if (outcome.kind === 'appended' && last.seq < search.differs)
          search.common = Math.max(search.common, last.seq);
        else searches.delete(origin);
      }
      return outcome;
    },
    searching: (origin, peer) => {
      const search = searches.get(origin);
      return search?.peer === peer && search.asked < MOST_QUESTIONS;
    },
    recent: () =>
      deps.clock.monotonic() - changedAt > RECENT_FOR ? [] : past.map(({ digest }) => digest).reverse(),
    addedSince(digest) {
      const from = past.findIndex((one) => one.digest === digest);
      if (from < 0) return undefined;
      const changed = new Set(past.slice(from).flatMap((one) => [...one.changed]));
      return [...changed].flatMap((origin) => {
        const tip = tipOf(origin);
        return tip === undefined ? [] : [[origin, tip.seq, tip.hash] as Vector[number]];
      });
    },
    appended(events) {
      const config = events.filter((event) => event.stream === 'config');
      if (config.length === 0) return;
      // A peer may be where this host only passed through. In a large cluster, where each digest costs, only what was told counts.
      if (digest !== undefined || heads.size <= PUSH_ALL_LIMIT) {
        past.push({ digest: currentDigest(), changed: new Set() });
        if (past.length > RECENT_DIGESTS) past.shift();
      }
      changedAt = deps.clock.monotonic();
      const ends = config.filter((event, index) => event.origin !== config[index + 1]?.origin);
      hold(ends.map(({ origin, seq, hash }) => [origin, { seq, hash }] as const));
      for (const { origin } of ends) past.at(-1)?.changed.add(origin);
      recentEvents.add(config);
      // A removal moves the end of another origin's history.
      for (const event of config)
        if (event.type.startsWith('peer.')) past.at(-1)?.changed.add(event.entity as PeerId);
      reconsider();
    },
  };
}
