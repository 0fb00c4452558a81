/** The networks that setup proposes for the site of this host, and its reasons for leaving out the others. Pure. */

import {
  type HostInterface,
  networksOn,
  type Role,
  rolesOf,
} from '../../projections/desired/interface-roles.ts';
import { hostCidr } from '../../projections/desired/local-networks.ts';
import { isPrivate, isTransit } from '../../projections/desired/site-networks.ts';
import { realPart } from '../../src/vocabulary/net/mapping.ts';
import { isWithin, overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { canonicalIp } from '../../src/vocabulary/net/uplinks.ts';
import type { Plan } from './answers.ts';
import { networksFault, rivalOf, termsOf } from './site-rules.ts';
import type { World } from './world.ts';

export const hostOf = (cidr: string): string => cidr.replace(/\/\d+$/, '');

export const interfaceWith = ({ interfaces }: World, host: string | undefined) =>
  interfaces.find(({ addresses }) => addresses.some((cidr) => hostOf(cidr) === host));

/** Undefined if keepalived can put the address into a network of this host. */
export function outsideLans({ interfaces }: World, shared: string): string | undefined {
  const networks = interfaces.flatMap(networksOn);
  return networks.some((cidr) => isWithin(hostCidr(shared), cidr))
    ? undefined
    : `The shared address ${shared} is in no network of this host, which has ${networks.join(', ') || 'none'}.`;
}

type Choices = Pick<Plan, 'parent'> & Partial<Pick<Plan, 'uplinks' | 'joining'>>;

/** Without any default route, the interface of the plan leads to the peers. */
export function rolesIn(world: World, { uplinks, joining, parent }: Choices): readonly HostInterface[] {
  const { interfaces, input } = world;
  const hasDefault = interfaces.some(({ defaultRoutes: routes }) => routes?.ipv4 ?? routes?.ipv6);
  const toMember = interfaceWith(world, joining?.welcome?.seen)?.name ?? (hasDefault ? [] : parent);
  const shared = canonicalIp(input.text('shared-address') ?? '');
  return rolesOf(interfaces, {
    declared: [...(uplinks?.uplinks ?? []), ...(uplinks?.standby_uplinks ?? [])].map((line) =>
      line.replace(/@.*/, ''),
    ),
    toPeers: [toMember].flat(),
    site: shared ? [hostCidr(shared)] : [],
  });
}

const networksWith = (interfaces: readonly HostInterface[], ...roles: Role[]): readonly string[] => [
  ...new Set(
    interfaces
      .flatMap(({ role, networks }) => (roles.includes(role) ? networks : []))
      .filter((cidr) => !isTransit(cidr)),
  ),
];

export const lansOf = (world: World, plan: Choices): readonly string[] =>
  networksWith(rolesIn(world, plan), 'lan', 'shared');

/** The interfaces that setup would connect, each with its networks. */
export const lanInterfacesOf = (world: World, plan: Choices) =>
  rolesIn(world, plan)
    .map((one) => ({ name: one.name, networks: networksWith([one], 'lan', 'shared') }))
    .filter(({ networks }) => networks.length > 0);

/** Setup proposes only one of several LANs that a firewall keeps apart. A missing LAN is noticed, and a connected guest LAN is not. */
export const likelyOffice = (names: readonly string[]): string | undefined =>
  names.find((name) => !/guest|visitor|public|iot|dmz|wifi|^wl/i.test(name)) ?? names[0];

/** The LANs that the operator has left out of a new site. The other family of a connected LAN is more likely an oversight. */
export function localLansOf(world: World, plan: Plan): readonly string[] {
  const { site } = plan;
  if (site?.kind !== 'hub' && site?.kind !== 'branch') return [];
  const terms = site.kind === 'hub' ? {} : termsOf(world, plan.joining);
  const unconnected = rolesIn(world, plan).filter(
    ({ networks }) => !networks.some((cidr) => site.networks.some((one) => overlaps(realPart(one), cidr))),
  );
  return networksWith(unconnected, 'lan', 'shared').filter((cidr) => !networksFault(terms, [cidr]));
}

/** Undefined if the role of every interface is clear. */
export function doubtOf(world: World, plan: Plan) {
  const interfaces = rolesIn(world, plan);
  const named = (role: Role): string =>
    interfaces
      .flatMap((one) => (one.role === role ? `${networksWith([one], role).join(', ')} on ${one.name}` : []))
      .join(' and ');
  const [unclear, lans] = [named('unclear'), named('lan')];
  if (unclear === '') return undefined;
  return {
    text: `This host has a way out through ${unclear}. Such a network may be the office's LAN, or a modem's network.${lans && ` The host also has ${lans}.`}`,
    networks: networksWith(interfaces, 'lan', 'shared', 'unclear'),
  };
}

const REASONS = {
  lan: 'not among the networks of the site',
  shared: 'not among the networks of the site',
  uplink: 'an uplink',
  unclear: 'may be an uplink',
  guests: 'containers or virtual machines',
  vpn: 'another VPN',
  transit: 'a link between two routers',
  leased: 'has a DHCP lease, like a modem',
  public: 'a public interface',
  taken: 'in use at another site',
  routed: 'behind another router',
} as const satisfies Record<Role | 'taken' | 'routed', string>;

/** Every private network of this host that is not in `placed`. */
export function leftOutOf(world: World, plan: Plan, placed: readonly string[]) {
  const terms = termsOf(world, plan.joining);
  const connected = rolesIn(world, plan).flatMap(({ name, role, networks }) =>
    networks.map((cidr) => {
      const isLan = role === 'lan' || role === 'shared';
      const key = isTransit(cidr) ? 'transit' : isLan && rivalOf(terms, cidr) ? 'taken' : role;
      return { cidr, name, reason: REASONS[key] };
    }),
  );
  const routed = world.interfaces.flatMap(({ name, routed = [] }) =>
    routed.flatMap((cidr) =>
      rivalOf(terms, cidr) || connected.some((one) => isWithin(cidr, one.cidr))
        ? []
        : { cidr, name, reason: REASONS.routed },
    ),
  );
  return [...connected, ...routed].filter(
    ({ cidr }) => isPrivate(cidr) && !placed.some((one) => isWithin(cidr, realPart(one))),
  );
}
