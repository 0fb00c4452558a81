/** The chains of the tunnel's table that enclose those of other programs. They take notes, and choose no packet's way. Pure. */

import type { NftChain, NftRule } from '../../kernel/contract.ts';
import {
  goTo,
  jumpTo,
  loadMeta,
  matchCtLabel,
  matchCtState,
  matchOutputInterface,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { hooked } from '../hooks.ts';
import { DEVICES } from '../shared/devices.ts';
import { accept, isOriginal, matchAccepted, matchCtMark, matchKind, notAnError } from '../shared/packets.ts';
import { forwarded, notIntoTunnel, notOutOfTunnel, otherThanTcp, segment, tcp } from '../shared/shortcuts.ts';
import { LABEL, MARK } from '../state.ts';
import { checkSyn } from './connections.ts';
import { probeRules, strikeOut, strikeOutBehindNat } from './drop-probes.ts';
import { onlyForwarded } from './shortcuts.ts';
import { dropStranded } from './transit.ts';
import {
  expectAnswer,
  expectAnswerFromTunnel,
  trackAnswers,
  trackAsAsked,
  withholdAnswers,
} from './way-back.ts';

export const notTcp: NftRule = { comment: "TCP is the TCP engine's", expressions: [...tcp, accept] };

/** Before the chains of other programs. */
export const earlyChains = (isExit: boolean, capturesTcp: boolean): readonly NftChain[] => [
  {
    ...hooked('tunnel', 'received'),
    rules: [...trackAsAsked.udp, notTcp, ...trackAsAsked.others],
  },
  {
    ...hooked('tunnel', 'sent'),
    rules: [
      ...(capturesTcp ? probeRules([...matchAccepted(loadMeta('mark')), ...tcp]) : []),
      notTcp,
      { comment: 'sockets of the agent', expressions: [...matchKind(MARK.own), accept] },
      ...(isExit ? [...trackAsAsked.udp, ...trackAsAsked.others] : []),
    ],
  },
];

const noteQuestion: NftRule = {
  ...trackAnswers,
  expressions: [...otherThanTcp, ...trackAnswers.expressions],
};

/** Its route is gone, and NAT has never seen it. The agent is about to delete its entry in conntrack (passing-flows.ts). */
const dropUntranslated: NftRule = {
  comment: 'it has left its tunnel, and still has its private source',
  expressions: [
    ...otherThanTcp,
    ...matchCtMark(MARK.entered),
    ...isOriginal,
    ...notAnError,
    ...forwarded,
    ...notOutOfTunnel,
    ...notIntoTunnel,
    verdict('drop'),
  ],
};

/** Behind the filters and the NAT of other programs. A host that captures no TCP probes none. */
export const lateChains = (
  isExit: boolean,
  capturesTcp: boolean,
  checkOnward: readonly NftRule[],
  shortcuts: readonly NftRule[],
  neverBypasses: boolean,
): readonly NftChain[] => [
  {
    ...hooked('tunnel', 'delivered'),
    rules: [...(capturesTcp ? [...strikeOut, notTcp] : [notTcp, ...strikeOut]), trackAnswers, expectAnswer],
  },
  {
    ...hooked('tunnel', 'leaving'),
    rules: [
      ...shortcuts,
      { comment: 'only forwarded', expressions: [...onlyForwarded, goTo('only_forwarded')] },
      ...(neverBypasses ? [dropUntranslated] : []),
      ...checkOnward,
      ...(isExit ? [dropStranded] : []),
      checkSyn,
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
            expressions: [...forwarded, ...segment, accept],
          }
        : notTcp,
      ...strikeOutBehindNat,
      ...(capturesTcp ? [notTcp] : []),
      trackAnswers,
      expectAnswer,
      expectAnswerFromTunnel,
    ],
  },
  { name: 'only_forwarded', rules: [noteQuestion] },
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
];
