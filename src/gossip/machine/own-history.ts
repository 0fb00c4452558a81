import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import { withReason } from '../../../events/explanation.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { dialIn, SETTLE_LIMIT } from '../parameters.ts';
import { cannotChange, type JoinContext, type MachineDeps, type Mark } from './core.ts';
import type { Exchange } from './exchange.ts';
import type { Forks } from './forks.ts';
import { isPartner, type Link, partners } from './links.ts';
import type { OtherHistories } from './other-histories.ts';
import { createRestore, GIVE_UP, listNames, resumed } from './restore.ts';

export interface OwnHistoryDeps {
  readonly machine: MachineDeps;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly exchange: Pick<Exchange, 'forgotten'>;
  readonly forks: Pick<Forks, 'endOf'>;
  readonly others: Pick<OtherHistories, 'holders'>;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  /** How long a peer's tips alone keep this host from writing, ms. They prove no fork. */
  readonly disputeLimit: number;
  readonly heartbeat: number;
  /** Peers hold events of this host that are dated in the future of its clock, and wait for it. */
  readonly isBehindItself: () => boolean;
}

/**
 * Whether this host knows everything it has ever signed. A host that writes without that signs a number twice, and from there
 * on nothing of it counts. Events may be missing in four cases: the log records a restore; a peer holds more of its events; the mark beside the
 * database counts more (the database is an older copy); or it has just started and has not asked anybody yet.
 */
export interface OwnHistory {
  start(): void;
  stop(): void;
  /** To be called with the outline of every transaction. */
  appended(events: readonly AnyEvent[]): void;
  /** Why this host must not append `config` events now; undefined when it may. */
  holdReason(): string | undefined;
  /** This host knows that its log may lack events. */
  isCatchingUp(): boolean;
  /** A peer has returned events of this host that its log lacked. */
  returned(): void;
  /** Records the end of a restore. */
  review(): void;
  /** See `Gossip.resume`. */
  resume(context: JoinContext): boolean;
}

