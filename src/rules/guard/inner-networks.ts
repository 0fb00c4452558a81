/** The guard's rules that keep a service's packets for an inner network off the default route. They stand before any port fails. Pure. */
import { addressHex, familyOf, prefixLength } from '../../../events/net/cidr.ts';
import type { InnerNetwork } from '../../../projections/desired/contract.ts';
import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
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
import { DEVICES } from '../shared/devices.ts';
import { fromAgent, sentByThisHost } from '../shared/packets.ts';
import { ADDRESSES, loadAddress, matchDestination } from '../shared/select.ts';
import { LABEL, MARK } from '../state.ts';

const drop = verdict('drop');

export const isDial = [...matchMark(MARK.dial, (MARK.kindMask | MARK.numberMask) >>> 0), ...sentByThisHost];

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

/** One set for each family and prefix length, because a gateway may have hundreds of VLANs. */
const setOf = ({ cidr, behind }: InnerNetwork): string =>
  `${behind ?? 'inner'}_${familyOf(cidr)}_${prefixLength(cidr)}`;

/** A key has its network twice, so that one set also tells whether a packet stays within a network. */
const keyOf = (
  network: InnerNetwork,
  first: 'source' | 'dest',
  second: 'source' | 'dest' = 'dest',
): readonly NftExpression[] => {
  const { cidr } = network;
  const family = familyOf(cidr);
  const { length } = ADDRESSES[family];
  const load = (side: 'source' | 'dest', slot: number) => [
    loadAddress(family, side, 'packet', slot),
    maskRegister(maskBytes(prefixLength(cidr), length), slot),
  ];
  return [...matchFamily(family), ...load(first, 0), ...load(second, length / 4)];
};
const inSetOf: typeof keyOf = (network, ...sides) => [...keyOf(network, ...sides), lookupSet(setOf(network))];

export function compileInner(networks: readonly InnerNetwork[]): {
  sets: NftSet[];
  chains: NftChain[];
  notWithin(family: IpFamily): readonly NftExpression[];
} {
  // All networks of a set have the same outer interfaces.
  const samples = [...new Map(networks.map((one) => [setOf(one), one])).values()];
  const routedOut = [...new Set(networks.flatMap((one) => one.routed))].map((cidr) => ({
    comment: `a route leads out to ${cidr}`,
    expressions: [...matchFamily(familyOf(cidr)), ...matchDestination(cidr, 'packet'), verdict('return')],
  }));
  const connected = samples.filter(({ behind }) => behind === undefined);
  const ofRelay = [...fromAgent, ...matchL4Protocol(IPPROTO_TCP)];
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
        .flatMap((one) => [...keyOf(one, 'source'), notInSet(setOf(one))]),
    sets: samples.map((sample) => ({
      name: setOf(sample),
      keyTypes: [`${familyOf(sample.cidr)}_addr`, `${familyOf(sample.cidr)}_addr`],
      elements: networks.flatMap((one) =>
        setOf(one) === setOf(sample) ? { key: addressHex(one.cidr).repeat(2) } : [],
      ),
    })),
    chains: [
      {
        name: 'inner',
        rules: samples.flatMap((one) =>
          one.outer.map((name) => ({
            comment: `${setOf(one)} is not behind ${name}`,
            expressions: [
              ...matchOutputInterface(name),
              ...inSetOf(one, 'dest'),
              jumpTo(one.behind ? 'misrouted_beyond' : 'misrouted'),
            ],
          })),
        ),
      },
      {
        name: 'within_inner',
        rules: connected.flatMap((one) =>
          one.outer.map((name) => ({
            comment: `${setOf(one)} is lost, and now routed through ${name}`,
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
        name: 'misrouted',
        rules: [
          ...routedOut,
          ...decrypted,
          { comment: 'TCP of the agent', expressions: [...ofRelay, drop] },
          ...connected.map((one) => ({
            comment: `it may answer an address that this host has lost, ${setOf(one)}`,
            expressions: [...inSetOf(one, 'source'), drop],
          })),
        ],
      },
      {
        // A peer or an operator may be in such a network too, so the host's own connections pass.
        name: 'misrouted_beyond',
        rules: [
          ...routedOut,
          ...decrypted,
          ...connected.map((one) => ({
            comment: `the relay speaks from ${setOf(one)}`,
            expressions: [...ofRelay, ...inSetOf(one, 'source', 'source'), drop],
          })),
        ],
      },
    ],
  };
}
