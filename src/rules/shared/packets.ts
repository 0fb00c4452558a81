import type { NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  bitwise,
  CT_STATE_BITS,
  compare,
  hostWord,
  IPPROTO_TCP,
  interfaceNameBytes,
  loadAddressType,
  loadCt,
  loadImmediate,
  loadMeta,
  loadPayload,
  loadSocket,
  lookupMap,
  lookupSet,
  maskRegister,
  matchCtLabel,
  matchCtState,
  matchCtStatus,
  matchFamily,
  matchL4Protocol,
  matchLocalDestination,
  matchLocalSource,
  matchMark,
  outsideOfRange,
  storeCtMark,
  storeMeta,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { matchTcpOption } from '../../kernel/nft/tcp-options.ts';
import { LABEL, MARK } from '../state.ts';
import { deviceName } from './devices.ts';
import { byFamily, peek } from './select.ts';

export const INTERFACES = 'interfaces';
/** The map of the services that have an interface: by its name, what `markOf` gives what arrives there. */
export const interfacesMap = <S extends { readonly interface_name: string | null }>(
  services: readonly S[],
  markOf: (service: S) => number,
): NftSet => ({
  name: INTERFACES,
  keyTypes: ['ifname'],
  dataType: 'mark',
  elements: services.flatMap((service) =>
    service.interface_name === null
      ? []
      : [{ key: interfaceNameBytes(service.interface_name), data: hostWord(markOf(service)) }],
  ),
});

export const marksSet = (name: string, marks: readonly number[]): NftSet => ({
  name,
  keyTypes: ['mark'],
  elements: marks.map((mark) => ({ key: hostWord(mark) })),
});

const deviceBytes = (tunnel: number): string => interfaceNameBytes(deviceName(tunnel));

/** The devices of the tunnels with these marks. */
export const devicesSet = (name: string, tunnels: readonly number[]): NftSet => ({
  name,
  keyTypes: ['ifname'],
  elements: tunnels.map((tunnel) => ({ key: deviceBytes(tunnel) })),
});

/** Pairs of a mark and a tunnel's device. */
export const pairsSet = (
  name: string,
  pairs: readonly (readonly [mark: number, tunnel: number])[],
): NftSet => ({
  name,
  keyTypes: ['mark', 'ifname'],
  elements: pairs.map(([mark, tunnel]) => ({ key: hostWord(mark) + deviceBytes(tunnel) })),
});

/** Offset of the flags byte in a TCP header, and FIN, SYN, RST and ACK in it (RFC 9293 section 3.1). */
const TCP_FLAGS = 13;
const FIN_SYN_RST_ACK = '17';
const SYN = '02';
const SYN_ACK = '12';
/** LOOPBACK_IFINDEX (net/net_namespace.h): in every namespace. Four bytes to compare, where its name has sixteen. */
const LOOPBACK_INDEX = 1;
/** The register behind the one a mark is held in. */
const AFTER_MARK = 4;

/** `nft list` names a field only behind a test of its protocol. finish.ts removes the repeated tests. */
export const loadTcpFlags = (mask: string): NftExpression[] => [
  ...matchL4Protocol(IPPROTO_TCP),
  loadPayload('transport', TCP_FLAGS, 1),
  maskRegister(mask),
];
const loadFlags = loadTcpFlags(FIN_SYN_RST_ACK);

export const accept = verdict('accept');
/** The first packet of a connection, or not. */
export const matchSyn = (operator: '==' | '!='): NftExpression[] => [...loadFlags, compare(operator, SYN)];
/** A SYN, or the answer to one. */
export const matchSynFlag: readonly NftExpression[] = [...loadTcpFlags(SYN), compare('!=', '00')];
export const matchSynAck: readonly NftExpression[] = [...loadFlags, compare('==', SYN_ACK)];
/** Ends the rule's work for whatever is not the first packet of a connection. */
export const onlySyn: NftRule = { comment: 'only new connections', expressions: [...matchSyn('!='), accept] };
/** Rules for signed connections (BGP). Only the two ends have the key, so no proxy can accept one. */
export const ifSigned = (then: NftExpression): readonly NftRule[] =>
  (['TCP-MD5', 'TCP-AO'] as const).map((option) => ({
    comment: `signed with ${option}`,
    expressions: [...matchTcpOption(option), then],
  }));
export const onlyTcp: NftRule = {
  comment: 'only TCP',
  expressions: [loadMeta('l4proto'), compare('!=', '06'), accept],
};
/** Not addressed to this host. Costs as much as several maps, so only what one of them has is asked for it. */
export const notToSelf = matchLocalDestination('!=', AFTER_MARK);
/** In output only conntrack tells an own connection from a reply. */
export const newByFamily: readonly NftRule[] = byFamily.map(({ comment, expressions }) => ({
  comment,
  expressions: [...matchCtState('new'), ...expressions],
}));
/** A mark of one kind, whatever the service. */
export const matchKind = (kind: number): NftExpression[] => matchMark(kind, MARK.kindMask);
/** A mark of one kind that conntrack keeps for the connection. */
export const matchCtKind = (kind: number): NftExpression[] => [
  loadCt('mark'),
  maskRegister(hostWord(MARK.kindMask)),
  compare('==', hostWord(kind)),
];
export const matchCtMark = (mark: number): NftExpression[] => [loadCt('mark'), compare('==', hostWord(mark))];
export const matchLoopback = (operator: '==' | '!='): NftExpression[] => [
  loadMeta('iif'),
  compare(operator, hostWord(LOOPBACK_INDEX)),
];
/** What arrives on the interface of a service gets its mark, whatever the routes say. */
export const arrivals = (then: NftExpression): NftRule => ({
  comment: 'arrival on the interface of a service',
  expressions: [loadMeta('iifname'), lookupMap(INTERFACES), ...notToSelf, storeMeta('mark'), then],
});

/** Claimed in prerouting or in output. */
export const matchClaimed = matchMark(MARK.service, (MARK.kindMask & ~MARK.sent) >>> 0);
export const notClaimed: readonly NftExpression[] = [
  ...matchClaimed.slice(0, -1),
  compare('!=', hostWord(MARK.service)),
];
/** On its way into a tunnel, sent by this host or not. */
export const matchIntoTunnel = matchMark(MARK.tunnel, (MARK.kindMask & ~MARK.sent) >>> 0);
/** `meta mark set meta mark | MARK.sent`; the mark stays in the first register. */
export const markSent: readonly NftExpression[] = [
  loadMeta('mark'),
  bitwise(hostWord(~MARK.sent >>> 0), hostWord(MARK.sent)),
  storeMeta('mark'),
];

/** Takes our mark off. The bits between are others', such as kube-proxy's, by which it masquerades. */
export const unmark: readonly NftExpression[] = [
  loadMeta('mark'),
  maskRegister(hostWord(~(MARK.kindMask | MARK.numberMask) >>> 0)),
  storeMeta('mark'),
];

/**
 * For a claimed packet from the network. A router with a static route to this host returns the agent's own packets to a peer's address
 * in the remote network, and their mark is lost on the way. An error would read as a refusal by that peer.
 */
export const dropReturned = (...among: readonly NftExpression[]): NftRule => ({
  comment: 'a router has returned a packet of this host',
  expressions: [...among, ...matchLocalSource('=='), verdict('drop')],
});

/** Before a packet is classified. */
export const dropRestoredMark: NftRule = {
  comment: 'another program has copied our mark from conntrack',
  expressions: [...matchMark(MARK.service, MARK.ours), ...unmark],
};

/** Like `peekClass`, for the interface of a service. */
export const peekInterface: readonly NftExpression[] = peek(
  [loadMeta('iifname'), lookupMap(INTERFACES)],
  AFTER_MARK,
);

const RESTING = 'resting';
/** What of these marks is claimed goes directly: the peers they lead to are out of reach. */
export const restingSet = (marks: readonly number[]): NftSet => marksSet(RESTING, marks);
/**
 * Ahead of the rule that would mark the packet, so that it keeps the mark of another program. The routes of a service or tunnel
 * that rests keep their place: a wider one of another service does not get their traffic.
 */
export const ifResting = (
  what: string,
  peeked: readonly NftExpression[],
  ...then: readonly NftExpression[]
): NftRule => ({
  comment: `the peer is out of reach, ${what}`,
  expressions: [...peeked, lookupSet(RESTING), ...then],
});

export const taken: NftRule = { comment: 'taken by the engine', expressions: [...matchClaimed, accept] };

export const isOriginal: readonly NftExpression[] = [loadCt('direction'), compare('==', '00')];
export const isReply: readonly NftExpression[] = [loadCt('direction'), compare('==', '01')];

/** Both ends have sent a packet, and this one is no error. */
export const isEstablished: readonly NftExpression[] = [
  loadCt('state'),
  compare('==', hostWord(CT_STATE_BITS.established)),
];

/** Conntrack gives an ICMP error the entry of the flow that it quotes, so an error must not change that entry. */
export const notAnError = matchCtState('new', 'established');
export const sentByThisHost: readonly NftExpression[] = [loadMeta('iif'), compare('==', hostWord(0))];
/** An ICMP error of this host about an answer. It quotes that answer, and is addressed to the server. */
export const errorToAnswerer: readonly NftExpression[] = [
  ...sentByThisHost,
  ...matchCtState('related'),
  ...isOriginal,
];

export const fromAgent: readonly NftExpression[] = [
  ...matchMark(MARK.arrived, MARK.ownMask),
  ...sentByThisHost,
];

/** Of a link to a peer, or of a dial. The relay's replies have a number in their mark, and so have links on a chosen uplink. */
export const fromLinkOrDial: readonly NftExpression[] = [
  ...matchMark(MARK.own, MARK.dialMask),
  ...sentByThisHost,
];

/** Precedes a load from the socket in output. Kernels before 5.18 may crash if `socket` meets a packet without one. */
export const hasSocket: readonly NftExpression[] = [loadMeta('skuid'), compare('!=', 'ffffffff')];
/** In output, whichever mark another program has given the packet. */
export const fromAgentSocket: readonly NftExpression[] = [
  ...hasSocket,
  loadSocket('mark'),
  maskRegister(hostWord(MARK.ownMask)),
  compare('==', hostWord(MARK.arrived)),
];

/** For a packet that did not come out of a tunnel: its entry bypasses the tunnel now, so the answers must do the same. */
export const cameDirectly: NftRule = {
  comment: 'a connection leaves its tunnel',
  expressions: [
    ...matchCtKind(MARK.tunnel),
    ...isOriginal,
    ...notAnError,
    ...matchLoopback('!='),
    loadImmediate(hostWord(0)),
    storeCtMark(),
  ],
};

/** Broadcast and anycast lie between. */
const RTN = { local: 2, multicast: 5 } as const;
export const IPPROTO_ICMPV6 = 58;
/** Router and neighbour solicitation and advertisement, redirect (RFC 4861): 133 to 137. */
const FIRST_NEIGHBOUR = '85';
const LAST_NEIGHBOUR = '89';

export const toLinkLocal: NftRule = {
  comment: 'to a link-local address',
  expressions: [
    ...matchFamily('ipv6'),
    loadPayload('network', 24, 2),
    maskRegister('ffc0'),
    compare('==', 'fe80'),
    accept,
  ],
};

/** Accepts the unicast packets that never leave their link. */
export const onLinkOnly: readonly NftRule[] = [
  {
    comment: 'neighbour discovery',
    expressions: [
      ...matchL4Protocol(IPPROTO_ICMPV6),
      loadPayload('transport', 0, 1),
      compare('>=', FIRST_NEIGHBOUR),
      compare('<=', LAST_NEIGHBOUR),
      accept,
    ],
  },
  toLinkLocal,
];

/** Like `notToSelf`, and not addressed to a group either. */
export const toAnotherHost: readonly NftExpression[] = [
  loadAddressType('destination', AFTER_MARK),
  outsideOfRange(hostWord(RTN.local), hostWord(RTN.multicast), AFTER_MARK),
];

export const toThisHostOrGroup: readonly NftExpression[] = [
  loadAddressType('destination'),
  compare('>=', hostWord(RTN.local)),
  compare('<=', hostWord(RTN.multicast)),
];

/** Accepts packets that stay on this host or its links. */
export const staysOnLink: readonly NftRule[] = [
  { comment: 'to this host or a group', expressions: [...toThisHostOrGroup, accept] },
  ...onLinkOnly,
];

export const notOurs = [
  loadMeta('mark'),
  maskRegister(hostWord(MARK.ours)),
  compare('!=', hostWord(MARK.service)),
];
export const carried = matchCtLabel(LABEL.carried);
export const tunneled = matchCtLabel(LABEL.tunneled);
/** The copy of a client's SYN that the relay sends to its own listener (capture/forwarded.ts). */
export const isHandedOver: readonly NftExpression[] = [
  loadMeta('priority'),
  maskRegister(hostWord(MARK.ownMask)),
  compare('==', hostWord(MARK.arrived)),
];
/** The destination NAT of a flow that a helper expects only undoes a masquerade. */
export const isRedirected = matchCtStatus({ dnat: true, expected: false });
export const redirected: NftRule = {
  comment: 'sent elsewhere by this host',
  expressions: [...isRedirected, accept],
};

/** Marked, it would meet no route to the local stack, and the kernel drops what has a socket and is to be forwarded. */
export const notDelivered = (ipv4Only: boolean): readonly NftRule[] =>
  ipv4Only
    ? [{ comment: 'IPv6 is off on lo: let it go directly', expressions: [...matchFamily('ipv6'), accept] }]
    : [];

/** Matches the mark of an accepted socket. The agent's other sockets have no service number, and a dial's bit is none. */
export const matchAccepted = (...load: readonly NftExpression[]): readonly NftExpression[] => [
  ...load,
  maskRegister(hostWord(MARK.ownMask)),
  compare('==', hostWord(MARK.arrived)),
  ...load,
  maskRegister(hostWord(MARK.numberMask & MARK.dialMask)),
  compare('!=', hostWord(0)),
];

/** `kTrialSequence` of the relay. */
const TRIAL_SEQUENCE = '41524354';

/** A SYN with which the relay tries the forward rules (tunnel/connections.ts). It never leaves the host. */
export const isTrial: readonly NftExpression[] = [
  ...matchSyn('=='),
  loadPayload('transport', 4, 4),
  compare('==', TRIAL_SEQUENCE),
];
