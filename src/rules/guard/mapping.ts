/**
 * Translates a site's mapped networks at the edge of the gateway, so that conntrack, the engines and all other rules see only the seen
 * prefix. The rules keep no state about a translated flow, and as a part of the guard they outlive the agent. Pure.
 *
 *   map_in    gives a LAN's packet its seen source, if it is for Arctic. All other traffic keeps its addresses.
 *   unmap     takes that back if the packet bypasses Arctic after all.
 *   map_out   gives a packet its real destination. Routing has chosen the LAN by then (reconcilers/mapped-routing.ts), and the
 *             kernel resolves the neighbor from the new address.
 */

import type { DesiredFirewall, DesiredMapping } from '../../../projections/desired/contract.ts';
import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  bitwise,
  compare,
  deleteFromSet,
  goTo,
  hostWord,
  jumpTo,
  loadMeta,
  loadPayload,
  lookupSet,
  maskBytes,
  maskRegister,
  matchFamily,
  matchInputInterface,
  matchL4Protocol,
  matchLocalDestination,
  matchOutputInterface,
  renewInSet,
  storePayload,
  verdict,
} from '../../kernel/nft/expressions.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { addressHex, familyOf, prefixLength } from '../../vocabulary/net/cidr.ts';
import { hooked } from '../hooks.ts';
import { DEVICES } from '../shared/devices.ts';
import { networkSets } from '../shared/network-sets.ts';
import {
  accept,
  IPPROTO_ICMPV6,
  isOriginal,
  isReply,
  matchLoopback,
  onLinkOnly,
  sentByThisHost,
  toThisHostOrGroup,
} from '../shared/packets.ts';
import {
  ADDRESSES,
  type ClassHead,
  FAMILIES,
  ICMP_HEADER,
  ifIcmpError,
  ifRouted,
  loadAddress,
  matchDestination,
  type View,
} from '../shared/select.ts';
import { timedSet } from '../state.ts';
import { isDial } from './inner-networks.ts';

type Side = 'source' | 'dest';
type Network = DesiredMapping['networks'][number];

/** The places of the checksums in their headers. */
const CHECKSUM = { ipv4: 10, icmp: 2 } as const;
/** The register behind an address. */
const SPARE = 4;
/** The types 135 and 136 (RFC 4861). */
const [SOLICITATION, ADVERTISEMENT] = ['87', '88'];

const drop = verdict('drop');
const fromTunnel = matchInputInterface(DEVICES);
const isForwarded = [loadMeta('iif'), compare('!=', hostWord(0))];
const rule = (comment: string, ...expressions: readonly NftExpression[]): NftRule => ({
  comment,
  expressions,
});

/** An error quotes a packet of the other direction, so its source stands for the quoted destination. */
const matchSide = (side: Side, cidr: Cidr, isQuote = false): readonly NftExpression[] => {
  const view: View = side === 'source' ? 'answer' : 'packet';
  const family = familyOf(cidr);
  if (!isQuote) return [...matchFamily(family), ...matchDestination(cidr, view)];
  const [, ...test] = matchDestination(cidr, view);
  return [...matchFamily(family), loadAddress(family, side, 'quote'), ...test];
};

/**
 * A quoted IPv4 header has a checksum of its own, and Linux 7 corrects only that of ICMP. So the quoted checksum takes that place for the
 * write. Its change cancels the change of the address, which leaves ICMP's checksum valid.
 */
function withQuotedChecksum(write: readonly NftExpression[]): readonly NftExpression[] {
  const quoted = ICMP_HEADER + CHECKSUM.ipv4;
  const copy = (from: number, to: number) => [
    loadPayload('transport', from, 2),
    storePayload('transport', to, 2),
  ];
  return [
    loadPayload('transport', CHECKSUM.icmp, 2, SPARE),
    ...copy(quoted, CHECKSUM.icmp),
    ...write,
    ...copy(CHECKSUM.icmp, quoted),
    storePayload('transport', CHECKSUM.icmp, 2, {}, SPARE),
  ];
}

/** Gives the address in the register the prefix of `to`. */
function replacePrefix(to: Cidr): NftExpression {
  const mask = maskBytes(prefixLength(to), ADDRESSES[familyOf(to)].length);
  return bitwise(
    Buffer.from(mask, 'hex')
      .map((byte) => ~byte)
      .toHex(),
    addressHex(to),
  );
}

