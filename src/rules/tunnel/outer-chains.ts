/** The chains of the tunnel's table that enclose those of other programs. They take notes, and choose no packet's way. Pure. */

import type { NftChain, NftRule } from '../../kernel/contract.ts';
import {
  compare,
  hostWord,
  IPPROTO_TCP,
  jumpTo,
  loadMeta,
  matchCtLabel,
  matchCtState,
  matchInputInterface,
  matchL4Protocol,
  matchOutputInterface,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { hooked } from '../hooks.ts';
import { DEVICES } from '../shared/devices.ts';
import { accept, matchAccepted, matchKind, matchSyn } from '../shared/packets.ts';
import { LABEL, MARK } from '../state.ts';
import { probe, strikeOut } from './drop-probes.ts';
import { expectAnswer, expectAnswerFromTunnel, trackAsAsked, withholdAnswers } from './way-back.ts';

const fromTunnel = matchInputInterface(DEVICES);
const tcp = matchL4Protocol(IPPROTO_TCP);

export const notTcp: NftRule = {
  comment: "TCP is the TCP engine's",
  expressions: [...matchL4Protocol(IPPROTO_TCP), accept],
};

/** Before the chains of other programs. */
export const earlyChains = (isExit: boolean, capturesTcp: boolean): readonly NftChain[] => [
  {
    ...hooked('tunnel', 'received'),
    rules: [
      notTcp,
      { comment: 'an answer', expressions: [trackAsAsked] },
      { comment: 'out of a tunnel', expressions: [...fromTunnel, probe] },
    ],
  },
  {
    ...hooked('tunnel', 'sent'),
    rules: [
      ...(capturesTcp
        ? [
            {
              comment: 'replies of the TCP engine',
              expressions: [...matchAccepted(loadMeta('mark')), ...tcp, probe],
            },
          ]
        : []),
      notTcp,
      { comment: 'sockets of the agent', expressions: [...matchKind(MARK.own), accept] },
      ...(isExit ? [{ comment: 'an answer', expressions: [trackAsAsked] }] : []),
    ],
  },
];

/** Behind the filters of other programs. A host that captures no TCP probes none. */
export const lateChains = (
  isExit: boolean,
  capturesTcp: boolean,
  checkOnward: readonly NftRule[],
): readonly NftChain[] => [
  {
    ...hooked('tunnel', 'delivered'),
    rules: [...(capturesTcp ? [...strikeOut, notTcp] : [notTcp, ...strikeOut]), ...expectAnswer],
  },
  {
    ...hooked('tunnel', 'leaving'),
    rules: [
      {
        comment: 'only forwarded',
        expressions: [
          loadMeta('iif'),
          compare('!=', hostWord(0)),
          ...matchCtLabel([LABEL.carried, LABEL.opener], false),
          ...matchInputInterface(DEVICES, '!='),
          ...matchOutputInterface(DEVICES, '!='),
          accept,
        ],
      },
      ...checkOnward,
      { comment: 'may be an answer', expressions: [...matchCtLabel(LABEL.opener), jumpTo('answers_only')] },
      ...(isExit
        ? [
            {
              comment: 'the same, not tracked',
              expressions: [...matchCtState('untracked'), jumpTo('answers_only')],
            },
          ]
        : []),
      capturesTcp
        ? {
            // A SYN proxy of the host has answered the captured SYN, and the client goes on.
            comment: 'no sign that a captured SYN has passed',
            expressions: [loadMeta('iif'), compare('!=', hostWord(0)), ...tcp, ...matchSyn('!='), accept],
          }
        : notTcp,
      ...strikeOut,
    ],
  },
  {
    name: 'answers_only',
    rules: [
      ...[DEVICES, 'lo'].map((device) => ({
        comment: `by ${device}`,
        expressions: [...matchOutputInterface(device), verdict('return')],
      })),
      ...withholdAnswers,
    ],
  },
  {
    ...hooked('tunnel', 'left'),
    rules: [notTcp, ...expectAnswer, expectAnswerFromTunnel],
  },
];
