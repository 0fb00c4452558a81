/** The effect of a change on traffic, as the API and `--json` give it. projections/effect works it out. */
import type { Protocol } from './net/route-choice.ts';

/**
 * Gravest first.
 * - `unencrypted`: it goes directly, or leaves a hub that carried it on.
 * - `unguarded`: it is still carried, but no longer with `reject` all the way.
 * - `moved`: it takes another exit.
 * - `allowed`: an access rule no longer refuses it on its site's own uplink.
 * - `failover`: only its fallback exits, its `on_failure` or its use of standby uplinks differ.
 */
export const EFFECT_KINDS = [
  'unencrypted',
  'unguarded',
  'refused',
  'moved',
  'carried',
  'allowed',
  'failover',
] as const;
export type EffectKind = (typeof EFFECT_KINDS)[number];

export interface Named {
  readonly id: string;
  readonly name: string;
}

/** A service that takes the traffic. */
export interface Hop {
  readonly service: Named;
  /** Null for a route that is only planned. */
  readonly route: number | null;
  /** In order of preference; empty for a stopped service. */
  readonly exits: readonly Named[];
  readonly on_failure: 'direct' | 'reject';
  readonly use_standby?: false;
}

/** The handling of new traffic while all hosts work. Each hop after the first is a service of a hub. */
export interface Fate {
  readonly outcome: 'direct' | 'carried' | 'refused';
  readonly hops: readonly Hop[];
  /** The access rule that refuses the traffic at its entry. A planned or derived rule has no number. */
  readonly denied_by?: { readonly id: number | null; readonly key: string };
}

export interface Flows {
  readonly source_cidr: string;
  readonly dest_cidr: string;
  /** Null: all. */
  readonly protocols:
    | readonly { readonly protocol: Protocol | 'other'; readonly ports: string | null }[]
    | null;
}

/** The measured use of a route at its entry. */
export interface RouteUsage {
  /** Payload in both directions, today and on the six days before. */
  readonly bytes: number;
  /** The part of those days that was measured. */
  readonly measured_seconds: number;
  readonly last_used_at: string | null;
  /** For so long the route has certainly carried nothing. */
  readonly unused_seconds: number;
}

/** No flow is in two of them. */
export interface FateChange extends Flows {
  readonly kind: EffectKind;
  readonly entry: Named;
  /** The first of the parts that other routes or the entry's own networks take. */
  readonly except: readonly Flows[];
  readonly except_count: number;
  readonly before: Fate;
  readonly after: Fate;
  /** Of the whole route that takes the traffic before. The command line adds it. Null: unknown. */
  readonly usage?: RouteUsage | null;
}

/** All changes of one kind are of traffic between these sites. */
export interface BetweenSites {
  readonly kind: EffectKind;
  readonly site_count: number;
  /** The name of a site that is an end of each change. */
  readonly common_site: string | null;
}

export interface Effect {
  /** False if the routes overlap in so many ways that the search was ended. */
  readonly complete: boolean;
  readonly counts: Readonly<Record<EffectKind, number>>;
  /** The first ones, gravest first. */
  readonly changes: readonly FateChange[];
  readonly between_sites: readonly BetweenSites[];
  /** The gateways of so many new branches had no route before, and their own traffic is neither counted nor listed. */
  readonly omitted_gateways?: number;
  /** So many branches lose or gain the use of direct paths. Absent if none does. */
  readonly direct_paths?: { readonly ended: number; readonly allowed: number };
  /** These hosts were taken to have no networks of their own. */
  readonly unknown_networks: readonly Named[];
}

/** Whether traffic loses its encryption or the guarantee of it. */
export const exposes = ({ counts }: Effect): boolean => counts.unencrypted + counts.unguarded > 0;
