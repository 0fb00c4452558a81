/**
 * Leads each answer the way that its question came, whatever other programs do to conntrack. Pure.
 *
 * A tracked connection names its tunnel in its mark, which outlives the agent. Other programs may overwrite that mark, so a map
 * keeps a copy under the connection's id. More maps hold the answers that are expected:
 *
 *   zone       with the conntrack zone of their question.
 *   expected   with the tunnel that their question came from, or 0 if it came from this site. openers.ts needs that when conntrack
 *              has lost the flow.
 *   untracked  likewise, for the answers that conntrack must not see, because it has no entry of their question.
 */

import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  deleteFromMap,
  goTo,
  hostWord,
  jumpTo,
  loadCt,
  loadImmediate,
  loadMeta,
  loadReplyZone,
  lookupMap,
  lookupSet,
  matchCtLabel,
  matchCtState,
  matchCtStatus,
  matchInputInterface,
  matchLocalDestination,
  matchOutputInterface,
  notInSet,
  notrack,
  renewInMap,
  setCtLabel,
  storeCtMark,
  storeMeta,
  storeZone,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { DEVICES } from '../shared/devices.ts';
import { FORMS, flowKey, flowSet, forEachKey, inMap, type Key, withoutOpener } from '../shared/flow-keys.ts';
import { accept, cameDirectly, isOriginal, isReply, matchCtKind, notAnError } from '../shared/packets.ts';
import { type ClassHead, FAMILIES, ifIcmpError, ifRouted, peek } from '../shared/select.ts';
import { LABEL, MARK, timedSet } from '../state.ts';
import { probe, probeRules, withhold } from './drop-probes.ts';
import { PAIRS, TUNNELS } from './twins.ts';

const COPIES = 'tunnel_of_connection';
/** The register behind the longest key. */
const VALUE = 11;

const untracked = matchCtState('untracked');
const fromTunnel = matchInputInterface(DEVICES);
const notTranslated = matchCtStatus({ snat: false, dnat: false });
const back = verdict('return');

export const wayBackSets: readonly NftSet[] = [
  timedSet(COPIES, undefined, ['mark'], 'mark'),
  ...FAMILIES.flatMap((family) => [
    flowSet('zone', family, 'inet_service'),
    flowSet('expected', family, 'mark'),
    flowSet('untracked', family, 'mark'),
  ]),
];

const forgetCopy = [loadCt('id'), loadImmediate(hostWord(0), 1), deleteFromMap(COPIES, 1)];
export const keepCopy = [loadCt('id'), loadCt('mark', 1), renewInMap(COPIES, 1)];
export const restoreCopy = [loadCt('id'), lookupMap(COPIES), storeCtMark()];

/** Before any rule reads the connection's mark. Another program may have overwritten it, even with the mark of a packet of ours. */
export const recallTunnel: readonly NftRule[] = [
  {
    comment: 'the tunnel that it came from',
    expressions: [...matchCtLabel(LABEL.opener), ...restoreCopy, ...isReply, ...keepCopy],
  },
  {
    comment: 'it came from no tunnel',
    expressions: [
      ...matchCtKind(MARK.tunnel),
      ...matchCtLabel(LABEL.carried),
      ...matchCtLabel(LABEL.opener, false),
      loadImmediate(hostWord(MARK.entered)),
      storeCtMark(),
    ],
  },
];

/** For a packet out of a tunnel. */
export const rememberTunnel: readonly NftRule[] = [
  // Not only a new one: the number of a peer may change under it.
  { comment: 'a question', expressions: [...isOriginal, ...notAnError, goTo('remember')] },
  {
    comment: 'a helper expected it',
    expressions: [...matchCtStatus({ confirmed: false }), goTo('remember')],
  },
];

/** The marks of the tunnels to the entries of services with `reject`. */
export const GUARDED = 'guarded_entries';

/**
 * For a packet of this site. If a helper has expected its flow, conntrack has given it the mark of the parent. Under `reject` it
 * follows the parent into that tunnel. The copy then names the answerer's tunnel, so the mark, which names the opener's, is cleared.
 */
