import { isDeepStrictEqual } from 'node:util';
import { versionOf } from '../../events/catalogue.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import { isCidr } from '../../events/net/cidr.ts';
import { type Choice, checkPorts, isNarrowed } from '../../events/net/route-choice.ts';
import { canonicalIp, faultOfUplinks } from '../../events/net/uplinks.ts';

/**
 * An event that the fold counts and does not read: one of a version newer than ours, whose data may mean something else, and one
 * with an address or a port that is none. No decision makes such a one, but a member signs what it likes, and a single rule that the kernel
 * refuses keeps a host from all the others.
 */
export const readable = (event: AnyEvent): AnyEvent =>
  event.version > (versionOf(event.type) ?? event.version) || !hasRealAddresses(event)
    ? ({ ...event, type: 'newer' } as unknown as AnyEvent)
    : event;

function hasRealAddresses({ type, data }: AnyEvent): boolean {
  switch (type) {
    case 'route.added':
    case 'route.updated':
      return isNetwork(data.source_cidr) && isNetwork(data.dest_cidr);
    case 'route.narrow_added':
    case 'service.chosen_flows_reset':
      return isNetwork(data.source_cidr) && isNetwork(data.dest_cidr) && isChoice(data);
    case 'route.choice_set':
      return isChoice(data);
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