export function createOwnHistory(deps: OwnHistoryDeps): OwnHistory {
  const { links, exchange, forks } = deps;
  const { clock, identity, log, mark, report, views } = deps.machine;
  let phase: 'new' | 'running' | 'stopped' = 'new';
  let startedAt = 0;
  let knownAtStart: ReadonlySet<PeerId> = new Set(partners(deps.machine).map((peer) => peer.id));
  let own = log.versionVector()[identity.peerId] ?? 0;
  const marked = mark?.read();
  let peers: Mark['peers'] = marked?.peers ?? [];
  /** What the mark counts and the log lacks, until it is back. */
  let missing = marked !== undefined && marked.seq > own ? marked : undefined;

  const restore = createRestore(deps.machine, links, dialIn(deps.heartbeat));
  /** The mark knows of no peer, and none has proved it wrong. */
  let wasAlone = marked?.peers.length === 0 && knownAtStart.size === 0;

  const save = (): void => {
    // A mark written from a backup would vouch for that backup at the next start.
    if (missing === undefined && !restore.isPending()) mark?.write({ seq: own, peers });
  };

  /** True when they are others now. The array stays the same while they are not, which spares the file. */
  const notePeers = (): boolean => {
    // Out of the cluster it has no partners any more, but those it had hold its last events.
    if (!isPartner(views.peers.get(identity.peerId))) return false;
    const now = partners(deps.machine).map(({ id, address }) => ({ id, address }));
    const same =
      now.length === peers.length &&
      now.every(({ id, address }, i) => peers[i]?.id === id && peers[i]?.address === address);
    if (!same) peers = now;
    return !same;
  };

  /** Nobody who could have them does: they are gone, and their numbers are free. */
  const giveUp = (why: string): void => {
    if (missing === undefined) return;
    report('warn', 'events of this host are lost: its database is an older copy, and no peer holds them', {
      lost: missing.seq - own,
      reason: why,
    });
    missing = undefined;
    save();
  };

  /** This host keeps no session with the peer, so it waits for no answer. */
  const isIdle = (peer: PeerId): boolean => links.get(peer)?.idleSince !== undefined;

  const namesOf = (ids: Iterable<PeerId>): string =>
    listNames([...ids].map((id) => views.peers.get(id)?.name ?? id));

  const slowClock = (): string =>
    deps.isBehindItself()
      ? ". This host's clock is behind, so the events appear to be in the future. Set the clock ('timedatectl', 'chronyc tracking')"
      : '';

  const missingReason = (): string | undefined => {
    if (missing === undefined) return undefined;
    const { seq } = missing;
    if (own >= seq) {
      report('info', 'this host has fetched its missing events', { seq });
      missing = undefined;
      save();
      return undefined;
    }
    if (missing.peers.length === 0) {
      giveUp('it had no peers');
      return undefined;
    }
    const what =
      `this database is older than this host's history: ${seq - own} of its own events are missing (restored from a ` +
      'backup?) and must first be fetched from its peers';
    if (views.cluster().cluster_id === undefined)
      return `${what}. The database dates from before this host was bootstrapped. Stop the agent, delete the database and bootstrap again, which gives this host a new identity`;
    // One that is just being added again has been asked, too: it may have been put back itself and hold none of them.
    const strangers = missing.peers.filter(
      ({ id }) => views.peers.get(id) === undefined && links.get(id)?.compared !== true,
    );
    if (strangers.length > 0)
      return (
        `${what}. The database does not list the peers at ${listNames(strangers.map(({ address }) => address))}, so the agent waits for them to connect. ` +
        `If they cannot connect to this host, run 'arctic peers add ${strangers[0]?.address}'; ${GIVE_UP}`
      );
    const silent = missing.peers.filter(({ id }) => links.get(id)?.compared === false && !isIdle(id));
    if (silent.length > 0) return `${what}; waiting for: ${namesOf(silent.map(({ id }) => id))}; ${GIVE_UP}`;
    const holders = exchange.forgotten();
    if (holders.size > 0) return `${what} (${namesOf(holders.keys())})${slowClock()}`;
    giveUp('every peer was asked');
    return undefined;
  };

  const forkReason = (): string | undefined => {
    const end = forks.endOf(identity.peerId);
    if (end === Number.POSITIVE_INFINITY) return undefined;
    const what =
      "this host's key signed two histories (a second host with its key, or a restored copy of its database)";
    const holders = listNames(deps.others.holders().map(({ name }) => name)) || 'all members';
    return views.peers.get(identity.peerId)?.forked_at === undefined
      ? `${what}, so its changes from number ${end} on do not reach ${holders}; run 'arctic cluster rewind' on this host`
      : `${what}, so all hosts ignore its events from number ${end} on; remove it from the cluster and bootstrap it again`;
  };

  const fetchingReason = (): string | undefined => {
    const forgotten = exchange.forgotten();
    if (forgotten.size > 0)
      return `this host lost ${Math.max(...forgotten.values())} of its own events (restored from an older backup?) and is fetching them from its peers (${namesOf(forgotten.keys())})${slowClock()}`;
    if (phase === 'stopped') return undefined;
    const since = clock.monotonic() - deps.disputeLimit;
    const disputing = [...links.values()].find(({ disputesSince = since }) => disputesSince > since);
    if (disputing !== undefined)
      return `peer ${views.peers.get(disputing.peer)?.name ?? disputing.peer} seems to have a conflicting copy of this host's history, and this host is waiting for details from that peer`;
    const starting = phase === 'new' && knownAtStart.size > 0;
    if (!starting && (phase === 'new' || clock.monotonic() - startedAt > SETTLE_LIMIT)) return undefined;
    // Peers that joined since then have met this host as it is now.
    const known = [...links.values()].filter((link) => knownAtStart.has(link.peer) && !isIdle(link.peer));
    // A failed dial says nothing about a branch behind NAT. It dials in within a heartbeat.
    const expectsCalls =
      clock.monotonic() - startedAt < 1.5 * deps.heartbeat &&
      known.every(({ heardAt }) => heardAt === undefined);
    const open = known.filter((link) => !link.attempted || (expectsCalls && isLimited(views, link.peer)));
    return open.length === 0 && !starting
      ? undefined
      : `this host has just started and compares its log with its peers' (waiting for: ${namesOf(starting ? knownAtStart : open.map(({ peer }) => peer))})`;
  };

  const holdReason = (): string | undefined => {
    const reason = forkReason() ?? missingReason();
    if (reason !== undefined || views.cluster().cluster_id === undefined) return reason;
    return (wasAlone ? undefined : restore.holdReason(own, startedAt)) ?? fetchingReason();
  };

  return {
    start() {
      phase = 'running';
      startedAt = clock.monotonic();
      knownAtStart = new Set(partners(deps.machine).map((peer) => peer.id));
      notePeers();
      save();
    },
    stop() {
      phase = 'stopped';
    },
    appended(events) {
      restore.appended(events);
      const config = events.filter((event) => event.stream === 'config');
      const last = config.findLast((event) => event.origin === identity.peerId);
      if (last !== undefined) own = last.seq;
      const others = config.some((event) => event.entity.startsWith('peer_')) && notePeers();
      if (others || last !== undefined || events.some(({ type }) => type === 'log.resumed')) save();
    },
    holdReason,
    isCatchingUp: () => missing !== undefined || restore.isPending(),
    returned() {
      wasAlone = false;
      // The mark accounts for the events that it counts.
      if (own > (marked?.seq ?? 0)) restore.reverted();
    },
    review() {
      if (restore.isPending() && holdReason() === undefined)
        deps.record([resumed(identity.peerId, restore.comparedWith() ?? null)]);
    },
    resume(context) {
      if (holdReason() === undefined) return false;
      // An operator's word replaces an answer that never comes, not one that may still come or has come.
      const obstacle = forkReason() ?? fetchingReason();
      if (obstacle !== undefined) throw cannotChange(obstacle);
      log.append(withReason([resumed(identity.peerId, null)], context.reason, 'local'), context);
      giveUp('an operator declared that no member is left');
      return true;
    },
  };
}
