/** An uplink is one of a host's ways to the internet. A path leads from an uplink of this host to an uplink of a peer. */
import ipaddr from 'ipaddr.js';

/** Active and standby ones together (`kMostUplinks` of src/native/path/number.h). */
export const MOST_UPLINKS = 4;

/** Of one uplink, as its host announces them. */
export const MOST_UPLINK_ADDRESSES = 8;
export const UPLINK_FIELDS = ['uplinks', 'standby_uplinks'] as const;

export interface Uplink {
  /** From 1: the active ones in their declared order, and then the standbys. */
  readonly number: number;
  /** As declared: `wan1`, or `eth0@192.0.2.1` for one gateway on an interface. */
  readonly name: string;
  readonly device: string;
  readonly gateway?: string;
  readonly standby: boolean;
}

export interface Declared {
  readonly uplinks?: readonly string[] | undefined;
  readonly standby_uplinks?: readonly string[] | undefined;
}

export function uplinksOf({ uplinks = [], standby_uplinks = [] }: Declared): Uplink[] {
  return [...uplinks, ...standby_uplinks].slice(0, MOST_UPLINKS).map((name, at) => {
    const [device = name, gateway] = name.split('@');
    return { number: at + 1, name, device, ...(gateway && { gateway }), standby: at >= uplinks.length };
  });
}

/** Uplink 0 is the routing of a host that has declared none. So two such hosts have only path 0. */
export const pathNumber = (own: number, theirs: number): number => (own << 4) | theirs;
export const endsOfPath = (number: number) => ({ own: number >> 4, theirs: number & 15 });

/** IFNAMSIZ allows 15 characters. Linux allows more signs, but these are safe in a list and in a shell. */
const DEVICE = /^[A-Za-z0-9][A-Za-z0-9_.+=-]{0,14}$/;

/** The canonical form of an IP address without a zone. */
export function canonicalIp(text: string): string | undefined {
  const isValid =
    ipaddr.IPv4.isValidFourPartDecimal(text) || (!text.includes('%') && ipaddr.IPv6.isValid(text));
  return isValid ? ipaddr.process(text).toString() : undefined;
}

/** One spelling for each uplink, so that names can be compared. */
export function canonicalUplink(name: string): string {
  const at = name.indexOf('@') + 1;
  return at === 0 ? name : name.slice(0, at) + (canonicalIp(name.slice(at)) ?? name.slice(at));
}

function faultOfName(name: string): string | undefined {
  const [device = '', ...rest] = name.split('@');
  if (!DEVICE.test(device))
    return `${JSON.stringify(name)} is not an uplink. Give an interface such as wan1, or a gateway on one such as eth0@192.0.2.1`;
  if (device === 'lo' || device.startsWith('arctun'))
    return `${device} does not lead to the internet. Specify the interface of an internet connection`;
  if (rest.length === 0) return undefined;
  const gateway = canonicalIp(rest.join('@'));
  if (gateway === undefined)
    return `the gateway of ${JSON.stringify(name)} is not an IP address. Write it as in ${device}@192.0.2.1 or ${device}@fe80::1`;
  return ['unspecified', 'loopback', 'multicast', 'broadcast'].includes(ipaddr.parse(gateway).range())
    ? `${gateway} cannot be a gateway. Give the address of the router on ${device}`
    : undefined;
}

/** The first fault of a declaration, and the list that has it. */
export function faultOfUplinks({ uplinks = [], standby_uplinks = [] }: Declared) {
  const names = [...uplinks, ...standby_uplinks].map(canonicalUplink);
  for (const [at, name] of names.entries()) {
    const fault =
      faultOfName(name) ??
      (names.indexOf(name) < at
        ? `${name} is named twice. An uplink is either active or a standby`
        : undefined) ??
      (at >= MOST_UPLINKS ? `a peer has at most ${MOST_UPLINKS} uplinks, standbys included` : undefined) ??
      (uplinks.length === 0
        ? `the standby ${name} needs an active uplink. Declare one, or clear the standbys too`
        : undefined);
    if (fault !== undefined) return { field: UPLINK_FIELDS[at < uplinks.length ? 0 : 1], fault };
  }
  return undefined;
}
