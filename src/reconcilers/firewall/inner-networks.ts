/** The guard's rules that keep a service's packets for an inner network off the default route. They stand before any port fails. Pure. */
import type { Cidr } from '../../../events/brand.ts';
import { addressHex, familyOf, prefixLength } from '../../../events/net/cidr.ts';
import type { InnerNetwork } from '../../../projections/desired/contract.ts';
import type { NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  IPPROTO_TCP,
  jumpTo,
  lookupSet,
  maskBytes,
  maskRegister,
  matchCtState,
  matchFamily,
  matchInputInterface,
  matchL4Protocol,
  matchOutputInterface,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { DEVICES } from '../iptun/desired.ts';
import { fromAgent, sentByThisHost } from './packets.ts';
import { ADDRESSES, loadAddress, matchDestination } from './select.ts';

const drop = verdict('drop');

/** For a packet that leaves by no tunnel. */
export const checkInner: NftRule = { comment: 'to an inner network', expressions: [jumpTo('inner')] };

/** One set for each family and prefix length, because a gateway may have hundreds of VLANs. */
const setOf = (cidr: Cidr): string => `inner_${familyOf(cidr)}_${prefixLength(cidr)}`;

/** A key has its network twice, so that one set also tells whether a packet stays within a network. */
const inSetOf = (cidr: Cidr, first: 'source' | 'dest'): readonly NftExpression[] => {
  const family = familyOf(cidr);
  const { length } = ADDRESSES[family];
  const load = (side: 'source' | 'dest', slot: number) => [
    loadAddress(family, side, 'packet', slot),
    maskRegister(maskBytes(prefixLength(cidr), length), slot),
  ];
  return [...matchFamily(family), ...load(first, 0), ...load('dest', length / 4), lookupSet(setOf(cidr))];
};

export function compileInner(networks: readonly InnerNetwork[]): { sets: NftSet[]; chains: NftChain[] } {
  // All networks of a family have the same outer interfaces.
  const samples = [...new Map(networks.map((one) => [setOf(one.cidr), one])).values()];
  const routed = [...new Set(networks.flatMap((one) => one.routed))];
  return {
    sets: samples.map(({ cidr }) => ({
      name: setOf(cidr),
      keyTypes: [`${familyOf(cidr)}_addr`, `${familyOf(cidr)}_addr`],
      elements: networks.flatMap((one) =>
        setOf(one.cidr) === setOf(cidr) ? { key: addressHex(one.cidr).repeat(2) } : [],
      ),
    })),
    chains: [
      {
        name: 'inner',
        rules: samples.flatMap(({ cidr, outer }) =>
          outer.map((name) => ({
            comment: `${setOf(cidr)} is not behind ${name}`,
            expressions: [...matchOutputInterface(name), ...inSetOf(cidr, 'dest'), jumpTo('misrouted')],
          })),
        ),
      },
      {
        name: 'misrouted',
        rules: [
          ...routed.map((cidr) => ({
            comment: `a route leads out to ${cidr}`,
            expressions: [
              ...matchFamily(familyOf(cidr)),
              ...matchDestination(cidr, 'packet'),
              verdict('return'),
            ],
          })),
          { comment: 'out of a tunnel', expressions: [...matchInputInterface(DEVICES), drop] },
          {
            comment: 'an error of this host quotes a packet',
            expressions: [...sentByThisHost, ...matchCtState('related'), drop],
          },
          // The relay's dials have the same mark as its links.
          { comment: 'TCP of the agent', expressions: [...fromAgent, ...matchL4Protocol(IPPROTO_TCP), drop] },
          ...samples.map(({ cidr }) => ({
            comment: `it may answer an address that this host has lost, ${setOf(cidr)}`,
            expressions: [...inSetOf(cidr, 'source'), drop],
          })),
        ],
      },
    ],
  };
}