/** Replaces the prefix of an address that lies in `from`. */
function translate(side: Side, from: Cidr, to: Cidr, isQuote = false): readonly NftExpression[] {
  const family = familyOf(to);
  const { length, ...offsets } = ADDRESSES[family];
  const write = [
    loadAddress(family, side, isQuote ? 'quote' : 'packet'),
    replacePrefix(to),
    isQuote
      ? storePayload('transport', ICMP_HEADER + offsets[side === 'source' ? 'dest' : 'source'], length, {
          offset: CHECKSUM.icmp,
        })
      : storePayload('network', offsets[side], length, {
          ...(family === 'ipv4' && { offset: CHECKSUM.ipv4 }),
          isInPseudoHeader: true,
        }),
  ];
  return [
    ...matchSide(side, from, isQuote),
    ...(isQuote && family === 'ipv4' ? withQuotedChecksum(write) : write),
  ];
}

const familiesOf = (networks: readonly Network[]): readonly IpFamily[] =>
  FAMILIES.filter((family) => networks.some(({ real }) => familyOf(real) === family));

const ifError = (networks: readonly Network[], then: NftExpression): readonly NftRule[] =>
  familiesOf(networks).flatMap((family) => ifIcmpError(family, [then]));

/** The chain `name` translates one side of a packet, and of the packet that it quotes. */
function translation(name: string, side: Side, networks: readonly Network[], to: 'real' | 'seen') {
  const rules = (isQuote: boolean) =>
    networks.map((one) => {
      const from = one[to === 'real' ? 'seen' : 'real'];
      return rule(`${from} to ${one[to]}`, ...translate(side, from, one[to], isQuote), verdict('return'));
    });
  return [
    { name, rules: [...ifError(networks, jumpTo(`${name}_quote`)), ...rules(false)] },
    { name: `${name}_quote`, rules: rules(true) },
  ];
}

/**
 * A route for the internet also matches a server's replies to a client that has come directly, as through a port forwarding. Conntrack
 * knows that flow by its real address, and has not seen the reply yet. So the pairs of such flows are noted.
 */
function directPairs(networks: readonly Network[]) {
  const families = familiesOf(networks);
  const setOf = (family: IpFamily) => timedSet('direct_pairs', family, [`${family}_addr`, `${family}_addr`]);
  const key = (family: IpFamily, view: View) => [
    ...matchFamily(family),
    loadAddress(family, 'source', view),
    loadAddress(family, 'dest', view, ADDRESSES[family].length / 4),
  ];
  return {
    sets: families.map(setOf),
    note: networks.map(({ real }) =>
      rule(
        `a direct client of ${real}`,
        ...matchSide('dest', real),
        ...isForwarded,
        ...matchInputInterface(DEVICES, '!='),
        ...isOriginal,
        ...key(familyOf(real), 'answer'),
        renewInSet(setOf(familyOf(real)).name),
      ),
    ),
    pass: families.map((family) =>
      rule(`to a direct client, ${family}`, ...key(family, 'packet'), lookupSet(setOf(family).name), accept),
    ),
  };
}

/**
 * Once the kernel has learned a smaller MTU for a host on its IPv6 link, it resolves that host's seen address, and no lock on the route
 * prevents that. So a solicitation for a seen address asks for the real one, and the next advertisement of that address answers it.
 */
