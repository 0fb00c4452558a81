/** The guard's rules that keep a service's packets for an inner network off the default route. They stand before any port fails. Pure. */

import type { InnerNetwork } from '../../../projections/desired/contract.ts';
import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  IPPROTO_TCP,
  jumpTo,
  lookupSet,
  maskBytes,
  maskRegister,
  matchCtLabel,
  matchCtState,
  matchFamily,
  matchInputInterface,
  matchL4Protocol,
  matchLocalSource,
  matchMark,
  matchOutputInterface,
  matchRouteToSource,
  notInSet,
  setCtLabel,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { addressHex, familyOf, prefixLength } from '../../vocabulary/net/cidr.ts';
import { DEVICES } from '../shared/devices.ts';
import { sentByThisHost } from '../shared/packets.ts';
import { ADDRESSES, loadAddress, matchDestination } from '../shared/select.ts';
import { LABEL, MARK } from '../state.ts';

const drop = verdict('drop');

const dialMark = matchMark(MARK.dial, (MARK.kindMask | MARK.numberMask) >>> 0);
export const isDial = [...dialMark, ...sentByThisHost];
export const notDial = [...dialMark.slice(0, -1), compare('!=', hostWord(MARK.dial))];

/** For a dial in output, before the chains of other programs can change the mark. After a flush, conntrack may take the server for the opener. */
export const labelDial: NftRule = {
  comment: 'in a label',
  expressions: setCtLabel(LABEL.dial),
};

/** For a packet that leaves by no tunnel. */
export const checkInner: NftRule = { comment: 'to an inner network', expressions: [jumpTo('inner')] };

/**
 * For prerouting, behind the capture. A server may reply to an address that this host has lost. A wide route would take that reply to
 * a peer, which would send it back across the WAN.
 */
export const checkCaptured: NftRule = {
  comment: 'captured in an inner network',
  expressions: [...matchMark(MARK.service, MARK.ours), jumpTo('within_inner')],
};

type Grouped = InnerNetwork & { readonly set: string };

/** One set for each family, prefix length and list of uplinks, because a gateway may have hundreds of VLANs. */
const grouped = (networks: readonly InnerNetwork[]): readonly Grouped[] =>
  [
    ...Map.groupBy(
      networks,
      ({ cidr, behind }) => `${behind ?? 'inner'}_${familyOf(cidr)}_${prefixLength(cidr)}`,
    ),
  ].flatMap(([name, all]) =>
    [...Map.groupBy(all, ({ outer }) => outer.join('/')).values()].flatMap((some, at) =>
      some.map((one) => ({ ...one, set: at === 0 ? name : `${name}_${at + 1}` })),
    ),
  );

/** A key has its network twice, so that one set also tells whether a packet stays within a network. */
const keyOf = (network: Grouped, first: 'source' | 'dest'): readonly NftExpression[] => {
  const { cidr } = network;
  const family = familyOf(cidr);
  const { length } = ADDRESSES[family];
  const load = (side: 'source' | 'dest', slot: number) => [
    loadAddress(family, side, 'packet', slot),
    maskRegister(maskBytes(prefixLength(cidr), length), slot),
  ];
  return [...matchFamily(family), ...load(first, 0), ...load('dest', length / 4)];
};
const inSetOf: typeof keyOf = (network, first) => [...keyOf(network, first), lookupSet(network.set)];

export function compileInner(all: readonly InnerNetwork[]): {
  sets: NftSet[];
  chains: NftChain[];
  notWithin(family: IpFamily): readonly NftExpression[];
} {
  const networks = grouped(all);
  const samples = [...new Map(networks.map((one) => [one.set, one])).values()];
  /** The networks of a set do not overlap, so each exception holds only for its own network. */
  const exceptions = samples.flatMap(({ set }): NftChain[] => {
    const rules = networks
      .flatMap((one) => (one.set === set ? one.routed : []))
      .map((cidr) => ({
        comment: `a route leads out to ${cidr}`,
        expressions: [...matchFamily(familyOf(cidr)), ...matchDestination(cidr, 'packet'), verdict('return')],
      }));
    const others = { comment: 'by a wider route', expressions: [goTo('misrouted')] };
    return rules.length === 0 ? [] : [{ name: `leaves_${set}`, rules: [...rules, others] }];
  });
  const chainOf = ({ set }: Grouped) =>
    exceptions.find(({ name }) => name === `leaves_${set}`)?.name ?? 'misrouted';
  const connected = samples.filter(({ behind }) => behind === undefined);
  const decrypted = [
    { comment: 'a dial to a server', expressions: [...isDial, drop] },
    {
      comment: 'the same, with the mark of another program',
      expressions: [...matchCtLabel(LABEL.dial), drop],
    },
    { comment: 'out of a tunnel', expressions: [...matchInputInterface(DEVICES), drop] },
    {
      comment: 'an error of this host quotes a packet',
      expressions: [...sentByThisHost, ...matchCtState('related'), drop],
    },
    {
      // Whichever mark another program has given the packet.
      comment: 'the relay speaks for another host',
      expressions: [...sentByThisHost, ...matchL4Protocol(IPPROTO_TCP), ...matchLocalSource('!='), drop],
    },
  ];
  return {
    notWithin: (family) =>
      connected
        .filter(({ cidr }) => familyOf(cidr) === family)
        .flatMap((one) => [...keyOf(one, 'source'), notInSet(one.set)]),
    sets: samples.map((sample) => ({
      name: sample.set,
      keyTypes: [`${familyOf(sample.cidr)}_addr`, `${familyOf(sample.cidr)}_addr`],
      elements: networks.flatMap((one) =>
        one.set === sample.set ? { key: addressHex(one.cidr).repeat(2) } : [],
      ),
    })),
    chains: [
      ...exceptions,
      {
        name: 'inner',
        rules: samples.flatMap((one) =>
          one.outer.map((name) => ({
            comment: `${one.set} is not behind ${name}`,
            expressions: [...matchOutputInterface(name), ...inSetOf(one, 'dest'), jumpTo(chainOf(one))],
          })),
        ),
      },
      {
        name: 'within_inner',
        rules: connected.flatMap((one) =>
          one.outer.map((name) => ({
            comment: `${one.set} is lost, and now routed through ${name}`,
            expressions: [
              ...inSetOf(one, 'source'),
              ...matchInputInterface(name, '!='),
              ...matchRouteToSource(name),
              drop,
            ],
          })),
        ),
      },
      {
        // A peer or an operator may be in such a network too, so the host's own connections pass.
        name: 'misrouted',
        rules: [
          ...decrypted,
          ...connected.map((one) => ({
            comment: `it may answer an address that this host has lost, ${one.set}`,
            expressions: [...inSetOf(one, 'source'), drop],
          })),
        ],
      },
    ],
  };
}
