/** The way of the traffic from a branch to another branch, and the reason for it. */

/** The cluster's setting: whether branches look for a direct path by themselves. */
export const DIRECT_PATHS = ['auto', 'off'] as const;
export type DirectPaths = (typeof DIRECT_PATHS)[number];

export const WAY_REASONS = {
  better: 'it is at least as good as the way through the hub',
  quiet: 'the sites have had no traffic lately',
  searching: 'the gateways are looking for a direct path',
  not_found: 'the gateways found no direct path, as behind two NATs with random ports',
  no_tcp: 'the direct path passes the tunnel, but neither KCP nor TCP',
  failed: 'the direct path has stopped responding',
  recovering: 'the direct path responds, but has yet to prove stable',
  lossy: 'the direct path loses more packets',
  slower: 'the direct path is slower',
  full: 'a gateway already has as many direct paths as it may hold',
  off: 'direct paths are turned off',
  apart: 'the branches are kept apart',
  limited: 'a connection between one of the sites and the hub has a bandwidth limit',
  uplinks: 'a gateway has several uplinks, and a direct path would use only one',
} as const;

export type WayReason = keyof typeof WAY_REASONS;

/** `better` is the only reason for a direct path. */
export const wayOf = (reason: WayReason): 'direct' | 'hub' => (reason === 'better' ? 'direct' : 'hub');

/** A later release may record a reason that this one does not know. */
export const wayText = (reason: string): string =>
  reason === 'better'
    ? 'takes a direct path'
    : `takes the hub: ${Object.hasOwn(WAY_REASONS, reason) ? WAY_REASONS[reason as WayReason] : reason}`;

/** What a gateway has observed about its way to another site. */
export interface SiteWay {
  readonly site_id: string;
  /** That site's gateway. */
  readonly peer_id: string;
  readonly reason: WayReason;
  readonly since: string;
  /** Of the direct path, while it responds. The loss is that of a round trip, from 0 to 1. */
  readonly rtt_ms: number | null;
  readonly loss: number | null;
  /** The sum of both gateways' round trips to the hub. */
  readonly hub_rtt_ms: number | null;
}
