/**
 * `table inet arctic_lines` counts the packets between the agents by remote address, and by uplink. It changes no packet. Pure.
 *
 * A packet counts if it has one of this agent's ports here, or one of a peer's ports there. A peer behind NAT sends before its address
 * is known, so unknown addresses count too. They have a small set of their own, which a scan may fill.
 *
 * Every packet of the host's own passes these chains. The kernel compares a port far faster than it searches a set, so the ports come first.
 */

import type { IpFamily, NftChain, NftExpression, NftSet, NftTable } from '../kernel/contract.ts';
import {
  compare,
  countInSet,
  goTo,
  hostWord,
  jumpTo,
  loadImmediate,
  loadMeta,
  loadPayload,
  lookupSet,
  maskRegister,
  matchFamily,
  matchInputInterface,
  matchL4Protocol,
  matchMark,
  matchOutputInterface,
  outsideOfRange,
  portBytes,
  verdict,
} from '../kernel/nft/expressions.ts';
import type { DataPort } from '../vocabulary/net/data-ports.ts';
import { hooked, TABLES } from './hooks.ts';
import { accept } from './shared/packets.ts';
import { ADDRESSES, FAMILIES, loadAddress } from './shared/select.ts';
import { MARK, TIMED_SETS, timedSet } from './state.ts';

export const LINES_TABLE = { family: 'inet', name: TABLES.lines } as const;

/** A count ends so long after its last packet. */
export const COUNT_IDLE_MS = TIMED_SETS.peers[1];
/** More comparisons than these cost as much as the search in a set. */
const MOST_COMPARED = 8;
/** A longer packet is a jumbo frame, or several packets that the kernel handles as one (GSO, GRO). */
const ETHERNET_MTU = 1500;
/** Flags in the last part of a count's key. */
const [SENT, LONG, IPV6] = [1, 2, 4];
const PROTOCOLS = { tcp: '06000000', udp: '11000000' } as const;

/** The address is in hex. */
export interface PeerPorts {
  readonly address: string;
  readonly ports: readonly DataPort[];
}

export interface LineEnds {
  readonly ownPorts: readonly DataPort[];
  readonly peers: readonly PeerPorts[];
  /** The interfaces of this host's uplinks. */
  readonly devices: readonly string[];
}

const countsOf = (whose: 'peers' | 'strangers', family: IpFamily): NftSet =>
  timedSet(whose, family, [`${family}_addr`, 'inet_proto', 'mark']);

export const COUNT_SETS = FAMILIES.flatMap((family) => [
  countsOf('peers', family),
  countsOf('strangers', family),
]);

/** Its keys have the name of an interface in place of the address. */
export const UPLINK_COUNTS = timedSet('uplink_counts', undefined, ['ifname', 'inet_proto', 'mark']);
const NAME_BYTES = 16;

export const hexOfDevice = (name: string): string =>
  Buffer.from(name)
    .toString('hex')
    .padEnd(2 * NAME_BYTES, '0');

const FLAG_WORDS = [0, 1, 2, 3, 4, 5, 6, 7].map((flags) => hostWord(flags));

export function readCountKey(key: string) {
  const flags = FLAG_WORDS.indexOf(key.slice(-8));
  return {
    address: key.slice(0, -16),
    protocol: key.slice(-16, -8) === PROTOCOLS.tcp ? 'tcp' : 'udp',
    isSent: (flags & SENT) !== 0,
    isLong: (flags & LONG) !== 0,
    isIpv6: (flags & IPV6) !== 0,
  } as const;
}

const portKey = ({ protocol, port }: DataPort): string => `${PROTOCOLS[protocol]}${portBytes(port)}0000`;
const elementsOf = (keys: readonly string[]) => [...new Set(keys)].map((key) => ({ key }));

const peerSets = (peers: readonly PeerPorts[]): readonly NftSet[] =>
  FAMILIES.flatMap((family): NftSet[] => {
    const own = peers.filter(({ address }) => address.length === 2 * ADDRESSES[family].length);
    return [
      {
        name: `addresses_${family}`,
        keyTypes: [`${family}_addr`],
        elements: elementsOf(own.map(({ address }) => address)),
      },
      {
        name: `ports_${family}`,
        keyTypes: [`${family}_addr`, 'inet_proto', 'inet_service'],
        elements: elementsOf(own.flatMap(({ address, ports }) => ports.map((one) => address + portKey(one)))),
      },
    ];
  });

/** The length in the header is 0 beyond 64 KiB (BIG TCP). */
const matchLong = (family: IpFamily): NftExpression[] => [
  loadPayload('network', family === 'ipv4' ? 2 : 4, 2),
  outsideOfRange(portBytes(1), portBytes(family === 'ipv4' ? ETHERNET_MTU : ETHERNET_MTU - 40)),
];

/** In output a packet still shows the interface that it had before a route claimed it. */
const claimed = {
  comment: 'claimed by a route',
  expressions: [
    ...matchMark(MARK.service, MARK.ours),
    loadMeta('mark'),
    maskRegister(hostWord(MARK.ownMask)),
    compare('!=', hostWord(MARK.arrived)),
    accept,
  ],
};

