/** The events of a branch that has joined connected offices, without an agent behind them. */

import type { AnyNewEvent } from '../events/envelope.ts';
import { publicKeyOfSeed } from '../events/proof/ed25519.ts';
import { peerIdOf } from '../events/proof/peer-id.ts';
import { readVersion } from '../src/version.ts';
import type { PeerId } from '../src/vocabulary/brand.ts';
import type { Random } from '../src/vocabulary/clock.ts';
import type { Ids } from '../src/vocabulary/ids.ts';
import { ALL_SITES } from '../src/vocabulary/sites.ts';

export const networkOfBranch = (number: number): string =>
  `10.${100 + (number >> 7)}.${2 * (number & 127)}.0/24`;

/** @param hubs adds the services that 1.11 stored between the sites */
export function closedBranch(
  number: number,
  hubs: readonly [hub: PeerId, standby?: PeerId] | undefined,
  ids: Ids,
  random: Random,
): readonly AnyNewEvent[] {
  const [hub, standby] = hubs ?? [];
  const key = publicKeyOfSeed(random.bytes(32));
  const [peer_id, site_id, name] = [peerIdOf(key), `site_${ids.ulid()}`, `shop${number}`];
  const address = `198.19.${number >> 6}.${4 * (number & 63) + 2}:8080`;
  const event = (type: string, entity: string, data: object) => ({ type, entity, data }) as AnyNewEvent;
  function link(called: string, source_peer_id: PeerId, target_peer_id: PeerId, dest_site_id: string) {
    const [service_id, route] = [`svc_${ids.ulid()}`, `rte_${ids.ulid()}`];
    const isOfStandby = source_peer_id === standby;
    return [
      event('service.created', service_id, {
        name: called,
        source_peer_id,
        target_peer_id,
        transport_type: 'auto',
        on_failure: 'reject',
        bandwidth_limit_mbps: 0,
        desired_ipv4_cidr: null,
        desired_ipv6_cidr: null,
        fully_transparent: false,
        requires_interface: false,
      }),
      ...(standby && !isOfStandby
        ? [event('service.fallbacks_set', service_id, { fallback_peer_ids: [standby] })]
        : []),
      event('service.keep_source_set', service_id, { keep_source: true }),
      event('route.include_local_set', `routes:${service_id}`, {
        include_local: false,
        routes: [route],
        service_id,
      }),
      event('route.site_added', route, {
        service_id,
        dest_site_id,
        number: 1,
        priority: isOfStandby ? 1 : 0,
        except_cidrs: [],
        dest_cidr: null,
        ports: null,
        protocol: null,
        source_cidr: null,
        source_site_id: null,
      }),
    ];
  }
  const public_key = Buffer.from(key).toString('base64');
  return [
    event('peer.admitted', peer_id, {
      address,
      endpoints: [`https://${address}`],
      name,
      peer_id,
      public_key,
    }),
    event('peer.limited', peer_id, { last_seq: 0, reach: [] }),
    event('peer.updated', peer_id, { version: readVersion() }),
    event('site.created', site_id, { name }),
    event('peer.site_set', peer_id, { site_id }),
    event('peer.client_networks_set', peer_id, { client_networks: [networkOfBranch(number)] }),
    ...(hub ? link(`${name}-hq`, peer_id, hub, ALL_SITES) : []),
    ...(hub ? link(`hq-${name}`, hub, peer_id, site_id) : []),
    ...(standby ? link(`dr-${name}`, standby, peer_id, site_id) : []),
  ];
}
