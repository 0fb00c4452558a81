/** The metrics about members that this host cannot reach. A silent site reports nothing, but its services are in every member's log. */

import { Gauge } from 'prom-client';
import { isLimited } from '../../projections/roles.ts';
import { evidenceOf } from '../../projections/verdict/evidence.ts';
import { storyOf } from '../../projections/verdict/merge.ts';
import { rosterOf } from '../../projections/verdict/roster.ts';
import { isMember } from '../commands/peers.ts';
import { about } from '../health/conditions/of-facts.ts';
import type { ApiContext } from './context.ts';
import { peerStatus } from './resources.ts';
import { siteListOf } from './site-metrics.ts';

/** A branch records no outage of another branch with which it shares no service. */
const watchedPeers = (context: ApiContext) =>
  context.views.peers
    .list()
    .filter((peer) => isMember(peer) && peer.id !== context.identity.peerId)
    .map((peer) => peerStatus(context, peer))
    .filter(({ unrelated }) => !unrelated);

/** The services that enter at an unreachable member, each with the fate that its settings give it. */
function silentServices(context: ApiContext) {
  const { views, identity } = context;
  const own = views.peers.get(identity.peerId);
  const peers = watchedPeers(context).filter(({ state }) => state === 'unreachable');
  if (own === undefined || peers.length === 0 || isLimited(views, own.id)) return [];
  const conditions = peers.map(
    (peer) => ({ code: 'peer-unreachable', severity: 'critical', text: '', ...about('peer', peer) }) as const,
  );
  const members = views.peers.list().map((peer) => ({ ...peer, member: isMember(peer) }));
  const roster = rosterOf(views.services.list(), members, siteListOf(context));
  const { incidents } = storyOf(evidenceOf(roster, [[own.id, { conditions, peers }]]));
  const fates = new Map(incidents.flatMap((one) => one.services.map(({ id, traffic }) => [id, traffic])));
  return views.services.list().flatMap(({ id: service, name, source_peer_id }) => {
    const [site, traffic] = [peers.find(({ id }) => id === source_peer_id)?.name, fates.get(service)];
    return site && traffic ? { service, name, site, traffic } : [];
  });
}

export function registerSilentSiteMetrics(context: ApiContext): void {
  const registers = [context.registry];
  new Gauge({
    name: 'arctic_peer_unreachable',
    help: '1 while this host cannot reach the member, otherwise 0.',
    labelNames: ['peer', 'name'],
    registers,
    collect() {
      this.reset();
      for (const { id: peer, name, state } of watchedPeers(context))
        this.set({ peer, name }, Number(state === 'unreachable'));
    },
  });
  new Gauge({
    name: 'arctic_silent_site_service',
    help: 'On a full member, 1 for the probable traffic state of each service whose entry is unreachable: direct (bypassed, NOT encrypted), refused (rejected), or fallback.',
    labelNames: ['service', 'name', 'site', 'traffic'],
    registers,
    collect() {
      this.reset();
      for (const labels of silentServices(context)) this.set(labels, 1);
    },
  });
  new Gauge({
    name: 'arctic_services_fail_open',
    help: 'Number of services that enter at this host, have no fallback exit, and are bypassed (NOT encrypted) if their exit fails.',
    registers,
    collect() {
      const { views, identity } = context;
      const failOpen = views.services
        .list()
        .filter(({ source_peer_id }) => source_peer_id === identity.peerId)
        .filter(({ on_failure, fallback_peer_ids }) => on_failure === 'direct' && !fallback_peer_ids?.length);
      this.set(failOpen.length);
    },
  });
}
