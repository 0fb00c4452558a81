/** The shortcuts of `table inet arctic`. Pure. */

import type { NftExpression, NftRule } from '../../kernel/contract.ts';
import { compare, loadSocket, matchCtLabel, matchCtStatus, matchMark } from '../../kernel/nft/expressions.ts';
import { accept, fromAgent, fromLinkOrDial, isEstablished, isOriginal, notOurs } from '../shared/packets.ts';
import { ctKindIsNot, otherThanTcp, outOfTunnel, segment, shortcut, udp } from '../shared/shortcuts.ts';
import { matchUntouched } from '../shared/unrouted.ts';
import { LABEL, MARK } from '../state.ts';

const notRedirected = matchCtStatus({ dnat: false });

/** `divert` gives a packet to its socket. */
export const arrivingShortcuts = (divert: readonly NftExpression[]): readonly NftRule[] => [
  shortcut('other protocols', [...otherThanTcp, ...notRedirected, accept]),
  // Only a SYN is captured, so no later route takes this connection, and it needs no lookup of a socket.
  shortcut('its SYN was not captured', [
    ...segment,
    ...matchUntouched(LABEL.opened),
    ...isEstablished,
    ...notRedirected,
    accept,
  ]),
  shortcut('to an open socket of the relay', [
    ...matchCtLabel([LABEL.carried, LABEL.opener]),
    ...segment,
    ...notRedirected,
    ...matchCtLabel([LABEL.direct, LABEL.tunneled], false),
    ...ctKindIsNot(MARK.passed),
    loadSocket('transparent'),
    compare('==', '01'),
    loadSocket('wildcard'),
    compare('==', '00'),
    ...divert,
  ]),
];

export const filteredShortcuts: readonly NftRule[] = [
  shortcut('to the relay', [...matchMark(MARK.divert), ...segment, accept]),
  shortcut('to other sockets', [...matchMark(0), ...segment, accept]),
];

const notCaptured = [
  ...segment,
  ...matchCtLabel(LABEL.carried, false),
  ...ctKindIsNot(MARK.service | MARK.sent, MARK.divert | MARK.sent),
];

/** For the top of output. */
export const linkShortcut = shortcut('a link or a dial', [
  ...fromLinkOrDial,
  ...isOriginal,
  ...notCaptured,
  accept,
]);

/** For output, behind the rule for the relay's replies. */
export const sentShortcuts: readonly NftRule[] = [
  shortcut('a link that a peer has opened', [
    ...fromAgent,
    ...matchCtLabel(LABEL.opener, false),
    ...notCaptured,
    accept,
  ]),
  shortcut('a direct connection', [...segment, ...matchUntouched(), ...isEstablished, accept]),
];

export const notRefusedShortcut = shortcut('an established flow of another protocol', [
  ...otherThanTcp,
  ...isEstablished,
  ...notRedirected,
  accept,
]);

export const deliveredShortcut = shortcut('a datagram for this site', [
  ...outOfTunnel,
  ...udp,
  ...notOurs,
  accept,
]);
