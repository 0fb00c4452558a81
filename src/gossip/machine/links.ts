import type { PeerView } from '../../../projections/views.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { PeerReason } from '../../vocabulary/reasons/peer.ts';
import type { State } from '../messages.ts';
import type { MachineDeps } from './core.ts';
import type { Gap } from './gap.ts';
import { Known } from './known.ts';
import type { Skew } from './skew.ts';
import type { Tip } from './tips.ts';

/** See hints.ts. */
export interface Hints {
  /** `host:port`, the newest first. */
  readonly addresses: readonly string[];
  /** The one at which the peer answered the last dial. */
  readonly proved?: string | undefined;
}

/** What this host knows of its relation with one peer. It has the facts that several parts share; each part keeps its own state itself. */
export interface Link {
  readonly peer: PeerId;
  /** `suspect` is still `active` for everybody else: silence that is being looked into. */
  state: 'pending' | 'active' | 'suspect' | 'unreachable';
  reason: PeerReason | null;
  /** Wall and monotonic time of the last authentic word of the peer. */
  lastSeenAt: number | undefined;
  heardAt: number | undefined;
  /** Monotonic time of this run's first try. The silence of a peer that was never heard counts from then. */
  awaitedAt: number | undefined;
  /** Monotonic time of the last request that the peer itself opened: proof that it can reach this host. */
  inboundAt: number | undefined;
  /** Monotonic time of the first offer that the peer has taken since then. */
  offeredAt: number | undefined;
  /** This host is pulling one range after another from the peer. */
  isFetching?: boolean;
  /** The peer itself answered this host's last dial; else `dialFault` says why not. */
  direct: boolean;
  dialFault: PeerReason | undefined;
  /** The last way of this host's own to the peer, and when it was open (monotonic ms). */
  lastWay: { readonly by: 'direct' | 'held'; readonly at: number } | undefined;
  /** Since when the peer says that it cannot dial this host (monotonic ms), and whether this host holds connections for it. */
  holdAskedAt: number | undefined;
  holds: boolean;
  /** When the peer last said that it has no such connection (monotonic ms). */
  spentAt: number;
  /** Members that pass connections on to the peer while this host has no way of its own. */
  through: readonly PeerId[];
  /** Their last heartbeats still say so. */
  isVouched: boolean;
  /** Monotonic times until which their word counts, and until which this host waits for their first word. */
  vouchedUntil: number;
  undecidedUntil: number;
  /** The peer counts as unreachable. One that a member reaches does not, unless a service needs it. */
  lost: boolean;
  /** The log's last word on the peer in this run. */
  recorded: 'contact' | 'loss' | undefined;
  /** The join found that the peer cannot open connections to this host. */
  oneWay: boolean;
  suspectSince: number | undefined;
  /** When another member last vouched for it. */
  vouchedAt: number | undefined;
  /** The estimate of skew.ts. */
  skew: Skew['ms'];
  /** Session the peer said it no longer knows; replaced as soon as a handshake gives another. */
  stale: string | undefined;
  /** The key that the peer proved in the handshake of its sessions. */
  provenKey: string | undefined;
  /** Fingerprint of that of its API, as it said in that handshake. */
  certificate: string | undefined;
  /** Monotonic time since which the pair needs no session (pairing.ts). This host then only answers, and soon drops the link. */
  idleSince: number | undefined;
  /** A hub has introduced the two for a direct path (introductions.ts). */
  isMet?: boolean;
  /** A handshake of ours is under way. */
  shaking: boolean;
  /** A handshake is due although the session is still good. */
  renew: boolean;
  tries: number;
  /** Monotonic time before which no handshake is started. */
  nextTryAt: number;
  /** The first attempt of this run has ended, one way or the other. */
  attempted: boolean;
  /** Both logs were compared in this run, and what this host lacked was fetched. */
  compared: boolean;
  /** How many of this host's events the peer held at the last handshake, whether they stand or not. */
  heldOfOurs: number;
  /** Monotonic time until which a limited member's word for more of them keeps this host from writing. Set once in a run. */
  claimsUntil: number | undefined;
  /** Whether those events are a beginning of this host's own history (copies.ts), and else the first that is not. */
  copy: 'unchecked' | 'same' | 'other';
  partsAt: Tip | undefined;
  /** Monotonic time since which the peer's tips show a fork of this host's own history. */
  disputesSince: number | undefined;
  pinging: boolean;
  nextPingAt: number;
  /** The peer refused the last handshake for a reason that a repetition does not change. */
  refused: boolean;
  /** Endpoint that answered last: tried first. */
  lastEndpoint: string | undefined;
  /** See former-endpoints.ts. */
  formerEndpoint: string | undefined;
  hints: Hints;
  /** Address and endpoints at the last look, to notice an update. */
  endpointsKey: string;
  /** What the peer held by its last word. */
  readonly known: Known;
  remote: State | undefined;
  gap: Gap | undefined;
  /** Monotonic time since which every heartbeat has shown another history than this host's. */
  differsSince: number | undefined;
  /** Former members of which the peer counts other events than this host, and since when that is seen (monotonic ms). */
  disputes: ReadonlyMap<PeerId, number>;
}

