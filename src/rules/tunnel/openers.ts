/**
 * Decides whether a packet may open an entry in conntrack. Pure.
 *
 * Conntrack takes the first sender of a UDP flow, or of one without ports, for its opener. NAT, the guard and the way back all follow
 * that direction, and after a flush or a timeout either end may send first. So an answer opens no entry:
 *
 *   Answer                                           Evidence                           Until the next question
 *   to a client whose packets a route has claimed    the map `expected` (way-back.ts)   one is dropped, the others pass untracked
 *   of this site to a flow that the far site began   the set `answering`                dropped, for 5 s at most
 *   out of a tunnel, and permitted by no route       border.ts                          dropped
 *
 * A new table has no such memory. In its first seconds it holds back a packet from a routed network, unless its ports are those
 * of a question. The client of a running call sends anyway, and so opens the entry. A program that only answers stays silent.
 * passing-flows.ts puts older entries to the same test.
 */

import type { NftChain, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  jumpTo,
  loadMeta,
  lookupSet,
  maskRegister,
  matchCtLabel,
  matchCtState,
  matchCtStatus,
  matchInputInterface,
  matchL4Protocol,
  matchLocalDestination,
  renewInSet,
  setCtLabel,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { DEVICES } from '../shared/devices.ts';
import { flowSet, forEachKey, matchPort, withoutOpener } from '../shared/flow-keys.ts';
import { isReply, notAnError, sentByThisHost, toAnotherHost } from '../shared/packets.ts';
import { type ClassHead, FAMILIES, ifRouted } from '../shared/select.ts';
import { LABEL, timedSet } from '../state.ts';
import { strikeOut } from './drop-probes.ts';
import { expectHere, ifAskedByThisHost, ifExpected } from './way-back.ts';

/** With its element, which starts the test for running calls. */
export const TESTING: NftSet = {
  ...timedSet('testing_openers', undefined, ['mark']),
  elements: [{ key: hostWord(0) }],
};

const back = verdict('return');
const fromTunnel = matchInputInterface(DEVICES);
const udp = matchL4Protocol(17);
const notUdp = [loadMeta('l4proto'), compare('!=', '11')];
const portsOfAnswer = [...udp, ...matchPort('source', 'server'), ...matchPort('dest', 'client')];
/** It is no fault, so the probes do not count it. */
export const discard = goTo('discard');

export const openerSets: readonly NftSet[] = [
  { ...TESTING, elements: [] },
  ...FAMILIES.map((family) => flowSet('answering', family)),
];

/** In prerouting and output, before the way of the packet is decided. */
export const checkOpener: readonly NftRule[] = [
  {
    comment: 'it would open an entry',
    expressions: [
      ...matchCtStatus({ confirmed: false }),
      ...matchCtState('new'),
      ...withoutOpener,
      jumpTo('first_packet'),
    ],
  },
  {
    comment: 'an answer to a direct question',
    expressions: [...isReply, ...matchCtLabel(LABEL.opened), ...notAnError, jumpTo('direct_answer')],
  },
  {
    comment: 'the same, by its ports',
    expressions: [
      ...isReply,
      ...matchCtLabel([LABEL.opened, LABEL.carried, LABEL.opener], false),
      ...portsOfAnswer,
      jumpTo('direct_answer'),
    ],
  },
];

/** NAT has no other port to give such a flow, so the entry of its answer would lock the client out. */
const answerToMasqueraded: NftRule = {
  comment: 'without ports, to this host',
  expressions: [...notUdp, ...matchInputInterface(DEVICES, '!='), ...matchLocalDestination(), discard],
};

export const openerChains = (classes: readonly ClassHead[], isExit: boolean): readonly NftChain[] => [
  {
    name: 'first_packet',
    rules: [
      // A server on this host may have sent first after a reboot. To wait for its next question would lock its client out.
      // The border still drops the datagram unless a route permits it.
      ...(isExit ? ifAskedByThisHost(fromTunnel, back) : []),
      ...ifExpected(discard),
      ...forEachKey('it answers the far site', (key, family) => [
        ...key('packet'),
        lookupSet(`answering_${family}`),
        discard,
      ]),
      { comment: 'sent by this host', expressions: [...sentByThisHost, back] },
      {
        comment: 'it may answer a running call',
        expressions: [
          loadMeta('mark'),
          maskRegister(hostWord(0)),
          lookupSet(TESTING.name),
          ...matchCtStatus({ dnat: false }),
          goTo('test_opener'),
        ],
      },
      {
        comment: 'its sender has begun the flow',
        expressions: [...matchInputInterface(DEVICES, '!='), ...setCtLabel(LABEL.opened)],
      },
    ],
  },
  {
    name: 'test_opener',
    rules: [
      ...(isExit ? [answerToMasqueraded] : []),
      { comment: 'to this host', expressions: [...matchLocalDestination(), back] },
      {
        comment: 'the ports of a question',
        expressions: [...udp, ...matchPort('source', 'client'), ...matchPort('dest', 'server'), back],
      },
      ...ifRouted(classes, 'packet', back),
      ...ifRouted(classes, 'answer', goTo('hold_back')),
    ],
  },
  {
    name: 'hold_back',
    rules: [
      // With the ports of an answer it also waits for a client that seldom sends.
      ...expectHere('packet', portsOfAnswer),
      // Between two sites with routes to each other, a flow without ports needs no masquerade, and could be locked out by it.
      ...expectHere('packet', [...fromTunnel, ...notUdp]),
      { comment: 'the client may send first', expressions: [...toAnotherHost, discard] },
    ],
  },
  {
    name: 'direct_answer',
    rules: [
      {
        comment: 'a tunnel has touched it',
        expressions: [...matchCtLabel([LABEL.carried, LABEL.opener]), back],
      },
      ...ifRouted(classes, 'packet', goTo('note_answering')),
    ],
  },
  {
    name: 'note_answering',
    rules: forEachKey('its flow', (key, family) => [...key('packet'), renewInSet(`answering_${family}`)]),
  },
  {
    name: 'discard',
    rules: [...strikeOut, { comment: 'it opens no entry', expressions: [verdict('drop')] }],
  },
];
