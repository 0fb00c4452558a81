/** The ways on which the first packets of clients pass this host's forward hook. Pure. */

import type { Link } from '../../kernel/contract.ts';
import { addressBits, type Bits, varying } from '../../kernel/rule-walk/bits.ts';
import { type Device, newPacket, type Packet } from '../../kernel/rule-walk/packet.ts';
import type { Direction } from '../../vocabulary/closed-gateway.ts';
import { isWithin, overlaps } from '../../vocabulary/net/route-choice.ts';
import { type CarriedRoute, endOf, sampleOf, TUNNEL } from './traffic.ts';

export type Interface = Extract<Device, object>;

/** A network of this host's own clients and servers, and the interface that leads to it. */
export interface Lan {
  readonly link: Link;
  readonly cidr: string;
}

export interface Crossing {
  /** `outward`: from a LAN into a tunnel. `inward`: the reverse. `transit`: from one tunnel to another. */
  readonly direction: Direction;
  readonly route: CarriedRoute;
  readonly arrival: Interface;
  readonly departure: Interface;
  readonly from: Bits;
  readonly to: Bits;
}

/** Each network of another site is evaluated against every rule. */
const MAX_SOURCES = 4;

const isDefault = (cidr: string): boolean => cidr.endsWith('/0');
const narrower = (a: string, b: string): string => (isWithin(a, b) ? a : b);

/** @param uplink leads to the destinations of a route that is wider than the LANs */
export function crossingsOf(
  routes: readonly CarriedRoute[],
  lans: readonly Lan[],
  uplink: Link | undefined,
): readonly Crossing[] {
  const far = routes.flatMap(({ side, dest_cidr }) => (side === 'entry' && dest_cidr) || []);
  const isOwn = (cidr: string) => lans.some((lan) => !isDefault(lan.cidr) && isWithin(cidr, lan.cidr));
  const isFar = (cidr: string) => !isOwn(cidr) && far.some((one) => !isDefault(one) && isWithin(cidr, one));

  /** The parts of a network on this side of the tunnels. `link`: the interface of the host's route to it. */
  function nearParts(cidr: string, link: Link | undefined): readonly Lan[] {
    const parts = lans
      .filter((lan) => overlaps(lan.cidr, cidr))
      .map((lan) => ({ link: lan.link, cidr: narrower(lan.cidr, cidr) }));
    return link && !isOwn(cidr) ? [...parts, { link, cidr }] : parts;
  }

  return routes.flatMap((route): readonly Crossing[] => {
    const any = (route.dest_cidr ?? route.source_cidr)?.includes(':') ? '::/0' : '0.0.0.0/0';
    const [source, destination] = [route.source_cidr ?? any, route.dest_cidr ?? any];
    const between = (from: string, to: string) => ({ route, from: addressBits(from), to: addressBits(to) });
    if (route.side === 'entry')
      return (isFar(source) ? [] : nearParts(source, route.arrival)).map(({ link, cidr }) => ({
        direction: 'outward',
        arrival: link,
        departure: TUNNEL,
        ...between(cidr, destination),
      }));
    const known = far.filter((one) => isWithin(one, source) && !overlaps(one, destination));
    return (known.length > 0 ? known.slice(0, MAX_SOURCES) : [source]).flatMap((from): readonly Crossing[] =>
      isFar(destination)
        ? [{ direction: 'transit', arrival: TUNNEL, departure: TUNNEL, ...between(from, destination) }]
        : nearParts(destination, route.departure ?? (isDefault(destination) ? uplink : undefined)).map(
            ({ link, cidr }) => ({
              direction: 'inward',
              arrival: TUNNEL,
              departure: link,
              ...between(from, cidr),
            }),
          ),
    );
  });
}

/** `one`: an ordinary packet. `all`: a pattern for every address and port, which a walk refuses only if it refuses each of them. */
export function firstPacket(
  { arrival, departure, from, to }: Pick<Crossing, 'arrival' | 'departure' | 'from' | 'to'>,
  kind: 'syn' | 'udp',
  extent: 'one' | 'all',
): Packet {
  const end = (address: Bits) =>
    extent === 'one' ? endOf(sampleOf(address)) : { address, port: varying(2) };
  return newPacket({
    kind,
    source: end(from),
    destination: end(to),
    arrival,
    departure,
    tracking: 'tracked',
  });
}
