import type { DesiredInterface } from '../../../projections/desired/contract.ts';
import type { Address, Link, Route } from '../../kernel/contract.ts';
import { networkOf, parseCidr } from '../../kernel/rt/cidr.ts';
import { addressOf, cidrsOf } from './addresses.ts';
import { isOurs } from './own-links.ts';

export type Parent = { readonly link: Link } | { readonly link: undefined; readonly reason: string };

interface Devices {
  readonly links: readonly Link[];
  readonly addresses: readonly Address[];
  readonly defaultRoutes: readonly Route[];
}

/**
 * Pure. The device that an interface stands on: the configured one. Without a setting it is where the host has the network of the
 * interface's address; else the one it stands on already, for default routes come and go with VPNs and second uplinks; else that of
 * the best default route, IPv4 first, whose device can carry a MACVLAN. `link`: the interface as it is.
 */
export function findParent(
  one: DesiredInterface,
  link: Link | undefined,
  { links, addresses, defaultRoutes }: Devices,
  configured: string | undefined,
): Parent {
  if (configured !== undefined) {
    const device = links.find(({ name }) => name === configured);
    const name = `parent interface ${configured} (PARENT_INTERFACE)`;
    return device === undefined
      ? { link: undefined, reason: `${name} does not exist` }
      : judged(device, name);
  }
  const hasNetwork = (device: Link): boolean =>
    addresses.some(({ linkIndex, cidr }) => linkIndex === device.index && isInNetwork(one, cidr));
  const byRoute = [...defaultRoutes]
    .sort((a, b) => (a.family === b.family ? a.metric - b.metric : a.family === 'ipv4' ? -1 : 1))
    .flatMap(({ oif }) => links.find(({ index }) => index === oif) ?? []);
  const candidates = [...byRoute, ...links].filter((device) => parentFault(device) === undefined);
  const home = candidates.find(hasNetwork);

  const present =
    link?.kind === 'macvlan'
      ? (links.find(({ index }) => index === link.parentIndex) ??
        candidates.find((device) => standsOn(link, device)))
      : undefined;
  if (present !== undefined && (home === undefined || hasNetwork(present)))
    return judged(present, `parent interface ${present.name}`);
  const chosen = home ?? byRoute.find((device) => parentFault(device) === undefined);
  if (chosen !== undefined) return { link: chosen };
  const [unfit] = byRoute.filter((device) => !isOurs(device));
  const why =
    unfit === undefined
      ? 'the host has no default route'
      : `${unfit.name}, the interface of the default route, ${parentFault(unfit)}`;
  return { link: undefined, reason: `no parent interface: ${why}; set PARENT_INTERFACE` };
}

/** Whether a MACVLAN was made on this device. The kernel attaches a MACVLAN on a MACVLAN to the device below both. */
export const standsOn = (link: Link, device: Link): boolean =>
  device.kind === 'macvlan'
    ? link.parentIndex === device.parentIndex && link.outerParent === device.outerParent
    : link.parentIndex === device.index;

/** Whether a device with this address is in the network of one of the interface's. */
const isInNetwork = (one: DesiredInterface, cidr: string): boolean => {
  const { family, prefixLength } = parseCidr(cidr);
  return cidrsOf(one).some(
    (own) =>
      parseCidr(own).family === family && networkOf(`${addressOf(own)}/${prefixLength}`) === networkOf(cidr),
  );
};

function judged(device: Link, name: string): Parent {
  const fault = parentFault(device);
  return fault === undefined ? { link: device } : { link: undefined, reason: `${name} ${fault}` };
}

/** An Ethernet address as text; tunnels have none, or the addresses of their ends. */
const ETHERNET = /^(..:){5}..$/;

/** What keeps a device from carrying a MACVLAN. Without carrier it can: the device comes up with its cable. */
function parentFault(link: Link): string | undefined {
  if (link.name === 'lo') return 'is the loopback, which no other host can reach';
  if (isOurs(link)) return "is one of Arctic's own interfaces";
  if (link.mac === undefined || !ETHERNET.test(link.mac) || link.kind === 'tun' || link.kind === 'wireguard')
    return 'has no Ethernet addresses, which a MACVLAN needs';
  if (!link.up) return `is down: ip link set ${link.name} up`;
  return undefined;
}