function chainsOf(direction: 'sent' | 'received', { ownPorts, peers, devices }: LineEnds): NftChain[] {
  const isSent = direction === 'sent';
  const counting = `count_${direction}`;
  const [ownPort, theirPort] = isSent ? [0, 2] : [2, 0];
  const theirs = (family: IpFamily) => loadAddress(family, isSent ? 'dest' : 'source', 'packet', 0);
  const behind = (family: IpFamily) => ADDRESSES[family].length / 4;
  const matchPort = (offset: number, port: number) => [
    loadPayload('transport', offset, 2),
    compare('==', portBytes(port)),
  ];
  const theirPorts = [...new Set(peers.flatMap(({ ports }) => ports.map(({ port }) => port)))].sort();
  const notAmong = (offset: number, ports: readonly number[]) =>
    ports.length === 0
      ? []
      : [
          loadPayload('transport', offset, 2),
          ...[...new Set(ports)].map((port) => compare('!=', portBytes(port))),
        ];
  const otherPorts = {
    comment: 'no port of an agent',
    expressions: [
      ...notAmong(
        ownPort,
        ownPorts.map(({ port }) => port),
      ),
      ...notAmong(theirPort, theirPorts),
      accept,
    ],
  };
  const toPeers = goTo(`peers_${direction}`);
  const matchInterface = isSent ? matchOutputInterface : matchInputInterface;
  const device = loadMeta(isSent ? 'oifname' : 'iifname');
  const restOfKey = (family: IpFamily, isLong: boolean, slot: number) => [
    loadMeta('l4proto', slot),
    loadImmediate(
      hostWord((isSent ? SENT : 0) | (isLong ? LONG : 0) | (family === 'ipv6' ? IPV6 : 0)),
      slot + 1,
    ),
  ];
  const countOnUplink = (family: IpFamily, isLong: boolean) => ({
    comment: `${family}${isLong ? ', long' : ''}`,
    expressions: [
      ...matchFamily(family),
      ...(isLong ? matchLong(family) : []),
      device,
      ...restOfKey(family, isLong, NAME_BYTES / 4),
      countInSet(UPLINK_COUNTS.name),
      verdict('return'),
    ],
  });
  const count = (family: IpFamily, whose: 'peers' | 'strangers', isLong: boolean) => ({
    comment: `${whose}, ${family}${isLong ? ', long' : ''}`,
    expressions: [
      ...matchFamily(family),
      ...(isLong ? matchLong(family) : []),
      ...(whose === 'peers' ? [theirs(family), lookupSet(`addresses_${family}`)] : []),
      theirs(family),
      ...restOfKey(family, isLong, behind(family)),
      countInSet(`${whose}_${family}`),
      accept,
    ],
  });
  return [
    {
      ...hooked('lines', direction),
      rules: [
        ...(theirPorts.length > MOST_COMPARED ? [] : [otherPorts]),
        ...ownPorts.map(({ protocol, port }) => ({
          comment: `this agent's port ${port}, ${protocol}`,
          expressions: [
            ...matchPort(ownPort, port),
            ...matchL4Protocol(protocol === 'tcp' ? 6 : 17),
            goTo(counting),
          ],
        })),
        ...(theirPorts.length > MOST_COMPARED
          ? [{ comment: 'any port', expressions: [toPeers] }]
          : theirPorts.map((port) => ({
              comment: `port ${port}`,
              expressions: [...matchPort(theirPort, port), toPeers],
            }))),
      ],
    },
    {
      name: `peers_${direction}`,
      rules: FAMILIES.map((family) => ({
        comment: `a port of a peer, ${family}`,
        expressions: [
          ...matchFamily(family),
          theirs(family),
          loadMeta('l4proto', behind(family)),
          loadPayload('transport', theirPort, 2, behind(family) + 1),
          lookupSet(`ports_${family}`),
          goTo(counting),
        ],
      })),
    },
    {
      name: counting,
      rules: [
        ...['lo', 'arctun*'].map((name) => ({
          comment: `${name} is no line`,
          expressions: [...matchInterface(name), accept],
        })),
        ...(isSent ? [claimed] : []),
        ...[...new Set(devices)].map((name) => ({
          comment: `on the uplink ${name}`,
          expressions: [device, compare('==', hexOfDevice(name)), jumpTo(`uplink_${direction}`)],
        })),
        ...(['peers', 'strangers'] as const).flatMap((whose) =>
          FAMILIES.flatMap((family) => [count(family, whose, true), count(family, whose, false)]),
        ),
      ],
    },
    {
      name: `uplink_${direction}`,
      rules: (devices.length > 0 ? FAMILIES : []).flatMap((family) => [
        countOnUplink(family, true),
        countOnUplink(family, false),
      ]),
    },
  ];
}

/** All results have the same sets and chains, in the same order. */
export const compileLines = (ends: LineEnds): NftTable => ({
  ...LINES_TABLE,
  sets: [...peerSets(ends.peers), ...COUNT_SETS, UPLINK_COUNTS],
  chains: [...chainsOf('sent', ends), ...chainsOf('received', ends)],
});