export const followParent = (sent: readonly NftExpression[] = []): readonly NftRule[] => [
  {
    comment: 'its parent came out of a tunnel',
    expressions: [
      ...matchCtStatus({ expected: true, confirmed: false }),
      loadCt('mark'),
      lookupSet(GUARDED),
      ...keepCopy,
      ...setCtLabel(LABEL.carried),
      loadImmediate(hostWord(0)),
      storeCtMark(),
    ],
  },
  {
    comment: 'it follows its parent',
    expressions: [
      ...matchCtStatus({ expected: true }),
      ...isOriginal,
      ...matchCtLabel(LABEL.opener, false),
      loadCt('id'),
      lookupMap(COPIES),
      storeMeta('mark'),
      loadCt('id'),
      loadMeta('mark', 1),
      renewInMap(COPIES, 1),
      ...sent,
      probe,
    ],
  },
];

/** For a packet that did not come out of a tunnel. */
export const leaveTunnel: readonly NftRule[] = [
  {
    comment: 'it came from a tunnel before',
    expressions: [...matchCtKind(MARK.tunnel), ...isOriginal, ...notAnError, jumpTo('forget_expected')],
  },
  {
    comment: 'its answers go directly now',
    expressions: [
      ...matchCtLabel(LABEL.opener),
      ...isOriginal,
      ...notAnError,
      ...setCtLabel(LABEL.direct),
      ...forgetCopy,
    ],
  },
  cameDirectly,
];

/** Gives an untracked answer the mark of its tunnel. */
export const answerUntracked: NftRule = {
  comment: 'not tracked',
  expressions: [...untracked, jumpTo('answer_untracked')],
};

const trackingRules = (ofUdp: boolean): readonly NftRule[] =>
  FORMS.filter(({ isUdp }) => isUdp === ofUdp).map(({ match, name }) => ({
    comment: `it may be an answer, ${name}`,
    expressions: [...match, goTo(`track_${name}`)],
  }));

/** Before conntrack, and before the rules with which other programs choose a zone or none. TCP must not reach `others`. */
export const trackAsAsked = { udp: trackingRules(true), others: trackingRules(false) };

/** These three are for a packet that has passed this host, behind source NAT. */
export const trackAnswers: NftRule = {
  comment: 'conntrack has the question',
  expressions: [...matchCtState('new'), jumpTo('track_answers')],
};
export const expectAnswer: NftRule = {
  comment: 'out of a tunnel',
  expressions: [...fromTunnel, goTo('expect')],
};
export const expectAnswerFromTunnel: NftRule = {
  comment: 'into a tunnel',
  expressions: [...matchOutputInterface(DEVICES), goTo('expect')],
};

/** Accepts a packet of this site that bypasses its tunnel. */
export const bypass: NftExpression = goTo('bypass');

/**
 * For a packet of a flow that has no entry in conntrack. If it is an expected answer, the next ones are not tracked, unless they are
 * addressed to this host: it could refuse them with an error that quotes them, and that error would find no way back.
 */
export const ifExpected = (then: NftExpression): readonly NftRule[] => [
  ...forEachKey('an expected answer to this host', (key, family) => [
    ...key('packet'),
    ...inMap(`expected_${family}`),
    ...matchLocalDestination(),
    then,
  ]),
  ...forEachKey('an expected answer', (key, family) => [
    ...viaMark([...key('packet'), lookupMap(`expected_${family}`)]),
    ...key('packet'),
    renewInMap(`untracked_${family}`, VALUE),
    then,
  ]),
];

/** For a datagram to this host. It answers one of the host's own programs, and not a flow that the host has masqueraded for a tunnel. */
export const ifAskedByThisHost = (when: readonly NftExpression[], then: NftExpression): readonly NftRule[] =>
  FORMS.filter(({ isUdp }) => isUdp).map(({ match, key, family, name }) => ({
    comment: `asked by this host, ${name}`,
    expressions: [
      ...when,
      ...match,
      ...matchLocalDestination(),
      ...peek([...key('packet'), lookupMap(`expected_${family}`)], VALUE + 1),
      compare('==', hostWord(0)),
      then,
    ],
  }));

/** Notes this packet, or its answer, as an answer to this site. */
export const expectHere = (of: 'packet' | 'answer', when: readonly NftExpression[]): readonly NftRule[] =>
  forEachKey('asked from this site', (key, family) => [
    ...when,
    loadImmediate(hostWord(0), VALUE),
    ...key(of),
    renewInMap(`expected_${family}`, VALUE),
  ]);

/**
 * For a packet at an exit. Conntrack may take the server of a direct flow for its opener. When the client then enters a tunnel, its
 * packets count as replies, and the server's must follow them into that tunnel all the same.
 */
