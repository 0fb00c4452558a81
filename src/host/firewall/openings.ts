/** Chooses the interfaces that a firewall should connect with the tunnels. Pure. */
import { addressBits } from '../../kernel/rule-walk/bits.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import { walk } from '../../kernel/rule-walk/walk.ts';
import { type Crossing, firstPacket, type Interface, type Lan } from './crossings.ts';
import { TUNNEL } from './traffic.ts';

export interface Opening {
  readonly link: Interface;
  /** Its local networks. An interface without any is open only for connections from the tunnels. */
  readonly cidrs: readonly string[];
}

export interface Openings {
  readonly open: readonly Opening[];
  /** The LANs that stay closed. */
  readonly closed: readonly string[];
  /** All LANs if the firewall keeps them from each other, because only the operator knows which one has guests. */
  readonly undecided: readonly string[];
}

/** Stands for the undecided LANs in a command. */
export const PLACEHOLDER: Opening = { link: { ...TUNNEL, name: 'LAN' }, cidrs: ['CIDR'] };

/** A LAN that the firewall keeps from another one stays closed, unless the operator has `chosen` it. */
export function openingsOf(
  host: Host,
  lans: readonly Lan[],
  crossings: readonly Crossing[],
  chosen?: readonly string[],
): Openings {
  function isKeptFrom(lan: Lan, other: Lan): boolean {
    const [from, to] = [addressBits(lan.cidr), addressBits(other.cidr)];
    if (lan.link.index === other.link.index || from.length !== to.length) return false;
    const syn = firstPacket({ arrival: lan.link, departure: other.link, from, to }, 'syn', 'one');
    return walk(host, ['forward'], syn).packet === undefined;
  }
  const links = [...new Map(lans.map(({ link }) => [link.name, link])).values()];
  const lansOn = (name: string) => lans.filter(({ link }) => link.name === name);
  const trusted = links.filter(({ name }) =>
    chosen
      ? chosen.includes(name)
      : !lansOn(name).some((lan) => lans.some((other) => isKeptFrom(lan, other))),
  );
  const servers = new Map(
    crossings.flatMap(({ direction, departure: link }) =>
      direction === 'inward' && lansOn(link.name).length === 0 ? [[link.name, { link, cidrs: [] }]] : [],
    ),
  );
  const closed = links.filter((link) => !trusted.includes(link)).map(({ name }) => name);
  const undecided = trusted.length === 0 ? closed : [];
  return {
    open: [
      ...trusted.map((link) => ({ link, cidrs: lansOn(link.name).map(({ cidr }) => cidr) })),
      ...(undecided.length > 0 ? [PLACEHOLDER] : []),
      ...servers.values(),
    ],
    closed,
    undecided,
  };
}
