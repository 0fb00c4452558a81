import type { DesiredInterface } from '../../../projections/desired/contract.ts';
import type { Address, Link, Route, RouteRequest } from '../../kernel/contract.ts';
import { canonicalCidr, networkOf } from '../../kernel/rt/cidr.ts';
import { ARCTIC_PROTOCOL } from '../../kernel/rt/schema.ts';
import type { Difference, Problem } from '../contract.ts';

/**
 * Metric of the route that the kernel makes to the network of an interface's address. The host mostly has an address there itself,
 * and its own route must win, whatever set it: NetworkManager goes up to 20,000 and some hundreds.
 */
export const NETWORK_METRIC = 42_000;

/** IFA scope of link-local addresses (rtnetlink): the kernel makes those itself. */
const SCOPE_LINK = 253;
/** Networks that every interface with IPv6 has. */
const EVERYWHERE = ['fe80::/64', 'ff00::/8'];
/** RTPROT_* of routes that the kernel made: of an address, or of a router's advertisement. */
const RTPROT_KERNEL = 2;
const RTPROT_RA = 9;

export type AddressStep =
  | { readonly kind: 'up'; readonly index: number }
  | { readonly kind: 'delete-address'; readonly index: number; readonly cidr: string }
  /** Also for one that has another metric. */
  | { readonly kind: 'add-address'; readonly index: number; readonly cidr: string }
  | { readonly kind: 'delete-route'; readonly route: RouteRequest };

export const cidrsOf = ({ ipv4_cidr, ipv6_cidr }: DesiredInterface): readonly string[] =>
  [ipv4_cidr, ipv6_cidr].filter((cidr) => cidr !== null).map((cidr) => canonicalCidr(cidr));

/** Of a CIDR, without its length. */
export const addressOf = (cidr: string): string => canonicalCidr(cidr).replace(/\/\d+$/, '');

/**
 * Pure. Addresses that the host has on a device of its own are not used for a service: neighbours would be told that they are the
 * interface's, and the host be cut off. `foreign` are the devices that are not Arctic's.
 */
export function withoutHostAddresses(
  desired: readonly DesiredInterface[],
  foreign: readonly Link[],
  addresses: readonly Address[],
): { readonly usable: readonly DesiredInterface[]; readonly problems: readonly Problem[] } {
  const names = new Map(foreign.map(({ index, name }) => [index, name]));
  const holders = new Map(
    addresses.flatMap(({ linkIndex, cidr }) => {
      const name = names.get(linkIndex);
      return name === undefined ? [] : [[addressOf(cidr), name] as const];
    }),
  );
  const problems: Problem[] = [];
  const usable = desired.map((one) => {
    const free = <C extends string>(cidr: C | null): C | null => {
      const holder = cidr === null ? undefined : holders.get(addressOf(cidr));
      if (holder === undefined) return cidr;
      const reason = `the address ${cidr} is this host's own, on ${holder}: give the service a different address`;
      problems.push({ service_id: one.service_id, reason });
      return null;
    };
    return { ...one, ipv4_cidr: free(one.ipv4_cidr), ipv6_cidr: free(one.ipv6_cidr) };
  });
  return { usable, problems };
}

/** Pure. `addresses` and `routes` of the main table may be those of other devices too. */
export function planAddresses(
  one: DesiredInterface,
  link: Link,
  addresses: readonly Address[],
  routes: readonly Route[],
): { readonly steps: readonly AddressStep[]; readonly differences: readonly Difference[] } {
  const steps: AddressStep[] = [];
  const differences: Difference[] = [];
  const { index } = link;
  const differ = (item: string, desired: string | null, observed: string | null): number =>
    differences.push({ item, desired, observed, service_id: one.service_id });

  const held = new Map(
    addresses
      .filter((address) => address.linkIndex === index && address.scope !== SCOPE_LINK)
      .map((address) => [address.cidr, address]),
  );
  const wanted = cidrsOf(one);
  for (const cidr of wanted) {
    const there = held.get(cidr);
    if (there?.metric === NETWORK_METRIC) continue;
    steps.push({ kind: 'add-address', index, cidr });
    if (there === undefined) differ(`address ${cidr} of ${one.name}`, 'present', null);
    else differ(`metric of ${cidr} of ${one.name}`, `${NETWORK_METRIC}`, `${there.metric}`);
  }
  const unwanted = [...held.values()].filter(({ cidr }) => !wanted.includes(cidr));
  for (const { cidr } of unwanted) {
    steps.push({ kind: 'delete-address', index, cidr });
    differ(`address ${cidr} of ${one.name}`, null, 'present');
  }

  // An address takes its route with it, but for one that a router advertised.
  const explained = new Set([
    ...EVERYWHERE,
    ...wanted.map(networkOf),
    ...unwanted
      .filter(({ protocol }) => protocol === undefined || protocol === ARCTIC_PROTOCOL)
      .map(({ cidr }) => networkOf(cidr)),
  ]);
  for (const route of routes) {
    const { family, oif, protocol, destination, gateway, table, metric } = route;
    if (oif !== index || family !== 'ipv6' || explained.has(destination)) continue;
    if (protocol !== RTPROT_KERNEL && protocol !== RTPROT_RA) continue;
    const via = gateway === undefined ? {} : { gateway };
    const request = { family, table, type: 'unicast', destination, oif, metric, protocol, ...via } as const;
    steps.push({ kind: 'delete-route', route: request });
    differ(`advertised route ${destination} by ${one.name}`, null, 'present');
  }

  if (!link.up) {
    steps.push({ kind: 'up', index });
    differ(`interface ${one.name} state`, 'up', 'down');
  }
  return { steps, differences };
}
