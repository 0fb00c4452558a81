/** Finds the addresses that the entries of services with `keep_source` may show behind an exit. Pure. */
import type { Cidr, PeerId } from '../../src/vocabulary/brand.ts';
import { type Bits, bitsOf } from '../../src/vocabulary/net/cidr.ts';
import { sha256 } from '../digest.ts';
import type { Views } from '../views.ts';
import { exitsOf, isCarried } from './relevant.ts';

type Sites = Pick<Views, 'peers' | 'services'>;

/** A client network of a peer. */
export interface Claim {
  readonly owner: PeerId;
  readonly cidr: Cidr;
}

/** The exit refuses a network that comes through `entry`, because it knows the `rival`. */
export interface Conflict extends Claim {
  readonly entry: PeerId;
  readonly rival: Claim;
}

const claimsOf = ({ peers }: Sites, owner: PeerId): readonly Claim[] =>
  (peers.get(owner)?.client_networks ?? []).map((cidr) => ({ owner, cidr: cidr as Cidr }));

/** The gateways of one site share their networks. */
const siteOf = ({ peers }: Sites, peer: PeerId | undefined) => (peer && peers.get(peer)?.site_id) ?? peer;

/** The result gives the entries that lead to an exit, those of the oldest services first. */
export function feedersIn(views: Sites): (exit: PeerId) => readonly PeerId[] {
  const pairs = views.services
    .list()
    .filter((service) => service.keep_source && isCarried(views, service))
    .flatMap((service) => exitsOf(views, service).map((exit) => ({ exit, entry: service.source_peer_id })));
  const byExit = Map.groupBy(pairs, ({ exit }) => exit);
  return (exit) => [...new Set(byExit.get(exit)?.map(({ entry }) => entry))];
}

/** The entry's own networks come first. A full member is also trusted with those of the sites that it carries on as a hub. */
export function claimsBehind(views: Sites, entry: PeerId, exit?: PeerId, feedersOf = feedersIn(views)) {
  const sites = new Set([entry]);
  for (const site of sites)
    if (views.peers.get(site)?.role === undefined)
      for (const feeder of feedersOf(site))
        if (siteOf(views, feeder) !== siteOf(views, exit)) sites.add(feeder);
  const gateways = Map.groupBy(sites, (peer) => siteOf(views, peer));
  return [...gateways.values()].flatMap(([first]) => (first ? claimsOf(views, first) : []));
}

const widerThan = (bits: Bits): readonly Bits[] => Array.from(bits, (_, at) => bits.slice(0, at + 1));

/**
 * No two sites may have the same network, and the networks of two entries may not overlap. A hub's or the exit's own network may
 * contain that of a site. Two halves of a partition can each grant a network, and the older service then keeps it.
 */
export function keptSourcesAt(views: Sites, exit: PeerId, feedersOf = feedersIn(views)) {
  const sources = new Map<PeerId, readonly Cidr[]>();
  const conflicts: Conflict[] = [];
  const known = new Map(claimsOf(views, exit).map((claim) => [claim.cidr, claim]));
  /** The own networks of the earlier entries, and all networks that contain one of those. */
  const [taken, around] = [new Map<Bits, Claim>(), new Map<Bits, Claim>()];
  /** A hub shows the addresses of its branches anyway, so its summary may contain a branch that also comes directly. */
  const isHubOf = (hub: PeerId, branch: PeerId): boolean =>
    [hub, branch].every((peer) => views.peers.get(peer)?.site_id !== undefined) &&
    views.peers.get(hub)?.role === undefined &&
    feedersOf(hub).includes(branch);
  function overlapOf(entry: PeerId, bits: Bits): Claim | undefined {
    const inner = around.get(bits);
    if (inner && !isHubOf(entry, inner.owner)) return inner;
    const outer = widerThan(bits).flatMap((one) => taken.get(one) ?? []);
    return outer.find(({ owner }) => !isHubOf(owner, entry));
  }

  for (const entry of feedersOf(exit)) {
    const granted = claimsBehind(views, entry, exit, feedersOf).filter((claim) => {
      const same = known.get(claim.cidr);
      const overlap = claim.owner === entry ? overlapOf(entry, bitsOf(claim.cidr)) : undefined;
      const rival = [same, overlap].find(
        (one) => one && siteOf(views, one.owner) !== siteOf(views, claim.owner),
      );
      if (rival === undefined) known.set(claim.cidr, claim);
      else conflicts.push({ ...claim, entry, rival });
      return rival === undefined;
    });
    for (const claim of granted.filter(({ owner }) => owner === entry)) {
      taken.set(bitsOf(claim.cidr), claim);
      for (const bits of widerThan(bitsOf(claim.cidr))) around.set(bits, claim);
    }
    sources.set(
      entry,
      granted.map(({ cidr }) => cidr),
    );
  }
  return { sources, conflicts };
}

const digests = new WeakMap<readonly string[], string>();

/** Stands for a list of sources in digests and comparisons. Hundreds of a hub's services have the same long list. */
export function sourcesDigest(sources: readonly string[]): string {
  const digest = digests.get(sources) ?? sha256(sources.join());
  digests.set(sources, digest);
  return digest;
}

export function conflictText({ peers }: Pick<Sites, 'peers'>, { owner, cidr, rival }: Conflict): string {
  const [one, other] = [owner, rival.owner].map((id) => peers.get(id)?.name ?? id);
  return `the client network ${cidr} of ${one} overlaps ${rival.cidr} of ${other}`;
}
