/**
 * `table inet arctic_lines` counts the packets between the agents by remote address. It changes no packet. Pure.
 *
 * A packet counts if it has one of this agent's ports here, or one of a peer's ports there. A peer behind NAT sends before its address
 * is known, so unknown addresses count too. They have a small set of their own, which a scan may fill.
 */
import type { DataPort } from '../../../events/net/data-ports.ts';
import type { IpFamily, NftChain, NftExpression, NftSet, NftTable } from '../../kernel/contract.ts';
import {
  compare,
  countInSet,
  goTo,
  hostWord,
  loadImmediate,
  loadMeta,
  loadPayload,
  lookupSet,
  matchFamily,
  matchInputInterface,
  matchOutputInterface,
  outsideOfRange,
  portBytes,
} from '../../kernel/nft/expressions.ts';
import { base } from './hooks.ts';
import { accept } from './packets.ts';
import { ADDRESSES, FAMILIES, loadAddress } from './select.ts';

export const LINES_TABLE = { family: 'inet', name: 'arctic_lines' } as const;

/** A count ends so long after its last packet. */
export const COUNT_IDLE_MS = 60_000;
const MOST_STRANGERS = 256;
/** A longer packet is a jumbo frame, or several packets that the kernel handles as one (GSO, GRO). */
const ETHERNET_MTU = 1500;
/** Flags in the last part of a count's key. */
const [SENT, LONG] = [1, 2];
const PROTOCOLS = { tcp: '06000000', udp: '11000000' } as const;

/** The address is in hex. */
export interface PeerPorts {
  readonly address: string;
  readonly ports: readonly DataPort[];
}

const countsOf = (whose: 'peers' | 'strangers', family: IpFamily): NftSet => ({
  name: `${whose}_${family}`,
  keyTypes: [`${family}_addr`, 'inet_proto', 'mark'],
  timeoutMs: COUNT_IDLE_MS,
  ...(whose === 'strangers' && { size: MOST_STRANGERS }),
  elements: [],
});

export const COUNT_SETS = FAMILIES.flatMap((family) => [
  countsOf('peers', family),
  countsOf('strangers', family),
]);

export function readCountKey(key: string) {
  const flags = [0, 1, 2, 3].findIndex((one) => key.endsWith(hostWord(one)));
  return {
    address: key.slice(0, -16),
    protocol: key.slice(-16, -8) === PROTOCOLS.tcp ? 'tcp' : 'udp',
    isSent: (flags & SENT) !== 0,
    isLong: (flags & LONG) !== 0,
  } as const;
}

const portKey = ({ protocol, port }: DataPort): string => `${PROTOCOLS[protocol]}${portBytes(port)}0000`;
const elementsOf = (keys: readonly string[]) => [...new Set(keys)].map((key) => ({ key }));

/** The sets that follow the peers' addresses. */
export const peerSets = (peers: readonly PeerPorts[]): readonly NftSet[] =>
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

function chainsOf(direction: 'sent' | 'received'): NftChain[] {
  const isSent = direction === 'sent';
  const counting = `count_${direction}`;
  const [ownPort, theirPort] = isSent ? [0, 2] : [2, 0];
  const theirs = (family: IpFamily) => loadAddress(family, isSent ? 'dest' : 'source', 'packet', 0);
  const behind = (family: IpFamily) => ADDRESSES[family].length / 4;
  const matchInterface = isSent ? matchOutputInterface : matchInputInterface;
  const count = (family: IpFamily, whose: 'peers' | 'strangers', isLong: boolean) => ({
    comment: `${whose}, ${family}${isLong ? ', long' : ''}`,
    expressions: [
      ...matchFamily(family),
      ...(isLong ? matchLong(family) : []),
      ...(whose === 'peers' ? [theirs(family), lookupSet(`addresses_${family}`)] : []),
      theirs(family),
      loadMeta('l4proto', behind(family)),
      loadImmediate(hostWord((isSent ? SENT : 0) | (isLong ? LONG : 0)), behind(family) + 1),
      countInSet(`${whose}_${family}`),
      accept,
    ],
  });
  return [
    {
      name: direction,
      // Only behind routing is the interface final.
      base: base('filter', isSent ? 'postrouting' : 'input'),
      rules: [
        ...(isSent
          ? [{ comment: 'forwarded', expressions: [loadMeta('iif'), compare('!=', hostWord(0)), accept] }]
          : []),
        ...['lo', 'arctun*'].map((name) => ({
          comment: `${name} is no line`,
          expressions: [...matchInterface(name), accept],
        })),
        {
          comment: 'a port of this agent',
          expressions: [
            loadMeta('l4proto'),
            loadPayload('transport', ownPort, 2, 1),
            lookupSet('own_ports'),
            goTo(counting),
          ],
        },
        ...FAMILIES.map((family) => ({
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
      ],
    },
    {
      name: counting,
      rules: (['peers', 'strangers'] as const).flatMap((whose) =>
        FAMILIES.flatMap((family) => [count(family, whose, true), count(family, whose, false)]),
      ),
    },
  ];
}

export const compileLines = (ownPorts: readonly DataPort[], ofPeers: readonly NftSet[]): NftTable => ({
  ...LINES_TABLE,
  sets: [
    {
      name: 'own_ports',
      keyTypes: ['inet_proto', 'inet_service'],
      elements: elementsOf(ownPorts.map(portKey)),
    },
    ...ofPeers,
    ...COUNT_SETS,
  ],
  chains: [...chainsOf('sent'), ...chainsOf('received')],
});
