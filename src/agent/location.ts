/** Keeps the recorded address of this peer true: announces a move, adopts the address of a NAT, and recognises a clone. */
import { isDeepStrictEqual } from 'node:util';
import { isPrivateAddress } from '../../projections/desired/public-address.ts';
import type { PeerView } from '../../projections/views.ts';
import { decideAdoption } from '../commands/adoption.ts';
import { decideMove } from '../commands/move.ts';
import { declaredIn } from '../commands/own-address.ts';
import { isMember } from '../commands/peers.ts';
import type { Observed } from '../desired-state/contract.ts';
import type { GossipService } from '../gossip/gossip.ts';
import { addressesOf, chooseAddress, findAddress, type HostAddress } from '../host/address.ts';
import { calling } from '../scheduling/slices.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { formatAddress, splitAddress } from '../vocabulary/net/address.ts';
import type { Core } from './core.ts';

/** Lets the route follow a new address, and a burst of changed paths end. */
const SETTLE_MS = 100;
/** Doubles with each review that cannot finish. */
const RETRY_MS = 250;
const REVIEW_MS = 30_000;
/** Wait for an answer from the recorded address or from a member: three round trips of a satellite link. */
const ANSWER_MS = 2_000;
/** A DHCP client or a restarting VPN usually brings an address back sooner. */
const SUBSTITUTE_AFTER_MS = 5_000;

/** Wait before an adopted address is replaced, so that every member has had the time to confirm it. */
const REPLACE_AFTER_MS = 10_000;

/** Kept in the database, so backups and clones have it too. */
interface Memory {
  /** The recorded address when it was last found on this host. */
  readonly own?: string;
  /** See `chooseAddress`. */
  readonly home?: HostAddress;
  /** The `situation` in which no other agent answered at the recorded address; spares a host behind a NAT the wait at a start. */
  readonly checked?: string;
}
const MEMORY_KEY = 'own_address';

export interface Location {
  /** `host:port` for bootstrap and for new peers; the host's name while it has no address. */
  address(): string;
  /** The address that replaces the recorded one, if this host has lost that. See `chooseAddress` for a substitute. */
  replacement(): { readonly address: string; readonly isSubstitute: boolean } | undefined;
  /** A newcomer may replace only a private address that the agent has found by itself. */
  keepsAddress(): boolean;
  /** Once true it stays true until a restart, so a reboot of the original does not hand its identity over. */
  readonly isClone: Observed<boolean>;
  /** False while this host may still turn out to be a clone. */
  isConfirmed(): boolean;
  /** Looks for the original before the agent touches the kernel or greets a member. */
  checkAtStart(): Promise<void>;
  /** A member answers, and connections wait: a review that could not finish is repeated now. */
  hurry(): void;
  start(): void;
  stop(): void;
}