/** A thousand links are a thousand times all this, so what is mostly empty is shared. */
const NONE: ReadonlyMap<PeerId, number> = new Map();

export const NOBODY: readonly PeerId[] = [];

export const NO_HINTS: Hints = { addresses: [] };

export const createLink = (peer: PeerId): Link => ({
  peer,
  state: 'pending',
  reason: null,
  lastSeenAt: undefined,
  heardAt: undefined,
  awaitedAt: undefined,
  inboundAt: undefined,
  offeredAt: undefined,
  direct: false,
  dialFault: undefined,
  lastWay: undefined,
  holdAskedAt: undefined,
  spentAt: Number.NEGATIVE_INFINITY,
  holds: false,
  through: NOBODY,
  isVouched: false,
  vouchedUntil: 0,
  undecidedUntil: 0,
  lost: false,
  recorded: undefined,
  oneWay: false,
  suspectSince: undefined,
  vouchedAt: undefined,
  skew: undefined,
  stale: undefined,
  provenKey: undefined,
  certificate: undefined,
  idleSince: undefined,
  shaking: false,
  renew: false,
  tries: 0,
  nextTryAt: 0,
  attempted: false,
  compared: false,
  heldOfOurs: 0,
  claimsUntil: undefined,
  copy: 'unchecked',
  partsAt: undefined,
  disputesSince: undefined,
  pinging: false,
  nextPingAt: 0,
  refused: false,
  lastEndpoint: undefined,
  formerEndpoint: undefined,
  hints: NO_HINTS,
  endpointsKey: '',
  known: new Known(),
  remote: undefined,
  gap: undefined,
  differsSince: undefined,
  disputes: NONE,
});

/** URLs of a peer in the order to try: the last good one, a proved hint, its configured ones, its address, then the other hints. */
export function endpointsOf(view: PeerView | undefined, { lastEndpoint: lastGood, hints }: Link): string[] {
  const listed = view === undefined ? [] : [...view.endpoints, ...addressEndpoints(view.address)];
  if (hints.proved !== undefined) listed.unshift(...addressEndpoints(hints.proved));
  listed.push(...hints.addresses.flatMap(addressEndpoints));
  return [...new Set(lastGood !== undefined && listed.includes(lastGood) ? [lastGood, ...listed] : listed)];
}

/** TLS hides the handshake's first messages from observers. An agent of 1.11 may lack it, and gossip seals the rest itself. */
export const addressEndpoints = (address: string): string[] => [`https://${address}`, `http://${address}`];

/** Its session only gives keys to a direct path. Neither end may be able to dial the other, so it carries no gossip. */
export const isOnlyMet = ({ isMet, idleSince }: Link): boolean => isMet === true && idleSince !== undefined;

export const isPresent = ({ state }: Link): boolean => state === 'active' || state === 'suspect';

/** The pair keeps its session. A visit (visits.ts) would never end if a witness's requests used it. */
export const mayWitness = ({ state, idleSince }: Link): boolean =>
  state === 'active' && idleSince === undefined;

export const isPartner = (view: PeerView | undefined): boolean =>
  view?.membership === 'member' || view?.membership === 'set_aside';

/** All peers this host exchanges events with. A peer set aside by the node cap still learns why. */
export function partners(deps: MachineDeps): PeerView[] {
  const { peerId } = deps.identity;
  // Out of the cluster ourselves, by our own decision or another's: there is nobody to talk to.
  if (!isPartner(deps.views.peers.get(peerId))) return [];
  return deps.views.peers
    .list()
    .filter((view) => view.id !== peerId && isPartner(view) && !deps.locksOut?.(view.id));
}

/** Fisher-Yates with the given randomness; `count` distinct elements. */
export function sample<T>(items: readonly T[], count: number, fraction: () => number): T[] {
  const pool = [...items];
  const taken: T[] = [];
  while (taken.length < count && pool.length > 0) {
    const [one] = pool.splice(Math.floor(fraction() * pool.length), 1);
    if (one !== undefined) taken.push(one);
  }
  return taken;
}
