/** The short ways through `table inet arctic`. Pure. */

import type { NftRule } from '../../kernel/contract.ts';
import { compare, loadMeta, matchCtLabels, matchCtStatus, matchMark } from '../../kernel/nft/expressions.ts';
import type { FastPaths } from '../shared/fast-paths.ts';
import {
  ctKindIsNot,
  established,
  intoTunnel,
  isOurs,
  notFromHere,
  outOfTunnel,
  segment,
  udp,
} from '../shared/flow-kinds.ts';
import { accept, fromAgent, isOriginal, notOurs } from '../shared/packets.ts';
import { matchUntouched, skipUnrouted } from '../shared/unrouted.ts';
import { LABEL, MARK } from '../state.ts';

const notTcp = [loadMeta('l4proto'), compare('!=', '06')];
const notRedirected = matchCtStatus({ dnat: false });

/** Only a SYN is captured, so no later route takes this connection, and it needs no lookup of a socket. */
const directConnection: NftRule = {
  comment: 'its SYN was not captured',
  expressions: [...segment, ...matchUntouched(LABEL.opened), ...notRedirected, accept],
};

export const CAPTURE_PATHS: FastPaths = {
  prerouting: [
    { name: 'other_protocols', when: [...notTcp, ...notRedirected] },
    () => [directConnection],
    {
      name: 'open',
      when: [...segment, ...notRedirected, ...matchCtLabels([], [LABEL.direct]), ...ctKindIsNot(MARK.passed)],
      follows: ['ours'],
    },
  ],
  filtered: [
    { name: 'to_the_relay', when: [...matchMark(MARK.divert), ...segment] },
    { name: 'to_other_sockets', when: [...matchMark(0), ...segment] },
  ],
  output: [
    established('request_of_the_agent', [
      ...fromAgent,
      ...segment,
      ...isOriginal,
      ...matchCtLabels([], [LABEL.carried]),
      ...ctKindIsNot(MARK.service | MARK.sent, MARK.divert | MARK.sent),
    ]),
    { name: 'direct', when: [...segment, ...matchUntouched()] },
  ],
  agent: [{ name: 'claimed', when: isOurs }, established('direct', notRedirected)],
  leaving: [
    skipUnrouted(),
    { name: 'out_of_a_tunnel', when: [...outOfTunnel, ...udp, ...notOurs], implies: notFromHere },
    { name: 'into_a_tunnel', when: [...intoTunnel, ...udp, ...notFromHere] },
  ],
};
