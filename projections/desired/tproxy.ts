import { createHash } from 'node:crypto';
import { forEachOf, type Work } from '../../src/scheduling/slices.ts';
import type { Cidr, PeerId } from '../../src/vocabulary/brand.ts';
import { choiceOf, choiceSuffix, isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { hiddenAt, secondPrefixes } from '../sites/mappings.ts';
import { unrankedMatches } from '../sites/matches.ts';
import { connectionOf } from '../sites/stored-connections.ts';
import { relaysOf } from '../sites/table.ts';
import type { ServiceView, Views } from '../views.ts';
import type { DesiredServices, DesiredTproxyService, ListedState, Prefixes } from './contract.ts';
import { claimsBehind, keptSourcesAt } from './kept-sources.ts';
import type { ServiceMarks } from './marks.ts';
import { matchesTraffic } from './precedence.ts';
import { exitsOf, type Relevant } from './relevant.ts';
import { treatmentOf } from './treatment.ts';

/** The host's programs get its address in the first of these networks that has one, so a second prefix comes last. */
function shownBy(views: Views, local: PeerId): readonly Cidr[] {
  const site = views.sites().get(views.peers.get(local)?.site_id);
  const [seconds, isHidden] = [secondPrefixes(site).map(({ seen }) => seen), hiddenAt(site)];
  const claimed = claimsBehind(views, local).map(({ cidr }) => cidr);
  return [...claimed.filter((cidr) => !seconds.includes(cidr) && !isHidden(cidr)), ...seconds];
}

/** The services that the TCP engine carries. */
export function tproxyServices(
  views: Views,
  relevant: Relevant,
  marks: ServiceMarks,
  local: PeerId,
): DesiredServices['tproxy'] {
  const keeps = ({ keep_source }: ServiceView) => keep_source;
  const shown = relevant.entries.some(keeps) ? shownBy(views, local) : [];
  const granted = relevant.exits.some(keeps) ? keptSourcesAt(views, local).sources : undefined;
  const common = (service: ServiceView, peer: PeerId): DesiredTproxyService => ({
    service_id: service.id,
    ...(service.counts_for && { counts_for: service.counts_for }),
    name: service.name,
    mark: marks.get(service.id) ?? 0,
    peer_id: peer,
    transport_type: service.transport_type,
    fully_transparent: service.fully_transparent,
    ...(service.keep_source && {
      kept_sources: service.source_peer_id === local ? shown : (granted?.get(service.source_peer_id) ?? []),
    }),
    bandwidth_limit_mbps: service.bandwidth_limit_mbps,
    ...treatmentOf(service),
  });
  return {
    entries: relevant.entries.map((service) => {
      const [first = service.target_peer_id, ...others] = exitsOf(views, service);
      const link = service.keep_source && others.length > 0 ? connectionOf(views, service) : undefined;
      const relays = link ? relaysOf(views.sites(), link).filter((peer) => others.includes(peer)) : [];
      return {
        ...common(service, first),
        ...(others.length > 0 && { standby_peer_ids: others }),
        ...(relays.length > 0 && { relay_peer_ids: relays }),
      };
    }),
    exits: relevant.exits.map((service) => ({
      ...common(service, service.source_peer_id),
      ...(service.requires_interface ? { has_interface: true } : {}),
    })),
  };
}

/** An exit's destinations follow from the log alone. The interface of a service is listed as a pair without prefixes. */
export function* listDestinations(
  views: Views,
  services: DesiredServices['tproxy'],
): Work<ListedState['tproxy']> {
  const exits = [];
  /** The connection of each branch lists the networks of all sites. */
  const shared = new Map<Prefixes['dest_cidr'], Prefixes>();
  for (const { has_interface, ...exit } of services.exits) {
    const destinations: Prefixes[] = has_interface ? [{ source_cidr: null, dest_cidr: null }] : [];
    yield* forEachOf(views.routes.ofService(exit.service_id), (route) => {
      for (const match of unrankedMatches(views, route).filter(matchesTraffic)) {
        const { source_cidr, dest_cidr } = match;
        const one = { source_cidr, dest_cidr, ...choiceOf(match) };
        const isShared = route.is_derived && source_cidr === null && !isNarrowed(match);
        destinations.push(isShared ? shared.getOrInsert(dest_cidr, one) : one);
      }
    });
    exits.push({ ...exit, destinations });
    yield;
  }
  return { entries: services.entries, exits };
}

export function* tproxyDigest({ entries, exits }: ListedState['tproxy']): Work<string> {
  const hash = createHash('sha256').update(JSON.stringify(entries));
  for (const { destinations, ...exit } of exits) {
    hash.update(JSON.stringify(exit));
    yield* forEachOf(destinations, (one) =>
      hash.update(`${one.source_cidr} ${one.dest_cidr}${choiceSuffix(one)} `),
    );
    yield;
  }
  return hash.digest('hex');
}