function neighborDiscovery(networks: readonly Network[]) {
  const some = networks.filter(({ real }) => familyOf(real) === 'ipv6');
  if (some.length === 0) return { sets: [], chains: [], sent: [], received: [] };
  const set = timedSet('solicited', 'ipv6', ['ipv6_addr']);
  const { length, dest } = ADDRESSES.ipv6;
  const loadTarget = loadPayload('transport', ICMP_HEADER, length);
  const storeTarget = storePayload('transport', ICMP_HEADER, length, { offset: CHECKSUM.icmp });
  const ifTarget = (cidr: Cidr) => [
    ...[loadTarget, maskRegister(maskBytes(prefixLength(cidr), length)), compare('==', addressHex(cidr))],
    loadTarget,
  ];
  const ifType = (type: string) => [
    ...matchL4Protocol(IPPROTO_ICMPV6),
    ...matchFamily('ipv6'),
    loadPayload('transport', 0, 1),
    compare('==', type),
  ];
  // A solicited-node group ends in the last three bytes of the target, which a prefix longer than 104 bits changes.
  const regroup = [
    ...[loadPayload('network', dest, 1), compare('==', 'ff')],
    ...[loadPayload('transport', ICMP_HEADER + length - 4, 4), bitwise('00ffffff', 'ff000000')],
    storePayload('network', dest + length - 4, 4, { isInPseudoHeader: true }),
  ];
  const solicit = ({ real, seen }: Network) =>
    rule(
      `for ${seen}`,
      ...ifTarget(seen),
      renewInSet(set.name),
      replacePrefix(real),
      storeTarget,
      ...regroup,
    );
  const advertise = ({ real, seen }: Network) =>
    rule(
      `of ${real}`,
      ...ifTarget(real),
      replacePrefix(seen),
      lookupSet(set.name),
      deleteFromSet(set.name),
      storeTarget,
    );
  return {
    sets: [set],
    chains: [
      { name: 'map_solicitation', rules: some.map(solicit) },
      { name: 'map_advertisement', rules: some.map(advertise) },
    ],
    sent: [rule('a neighbor solicitation', ...ifType(SOLICITATION), jumpTo('map_solicitation'))],
    received: [rule('a neighbor advertisement', ...ifType(ADVERTISEMENT), jumpTo('map_advertisement'))],
  };
}

/** The chains that decide whether a packet from a hidden network is for Arctic. */
function clientChains(hidden: readonly Network[], clients: readonly Cidr[], classes: readonly ClassHead[]) {
  const mapped = classes.filter(({ family }) => familiesOf(hidden).includes(family));
  const bySource = mapped.filter(({ source_length }) => source_length !== null);
  const byDestination = mapped.filter((one) => !bySource.includes(one));
  const isWide = ({ site_length }: ClassHead): boolean => site_length === undefined;
  const pairs = directPairs(mapped.some(isWide) ? hidden : []);
  const shown = networkSets(
    'map_clients',
    clients.map((cidr) => ({ cidr })),
  );
  const toSeen = goTo('map_source');
  const chains: readonly NftChain[] = [
    {
      name: 'map_client',
      rules: [
        ...ifRouted(
          byDestination.filter((one) => !isWide(one)),
          'packet',
          toSeen,
        ),
        ...onLinkOnly,
        ...hidden.map(({ seen }) =>
          rule(`to this host in ${seen}`, ...matchSide('dest', seen), ...matchLocalDestination(), toSeen),
        ),
        ...shown.lookups('dest').map(({ name, match }) => rule(`to ${name}`, ...match, toSeen)),
        ...(mapped.some(isWide) || bySource.length > 0
          ? [rule('to this host or a group', ...toThisHostOrGroup, accept), ...pairs.pass]
          : []),
        ...ifRouted(byDestination.filter(isWide), 'packet', toSeen),
        ...(bySource.length === 0
          ? []
          : [
              rule('these routes name the seen source', jumpTo('map_source')),
              ...ifRouted(bySource, 'packet', accept),
              rule('on no route', goTo('unmap_source')),
            ]),
      ],
    },
    ...translation('map_source', 'source', hidden, 'seen'),
    ...translation('unmap_source', 'source', hidden, 'real'),
  ];
  return { chains, sets: [...pairs.sets, ...shown.sets], note: pairs.note };
}

/** A second prefix holds only between its network and its viewers. A reply to any other site would come from the first one. */
function secondPrefix(one: Network, at: number) {
  const name = `map_second_${at + 1}`;
  const viewers = networkSets(
    `${name}_viewers`,
    (one.viewers ?? []).flatMap((cidr) => (familyOf(cidr) === familyOf(one.real) ? { cidr } : [])),
  );
  const ifViewer = (...match: readonly NftExpression[]) =>
    viewers.lookups('dest').map((set) => rule(`to ${set.name}`, ...match, ...set.match, goTo(name)));
  return {
    sets: viewers.sets,
    chains: translation(name, 'source', [one], 'seen'),
    packets: ifViewer(...matchSide('source', one.real)),
    errors: ifViewer(...matchSide('source', one.real, true)),
    admit: [
      ...viewers.ifSource(goTo('map_dest')).map(({ comment, expressions }) => ({
        comment,
        expressions: [...matchSide('dest', one.seen), ...expressions],
      })),
      rule(`from no viewer of ${one.seen}`, ...matchSide('dest', one.seen), drop),
    ],
  };
}