export function createLocation(core: Core, gossip: GossipService): Location {
  const { settings, logger, clock, identity, log, projections, views, isClone } = core;
  let addresses = addressesOf(core.host.current(), settings.parentInterface);
  let memory: Memory = JSON.parse(log.meta.get(MEMORY_KEY) ?? '{}');
  let confirmed: string | undefined;
  let ownSeenAt = clock.monotonic();
  let disputedSince: number | undefined;
  let retryMs = RETRY_MS;
  let stopped = false;
  let reviews = Promise.resolve();
  let woken = false;
  let unfinished = false;
  /** The line may have returned too late for the search of a review that is under way. */
  let lateSearch: Promise<void> | undefined;
  let cancel = (): void => {};
  let unwatch = (): void => {};
  let unfollow = (): void => {};

  const self = () => views.peers.get(identity.peerId);
  const recorded = () => self()?.address ?? '';
  const recordedHere = () => findAddress(addresses, splitAddress(recorded()).host);
  const usableHere = () => (recordedHere()?.deprecated ? undefined : recordedHere());
  const sources = () => `${usableHere()?.host} ${addresses.uplink[0]?.host}`;
  const situation = () => `${recorded()} ${sources()}`;

  function remember(more: Memory): void {
    const before = JSON.stringify(memory);
    memory = { ...memory, ...more };
    try {
      if (JSON.stringify(memory) !== before) log.meta.set(MEMORY_KEY, JSON.stringify(memory));
    } catch (error) {
      logger.warn({ err: error }, 'could not save the address of this host');
    }
  }

  /** A DNS name or a NAT address never was. Earlier addresses count too: an outdated compose file brings them back. */
  const wasOwn = ({ id, address }: PeerView): boolean =>
    memory.own === address ||
    log
      .read({ entity: id, types: ['peer.moved'] })
      .some(({ type, data }) => type === 'peer.moved' && (data.from === address || data.to === address));

  const wasAdmittedAt = ({ id, address }: PeerView): boolean =>
    log
      .read({ entity: id, types: ['peer.admitted'] })
      .some(({ type, data }) => type === 'peer.admitted' && data.address === address);

  const declared = () =>
    declaredIn(log.read({ entity: identity.peerId, types: ['peer.updated', 'peer.admitted'] }));

  const replacement: Location['replacement'] = () => {
    const [peer, { home }] = [self(), memory];
    if (peer === undefined || home === undefined || recordedHere() !== undefined) return undefined;
    if (peer.inside_address !== undefined || !wasOwn(peer)) return undefined;
    const { host, port } = splitAddress(peer.address);
    const next = chooseAddress(addresses, host, home);
    if (next === undefined) return undefined;
    const address = formatAddress({ host: next.address.host, port });
    // A router may have taken the advertised address over, and forward it.
    const isForwarded =
      settings.advertiseAddress === peer.address &&
      !isPrivateAddress(peer.address) &&
      isPrivateAddress(address);
    return isForwarded ? undefined : { address, isSubstitute: next.isSubstitute };
  };

  async function findOriginal(): Promise<void> {
    if (!(await gossip.findOriginal(ANSWER_MS)) || stopped || isClone.current()) return;
    logger.error(
      { address: recorded() },
      "this host is a clone of a running peer and stays inactive; see 'arctic doctor'",
    );
    remember({ checked: '' });
    isClone.set(true);
  }

  /** Silence at the recorded address counts only if a member answers meanwhile: the network may not be up yet. */
  async function confirm(): Promise<boolean> {
    const [asked, since] = [situation(), clock.now()];
    await Promise.all([findOriginal(), confirmed === asked || gossip.sync(ANSWER_MS)]);
    await lateSearch;
    if (stopped || isClone.current()) return false;
    const others = views.peers.list().filter((peer) => isMember(peer) && peer.id !== identity.peerId);
    if (
      others.length === 0 ||
      others.some(({ id }) => Date.parse(gossip.observed(id).last_seen_at ?? '') >= since)
    ) {
      confirmed = asked;
      remember({ checked: asked });
    }
    return confirmed === situation();
  }

  /** False: to be repeated soon. */
  async function review(): Promise<boolean> {
    const before = sources();
    if (usableHere() !== undefined) ownSeenAt = clock.monotonic();
    const former = addresses;
    addresses = addressesOf(core.host.current(), settings.parentInterface);
    // A member that reached an address of this host has passed no NAT, also when the host has lost that address since.
    gossip.forgetSightings(
      (host) => findAddress(former, host) !== undefined && findAddress(addresses, host) === undefined,
    );
    if (stopped || !isMember(self())) return true;
    if (sources() !== before) gossip.reconnect();
    // A clone keeps asking, so that the original keeps reporting it.
    if ((isClone.current() || recordedHere() === undefined) && !(await confirm())) return isClone.current();

    return log.writes.run(calling(() => followAddress() && followNat()));
  }

  /** Adopts the address at which members reach this host. False: to be repeated soon. */
  function followNat(): boolean {
    const peer = self();
    if (stopped || peer === undefined) return true;
    const written = declared();
    const advertised = settings.advertiseAddress ?? written;
    const events = decideAdoption(peer, {
      sightings: gossip.sightings(),
      isOwn: (host) => findAddress(addresses, host) !== undefined,
      uplink: addresses.uplink[0]?.host,
      advertised,
    });
    // An operator's later word outranks ADVERTISE_ADDRESS.
    if (events.length === 0 || (written ?? advertised) !== advertised) {
      disputedSince = undefined;
      return true;
    }
    disputedSince ??= clock.monotonic();
    if (peer.inside_address !== undefined && clock.monotonic() - disputedSince < REPLACE_AFTER_MS)
      return false;
    // The announcement of a new ADVERTISE_ADDRESS comes first.
    if ((settings.advertiseAddress ?? peer.address) !== peer.address && !wasAdmittedAt(peer)) return true;
    if (gossip.holdReason() !== undefined) return false;
    disputedSince = undefined;
    core.record(events);
    logger.info(
      { from: peer.address, to: recorded() },
      'announced the address at which members reach this host',
    );
    void gossip.sync();
    return true;
  }

  /** Announces a new address. False: to be repeated soon. */
  function followAddress(): boolean {
    if (stopped) return true;
    const peer = self();
    const { home } = memory;
    if (peer === undefined || home === undefined || settings.advertiseAddress !== undefined || !wasOwn(peer))
      return true;
    if (peer.inside_address !== undefined) return true;
    const next = chooseAddress(addresses, splitAddress(peer.address).host, home);
    if (next === undefined) return false;
    if (next.address === recordedHere()) return true;
    if (next.isSubstitute && clock.monotonic() - ownSeenAt < SUBSTITUTE_AFTER_MS) return false;
    if (gossip.holdReason() !== undefined) return false;
    core.record(decideMove(peer, next.address.host).events);
    remember({ own: recorded(), home: next.isSubstitute ? home : next.address });
    logger.info({ from: peer.address, to: recorded() }, 'announced the new address of this host');
    void gossip.sync();
    return true;
  }

  function noteOwn(): void {
    const here = recordedHere();
    if (here !== undefined && memory.own !== recorded()) remember({ own: recorded(), home: here });
  }

  async function reviewAndWait(): Promise<void> {
    woken = false;
    if (stopped) return;
    const finished = await review().catch((error: unknown) => {
      const cause = error instanceof ArcticError ? { reason: error.message } : { err: error };
      if (!stopped) logger.warn(cause, 'could not follow the address of this host');
      return false;
    });
    unfinished = !finished;
    lateSearch = undefined;
    if (stopped) return;
    noteOwn();
    if (woken) return;
    retryMs = finished ? RETRY_MS : Math.min(REVIEW_MS, 2 * retryMs);
    schedule(finished ? REVIEW_MS : retryMs);
  }

  function schedule(ms: number): void {
    cancel();
    cancel = clock.after(ms, () => {
      reviews = reviews.then(reviewAndWait);
    });
  }

  function wake(): void {
    if (woken) return;
    woken = true;
    retryMs = RETRY_MS;
    schedule(SETTLE_MS);
  }

  let known = recorded();
  function onChanged(name: string): void {
    if (name !== 'peers' || recorded() === known) return;
    known = recorded();
    noteOwn();
    wake();
  }

  return {
    isClone,
    address: () =>
      settings.advertiseAddress ??
      formatAddress({
        host: (usableHere() ?? addresses.uplink[0])?.host ?? core.platform.hostname(),
        port: settings.apiPort,
      }),
    replacement,
    keepsAddress: () =>
      !isPrivateAddress(recorded()) || (settings.advertiseAddress ?? declared()) !== undefined,
    isConfirmed: () => recordedHere() !== undefined || confirmed === situation(),
    async checkAtStart() {
      if (isMember(self()) && recordedHere() === undefined && memory.checked !== situation())
        await findOriginal();
    },
    hurry() {
      if (!unfinished) return;
      lateSearch ??= findOriginal();
      wake();
    },
    start() {
      let seen = core.host.current().addresses;
      unwatch = core.host.subscribe((snapshot) => {
        if (!isDeepStrictEqual(snapshot.addresses, seen)) wake();
        seen = snapshot.addresses;
      });
      unfollow = gossip.onPathsChanged(wake);
      projections.bus.on('changed', onChanged);
      noteOwn();
      wake();
    },
    stop() {
      stopped = true;
      cancel();
      unwatch();
      unfollow();
      projections.bus.off('changed', onChanged);
    },
  };
}
