import { isDeepStrictEqual } from 'node:util';
import { isCidr } from '../../src/vocabulary/net/cidr.ts';
import { type Choice, checkPorts, isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { canonicalIp, faultOfUplinks } from '../../src/vocabulary/net/uplinks.ts';
import { namesSites } from '../../src/vocabulary/sites.ts';
import { versionOf } from '../catalogue.ts';
import type { AnyEvent, StoredEvent } from '../envelope.ts';
import { setsShared, sharedRowOf } from '../shared-settings.ts';

/**
 * Why the data of an event must not be read. `newer`: this version does not know the type, its version or its setting, so no schema was checked.
 * `malformed`: an address or a port is invalid. No decision makes such an event, and one rule that the kernel refuses keeps a host
 * from all the others.
 */
export function faultOf(event: StoredEvent): 'newer' | 'malformed' | undefined {
  if (event.version > (versionOf(event.type) ?? 0)) return 'newer';
  if (setsShared(event) && sharedRowOf(event) === undefined) return 'newer';
  return hasRealAddresses(event as AnyEvent) ? undefined : 'malformed';
}

/** For a fold, which counts an unreadable event in the version of its entity: such an event gets a type that no code knows. */
export const readable = (event: StoredEvent): AnyEvent =>
  (faultOf(event) === undefined ? event : { ...event, type: 'newer' }) as AnyEvent;

function hasRealAddresses({ type, data }: AnyEvent): boolean {
  switch (type) {
    case 'route.added':
    case 'route.updated':
      return isNetwork(data.source_cidr) && isNetwork(data.dest_cidr);
    case 'route.narrow_added':
    case 'service.chosen_flows_reset':
      return isNetwork(data.source_cidr) && isNetwork(data.dest_cidr) && isChoice(data);
    case 'route.site_added':
      return (
        namesSites(data) &&
        isNetwork(data.source_cidr) &&
        isNetwork(data.dest_cidr) &&
        (data.dest_site_id === null || data.except_cidrs.length === 0) &&
        (!isNarrowed(data) || isChoice(data))
      );
    case 'service.connection_set':
      return data.routes.every(
        (route) =>
          isNetwork(route.source_cidr) && (!isNarrowed(route) || isChoice({ ...route, except_cidrs: [] })),
      );
    case 'access.rule_added':
    case 'access.extended_rule_added':
      return (
        !('expires_at' in data && Number.isNaN(Date.parse(data.expires_at))) &&
        [...data.from, ...data.to].every((end) => !end.includes('/') || isCidr(end)) &&
        (data.ports === null || isChoice({ ...data, except_cidrs: [] }))
      );
    case 'site.updated':
      return data.shared_address == null || canonicalIp(data.shared_address) === data.shared_address;
    case 'site.networks_declared':
      return data.declared_networks.every(isCidr);
    case 'site.local_networks_set':
      return data.local_networks.every(isCidr);
    case 'site.networks_blocked':
    case 'site.networks_released':
    case 'network.released':
      return data.networks.every(isCidr);
    case 'route.choice_set':
      return isChoice(data);
    case 'peer.client_networks_set':
    case 'invitation.client_networks_set':
      return data.client_networks.every(isCidr);
    case 'peer.uplinks_set':
      return faultOfUplinks(data) === undefined;
    case 'peer.uplinks_announced':
      return Object.values(data.uplink_addresses).every((ips) => ips.every((ip) => canonicalIp(ip) === ip));
    case 'service.created':
    case 'service.updated':
      return (
        isNetwork(data.desired_ipv4_cidr) &&
        data.desired_ipv4_cidr?.includes(':') !== true &&
        isNetwork(data.desired_ipv6_cidr) &&
        data.desired_ipv6_cidr?.includes('.') !== true
      );
    default:
      return true;
  }
}

const isChoice = (choice: Choice<string>): boolean =>
  isNarrowed(choice) &&
  choice.except_cidrs.every(isCidr) &&
  (choice.ports === null ||
    (choice.protocol !== 'icmp' && isDeepStrictEqual(checkPorts(choice.ports), { ports: choice.ports })));

const isNetwork = (cidr: string | null | undefined): boolean => cidr == null || isCidr(cidr);
