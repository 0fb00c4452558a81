/**
 * The guard lets the answers of a direct connection pass. These rules find the packets that conntrack only takes for such answers,
 * because it lost the flow and then saw the server first. They need no agent. Pure.
 */

import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  goTo,
  IPPROTO_TCP,
  jumpTo,
  lookupSet,
  matchCtStatus,
  matchL4Protocol,
  renewInSet,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { flowKey, flowSet, forEachKey, withoutOpener } from '../shared/flow-keys.ts';
import { unprovenAnswer } from '../shared/openers.ts';
import { accept, isOriginal, isReply, sentByThisHost } from '../shared/packets.ts';
import { FAMILIES } from '../shared/select.ts';

const tcp = matchL4Protocol(IPPROTO_TCP);
const back = verdict('return');

/** Accepts an answer. It returns for a client's packet, on which the routes then decide. */
export const acceptAnswers: NftRule = {
  comment: 'answers to a direct connection',
  expressions: [...isReply, jumpTo('answer')],
};

/** For a packet that enters a tunnel. */
export const noteCarriedCall: NftRule = {
  comment: 'a client sends',
  expressions: [...isOriginal, ...withoutOpener, jumpTo('note_call')],
};
/** For a packet that the guard refuses. Without an entry it may as well be an answer whose flow conntrack has lost. */
export const noteRefusedCall: NftExpression = jumpTo('refused_call');

/** The work of `noteCarriedCall` on a datagram of UDP. */
export const renewCall = (family: IpFamily): readonly NftExpression[] => [
  ...flowKey(family, true)('packet'),
  renewInSet(`calls_${family}`),
];

export const directAnswerSets: readonly NftSet[] = FAMILIES.map((family) => flowSet('calls', family));

const renewKnown = forEachKey('a client of this site', (key, family) => [
  ...key('packet'),
  lookupSet(`calls_${family}`),
  ...key('packet'),
  renewInSet(`calls_${family}`),
  back,
]);

/** Only an entry has calls to remember. */
export const directAnswerChains = (isEntry: boolean): readonly NftChain[] => [
  {
    name: 'answer',
    rules: [
      { comment: 'TCP of this host', expressions: [...tcp, ...sentByThisHost, accept] },
      { comment: 'a client whose connection was picked up', expressions: [...unprovenAnswer, back] },
      ...(isEntry ? renewKnown : []),
      { comment: 'the far end has begun', expressions: [accept] },
    ],
  },
  {
    name: 'note_call',
    rules: isEntry
      ? forEachKey('its flow', (key, family) => [...key('packet'), renewInSet(`calls_${family}`)])
      : [],
  },
  {
    name: 'refused_call',
    rules: [
      {
        comment: 'it has gone directly before',
        expressions: [
          ...isOriginal,
          ...matchCtStatus({ confirmed: true }),
          ...withoutOpener,
          goTo('note_call'),
        ],
      },
      ...renewKnown,
    ],
  },
];