/** The guard has the maps of the routes. */
export function compileMapping({ mapping, classes }: DesiredFirewall): {
  readonly sets: readonly NftSet[];
  readonly chains: readonly NftChain[];
} {
  if (mapping === undefined) return { sets: [], chains: [] };
  const { networks } = mapping;
  const hidden = networks.filter(({ viewers }) => viewers === undefined);
  const seconds = networks.filter((one) => !hidden.includes(one)).map(secondPrefix);
  const client = clientChains(hidden, mapping.clients, classes);
  const neighbors = neighborDiscovery(networks);
  const each = (
    some: readonly Network[],
    side: Side,
    of: 'real' | 'seen',
    ...then: readonly NftExpression[]
  ) =>
    some.map((one) =>
      rule(`${side === 'source' ? 'from' : 'to'} ${one[of]}`, ...matchSide(side, one[of]), ...then),
    );
  const intoTunnel = rule('into a tunnel', ...matchOutputInterface(DEVICES), accept);
  const withHidden = (chain: NftChain) => (hidden.length > 0 ? [chain] : []);
  const chains: readonly NftChain[] = [
    {
      ...hooked('guard', 'map_in'),
      rules: [
        rule('out of a tunnel', ...fromTunnel, goTo('map_arrival')),
        rule('loopback', ...matchLoopback('=='), accept),
        ...neighbors.received,
        ...each(hidden, 'source', 'real', goTo('map_client')),
        ...seconds.flatMap(({ packets }) => packets),
        ...ifError(networks, goTo('map_error')),
      ],
    },
    {
      // A router in the site may have an address outside the mapped networks.
      name: 'map_error',
      rules: [
        ...hidden.map(({ real }) =>
          rule(`about ${real}`, ...matchSide('source', real, true), goTo('map_client')),
        ),
        ...seconds.flatMap(({ errors }) => errors),
      ],
    },
    {
      // The site's hosts would take a client of another site with the same subnet for a neighbor.
      name: 'map_arrival',
      rules: [...ifError(hidden, accept), ...each(hidden, 'source', 'real', drop)],
    },
    ...withHidden({ ...hooked('guard', 'map_dial'), rules: [rule('a dial', ...isDial, goTo('map_dialed'))] }),
    { name: 'map_dialed', rules: each(hidden, 'dest', 'seen', goTo('map_arrival')) },
    ...withHidden({
      ...hooked('guard', 'unmap'),
      rules: [
        intoTunnel,
        rule('sent by this host', ...sentByThisHost, accept),
        ...client.note,
        ...each(hidden, 'source', 'seen', goTo('unmap_source')),
      ],
    }),
    {
      ...hooked('guard', 'map_out'),
      rules: [...neighbors.sent, ...each(networks, 'dest', 'seen', goTo('map_leaving'))],
    },
    {
      name: 'map_leaving',
      rules: [
        intoTunnel,
        rule('loopback', ...matchOutputInterface('lo'), accept),
        rule('sent by this host', ...sentByThisHost, goTo('map_admitted')),
        rule('out of a tunnel', ...fromTunnel, goTo('map_admitted')),
        rule('a reply to a bypass', ...isReply, goTo('map_dest')),
        rule("the host's firewall has not seen its real destination", drop),
      ],
    },
    {
      name: 'map_admitted',
      rules: [
        ...(seconds.length > 0 ? ifError(networks, goTo('map_dest')) : []),
        ...seconds.flatMap(({ admit }) => admit),
        rule('to its host', goTo('map_dest')),
      ],
    },
    ...translation('map_dest', 'dest', networks, 'real'),
    ...client.chains,
    ...neighbors.chains,
    ...seconds.flatMap((one) => one.chains),
  ];
  return { chains, sets: [...client.sets, ...neighbors.sets, ...seconds.flatMap(({ sets }) => sets)] };
}
