/**
 * A SYN that went directly may be captured when its client repeats it. Both the server and the TCP engine then answer, and the
 * engine resets a client that has taken the server's answer. These rules leave the connection to one of the two. Pure.
 */

import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  deleteFromSet,
  IPPROTO_TCP,
  jumpTo,
  loadPayload,
  lookupSet,
  matchCtLabel,
  matchCtStatus,
  matchFamily,
  matchL4Protocol,
  matchOutputInterface,
  renewInSet,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { hooked } from '../hooks.ts';
import { matchSyn, matchSynAck, matchSynFlag } from '../shared/packets.ts';
import { ADDRESSES, FAMILIES, loadAddress } from '../shared/select.ts';
import { LABEL, timedSet } from '../state.ts';

const tcp = matchL4Protocol(IPPROTO_TCP);
const setName = (family: IpFamily): string => `repeated_syns_${family}`;

/** One rule for each family. It loads the client, the server and their ports from the client's packet or from an answer. */
const withKey = (
  comment: string,
  view: 'packet' | 'answer',
  act: (set: string) => readonly NftExpression[],
): readonly NftRule[] =>
  FAMILIES.map((family) => {
    const words = ADDRESSES[family].length / 4;
    return {
      comment: `${comment}, ${family}`,
      expressions: [
        ...matchFamily(family),
        loadAddress(family, 'source', view),
        loadAddress(family, 'dest', view, words),
        loadPayload('transport', view === 'packet' ? 0 : 2, 2, 2 * words),
        loadPayload('transport', view === 'packet' ? 2 : 0, 2, 2 * words + 1),
        ...act(setName(family)),
      ],
    };
  });

/** For a captured packet, where conntrack first sees it. */
export const noteRepeatedSyn: readonly NftExpression[] = [
  ...matchSyn('=='),
  ...matchCtStatus({ confirmed: true }),
  jumpTo('repeated_syn'),
];

/** The client has the server's answer or will get it again, so the connection stays direct. */
export const dropAnsweredSyn: NftRule = {
  comment: 'the server has answered it directly',
  expressions: [
    ...matchSyn('=='),
    ...matchCtStatus({ answered: true, assured: false }),
    ...matchCtLabel(LABEL.carried, false),
    verdict('drop'),
  ],
};

/** For postrouting. */
export const endWait: NftRule = {
  comment: 'a handshake',
  expressions: [...tcp, ...matchSynFlag, jumpTo('handshake')],
};

export const lateAnswerSets: readonly NftSet[] = FAMILIES.map((family) =>
  timedSet('repeated_syns', family, [`${family}_addr`, `${family}_addr`, 'inet_service', 'inet_service']),
);

export const lateAnswerChains: readonly NftChain[] = [
  { name: 'repeated_syn', rules: withKey('it waits for the engine', 'packet', (set) => [renewInSet(set)]) },
  {
    // Before conntrack, which would learn the server's sequence numbers and take the engine's for invalid.
    ...hooked('capture', 'answers'),
    rules: [{ comment: 'SYN and ACK', expressions: [...tcp, ...matchSynAck, jumpTo('late_answer')] }],
  },
  {
    name: 'late_answer',
    rules: withKey('the engine will answer', 'answer', (set) => [lookupSet(set), verdict('drop')]),
  },
  {
    name: 'handshake',
    rules: [
      { comment: 'SYN and ACK', expressions: [...tcp, ...matchSynAck, jumpTo('syn_answered')] },
      {
        comment: 'a SYN goes directly',
        expressions: [...tcp, ...matchSyn('=='), ...matchOutputInterface('lo', '!='), jumpTo('syn_passed')],
      },
    ],
  },
  // The engine's own answer passes prerouting too if it crosses loopback or a filtered bridge.
  { name: 'syn_answered', rules: withKey('its wait has ended', 'answer', (set) => [deleteFromSet(set)]) },
  { name: 'syn_passed', rules: withKey('its wait has ended', 'packet', (set) => [deleteFromSet(set)]) },
];

/** For a SYN that meets the entry of its own direct attempt (reconcilers/firewall/stale-attempts.ts). Its client repeats it. */
export const dropStaleAttempt: NftRule = {
  comment: 'it has gone directly with another source',
  expressions: [
    ...matchCtStatus({ snat: true, answered: false }),
    ...matchCtLabel(LABEL.carried, false),
    verdict('drop'),
  ],
};