export const followReplies: NftRule = {
  comment: 'the way of a reply',
  expressions: [...isReply, ...notAnError, ...notTranslated, ...withoutOpener, jumpTo('replied')],
};

/** For a packet that leaves by no tunnel. A routing rule or a later mark may have misled it, or its tunnel is forgotten. */
export const withholdAnswers: readonly NftRule[] = [
  {
    comment: 'an answer to a tunnel',
    expressions: [...matchCtLabel(LABEL.opener), ...matchCtLabel(LABEL.direct, false), ...isReply, withhold],
  },
  {
    comment: 'the same, of a connection that has returned to its tunnel',
    expressions: [...matchCtLabel(LABEL.opener), ...isReply, loadCt('id'), ...inMap(COPIES), withhold],
  },
  { comment: 'not tracked', expressions: [...untracked, jumpTo('withhold_untracked')] },
];

/** Leaves the mark of the tunnel in the first register. */
const findTunnel = (key: readonly NftExpression[], family: IpFamily): readonly NftExpression[] => [
  ...peek([...key, lookupMap(`untracked_${family}`)], VALUE + 1),
  compare('!=', hostWord(0)),
];

/** The value passes through the packet's mark. Otherwise nft aborts whenever it reads the ruleset. */
const viaMark = (find: readonly NftExpression[]): readonly NftExpression[] => [
  loadMeta('mark', VALUE + 1),
  ...find,
  storeMeta('mark'),
  loadMeta('mark', VALUE),
  storeMeta('mark', VALUE + 1),
];
const loadTunnelOfArrival = viaMark([loadMeta('iifname'), lookupMap(TUNNELS)]);

const forgetAnswer = (map: string, key: Key, family: IpFamily): readonly NftExpression[] => [
  ...key('answer'),
  loadImmediate(hostWord(0), VALUE),
  deleteFromMap(`${map}_${family}`, VALUE),
];

const questionLeftTunnel = forEachKey('a question has left its tunnel', (key, family) => [
  ...findTunnel(key('answer'), family),
  ...forgetAnswer('untracked', key, family),
]);

/** The work of `followReplies` on a reply of UDP from this site. */
export const forgetQuestion: readonly NftRule[] = questionLeftTunnel
  .filter((_, at) => FORMS[at]?.isUdp)
  .map((rule) => ({ ...rule, expressions: [...notTranslated, ...rule.expressions] }));

/** The work of `trackAnswers` on a datagram of UDP. */
export const trackDatagram: readonly NftRule[] = FORMS.filter(({ isUdp }) => isUdp).map(
  ({ match, key, family, name }) => ({
    comment: `conntrack has the question, ${name}`,
    expressions: [...matchCtState('new'), ...match, ...forgetAnswer('untracked', key, family)],
  }),
);

export const noteExpected = (
  key: Key,
  family: IpFamily,
  origin: 'site' | 'tunnel',
): readonly NftExpression[] => [
  ...(origin === 'site' ? [loadImmediate(hostWord(0), VALUE)] : loadTunnelOfArrival),
  ...key('answer'),
  renewInMap(`expected_${family}`, VALUE),
];
const noteZone = (key: Key, family: IpFamily): readonly NftExpression[] => [
  ...key('answer'),
  loadReplyZone(VALUE),
  renewInMap(`zone_${family}`, VALUE),
];

/** The work of the chain `expect` on a tracked request of UDP, except for its first packet. */
export const expectDatagram = (
  family: IpFamily,
  origin: 'site' | 'tunnel',
  hasZones: boolean,
): readonly NftExpression[] => {
  const key = flowKey(family, true);
  return [...noteExpected(key, family, origin), ...(hasZones ? noteZone(key, family) : [])];
};

const expectUntracked = (comment: string, loadTunnel: readonly NftExpression[]): readonly NftRule[] =>
  forEachKey(comment, (key, family) => [
    ...loadTunnel,
    ...key('answer'),
    renewInMap(`untracked_${family}`, VALUE),
  ]);

const repliedChains = (classes: readonly ClassHead[]): readonly NftChain[] => [
  {
    name: 'replied',
    rules: [
      { comment: 'out of a tunnel', expressions: [...fromTunnel, goTo('replied_by_tunnel')] },
      ...questionLeftTunnel,
    ],
  },
  {
    name: 'replied_by_tunnel',
    rules: [
      {
        comment: 'a tunnel had its question',
        expressions: [...matchCtLabel([LABEL.carried, LABEL.opener]), back],
      },
      ...forEachKey('an expected answer', (key, family) => [
        ...key('packet'),
        ...inMap(`expected_${family}`),
        back,
      ]),
      // The routes then lead the other direction, and can bypass it.
      ...ifRouted(classes, 'answer', back),
      { comment: 'it ends the shortcut of the flow', expressions: setCtLabel(LABEL.answerer) },
      ...expectUntracked('a question', loadTunnelOfArrival),
    ],
  },
];

export const wayBackChains = (
  classes: readonly ClassHead[],
  isExit: boolean,
  hasZones: boolean,
  noteRequest: readonly NftExpression[],
): readonly NftChain[] => [
  ...(isExit ? repliedChains(classes) : []),
  {
    name: 'forget_expected',
    rules: forEachKey('its answer', (key, family) => forgetAnswer('expected', key, family)),
  },
  {
    name: 'track_answers',
    rules: forEachKey('its answer', (key, family) => [...forgetAnswer('untracked', key, family), back]),
  },
  {
    name: 'bypass',
    rules: [
      {
        comment: 'to be counted',
        expressions: [...fromTunnel, ...notAnError, ...setCtLabel(LABEL.bypassed)],
      },
      { comment: 'out of a tunnel', expressions: [...fromTunnel, accept] },
      ...expectHere('answer', notAnError),
      { comment: 'directly', expressions: [accept] },
    ],
  },
  {
    name: 'remember',
    rules: [
      {
        comment: 'the copy names another tunnel',
        expressions: [
          loadCt('mark'),
          loadMeta('iifname', 1),
          notInSet(PAIRS),
          ...forgetCopy,
          jumpTo('forget_expected'),
        ],
      },
      { comment: 'in the mark', expressions: [loadMeta('iifname'), lookupMap(TUNNELS), storeCtMark()] },
      { comment: 'in the copy', expressions: [...setCtLabel(LABEL.opener), ...keepCopy] },
      ...(noteRequest.length > 0 ? [{ comment: 'the tunnel works', expressions: noteRequest }] : []),
    ],
  },
  ...FORMS.map(({ family, key, match, name }) => ({
    name: `track_${name}`,
    rules: [
      ...probeRules(fromTunnel, jumpTo, [family]),
      {
        comment: 'conntrack has no entry of its question',
        expressions: [...match, ...key('packet'), ...inMap(`untracked_${family}`), notrack(), back],
      },
      ...(hasZones
        ? [
            {
              comment: 'in the zone of its question',
              expressions: [...match, ...key('packet'), lookupMap(`zone_${family}`), storeZone()],
            },
          ]
        : []),
    ],
  })),
  {
    name: 'expect',
    rules: [
      { comment: 'answers', expressions: [...isReply, accept] },
      ...FAMILIES.flatMap((family) => ifIcmpError(family, [accept])),
      { comment: 'not tracked', expressions: [...untracked, goTo('expect_untracked')] },
      ...expectHere('answer', matchInputInterface(DEVICES, '!=')),
      ...(isExit
        ? forEachKey('asked from a tunnel', (key, family) => [
            ...fromTunnel,
            ...noteExpected(key, family, 'tunnel'),
          ])
        : []),
      ...(hasZones ? forEachKey('its zone', (key, family) => [...noteZone(key, family), accept]) : []),
    ],
  },
  {
    name: 'expect_untracked',
    rules: [
      ...forEachKey('an answer expects none', (key, family) => [
        ...key('packet'),
        ...inMap(`untracked_${family}`),
        accept,
      ]),
      ...(isExit ? expectUntracked('out of a tunnel', loadTunnelOfArrival) : []),
      ...expectUntracked('into a tunnel', [
        ...matchOutputInterface(DEVICES),
        loadImmediate(hostWord(0), VALUE),
      ]),
    ],
  },
  {
    name: 'answer_untracked',
    rules: isExit
      ? [
          ...forEachKey('an answer to a tunnel', (key, family) => [
            ...findTunnel(key('packet'), family),
            storeMeta('mark'),
            ...key('packet'),
            loadMeta('mark', VALUE),
            renewInMap(`untracked_${family}`, VALUE),
            back,
          ]),
          ...questionLeftTunnel,
        ]
      : [],
  },
  {
    name: 'withhold_untracked',
    rules: isExit
      ? forEachKey('an answer to a tunnel', (key, family) => [...findTunnel(key('packet'), family), withhold])
      : [],
  },
];
