/**
 * Lets a packet out of a tunnel only if it belongs to a flow that another side began, or a route permits its peer to begin one. Pure.
 *
 * Conntrack knows the flows, also after a restart of the agent. The maps of way-back.ts know those that conntrack does not track.
 * A flow that came out of the same tunnel never counts: its peer could have given it any source address.
 */

import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  interfaceNameBytes,
  jumpTo,
  loadCt,
  loadMeta,
  loadPayload,
  lookupMap,
  lookupSet,
  matchCtLabel,
  matchCtState,
  matchCtStatus,
  matchFamily,
  matchInputInterface,
  matchL4Protocol,
  matchMark,
  notInSet,
  setMark,
  storeMeta,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { hooked } from '../hooks.ts';
import { DEVICES, deviceName } from '../shared/devices.ts';
import { forEachKey, loadNoPort, withoutOpener } from '../shared/flow-keys.ts';
import { accept, devicesSet, isOriginal, isReply, markSent, notAnError } from '../shared/packets.ts';
import {
  ADDRESSES,
  className,
  describeClass,
  FAMILIES,
  HEADERS,
  ICMP_HEADER,
  ifIcmpError,
  loadAddress,
  loadKey,
  lookupsOf,
  matchClass,
  peek,
} from '../shared/select.ts';
import { LABEL, MARK } from '../state.ts';
import { admitConnection } from './connections.ts';
import { discard } from './openers.ts';
import type { Permits, SitePermits } from './permits.ts';
import { PAIRS, TUNNELS } from './twins.ts';
import { ifExpected, restoreCopy } from './way-back.ts';

const EXACT = 'checked_by_engine';
const TO_SITES = 'reach_all_sites';
/** The register behind the longest key of a flow. */
const SPARE = 12;

type SiteList = SitePermits['lists'][number];

const exceptName = (list: SiteList): string => `${className(list)}_except`;

export const borderSets = ({ exact, sites }: Permits): readonly NftSet[] => [
  devicesSet(EXACT, exact),
  devicesSet(TO_SITES, sites?.tunnels ?? []),
  ...(sites?.lists ?? []).map(
    (list): NftSet => ({
      name: exceptName(list),
      keyTypes: [`${list.family}_addr`, 'ifname'],
      elements: [
        ...new Set(list.except.map(([tunnel, network]) => network + interfaceNameBytes(deviceName(tunnel)))),
      ].map((key) => ({ key })),
    }),
  ),
];

const toSitesRule = (list: SiteList): NftRule => ({
  comment: `a route to all sites permits it, ${describeClass({ of: list, head: list })}`,
  expressions: [
    loadMeta('iifname'),
    lookupSet(TO_SITES),
    ...matchFamily(list.family),
    ...matchClass({ of: list, head: list }, 'packet'),
    ...loadKey(list, 'packet'),
    loadMeta('iifname', ADDRESSES[list.family].length / 4),
    notInSet(exceptName(list)),
    accept,
  ],
});

/** These follow the load of a tunnel's mark. */
const ofAnotherSide = [loadMeta('iifname', 1), notInSet(PAIRS)];
const ofThisTunnel = [loadMeta('iifname', 1), lookupSet(PAIRS)];

/** Loads the mark of the tunnel from which an untracked question came, by the key of its answer. */
const loadAsker = (family: IpFamily, key: readonly NftExpression[]) =>
  peek([...key, lookupMap(`untracked_${family}`)], SPARE);

/** The error's own destination stands for the quoted sender, so that no error reaches a third host. */
function keyOfQuote(family: IpFamily, quoted: 'question' | 'answer', isUdp: boolean): NftExpression[] {
  const words = ADDRESSES[family].length / 4;
  const { size, protocol } = HEADERS[family];
  const [sender, receiver] = quoted === 'answer' ? [0, 1] : [1, 0];
  const port = (offset: number, slot: number) =>
    isUdp ? [loadPayload('transport', ICMP_HEADER + size + offset, 2, slot)] : loadNoPort(slot);
  return [
    loadAddress(family, 'dest', 'packet', sender * words),
    loadAddress(family, 'source', 'quote', receiver * words),
    loadPayload('transport', ICMP_HEADER + protocol, 1, 2 * words),
    ...port(0, 2 * words + 1 + sender),
    ...port(2, 2 * words + 1 + receiver),
  ];
}

const errorRules = (family: IpFamily): readonly NftRule[] =>
  [true, false].flatMap((isUdp) =>
    (['question', 'answer'] as const).map((quoted) => ({
      comment: `about an untracked ${quoted}, ${family}${isUdp ? '_udp' : ''}`,
      expressions: [
        ...matchFamily(family),
        loadPayload('transport', ICMP_HEADER + HEADERS[family].protocol, 1),
        compare(isUdp ? '==' : '!=', '11'),
        ...loadAsker(family, keyOfQuote(family, quoted, isUdp)),
        ...(quoted === 'question' ? ofAnotherSide : ofThisTunnel),
        accept,
      ],
    })),
  );

const refuse: NftRule = { comment: 'its peer may not begin this flow', expressions: [discard] };
const checkedByEngine: NftRule = {
  comment: 'the engine admits only questions',
  expressions: [loadMeta('iifname'), lookupSet(EXACT), accept],
};

export const otherAnswers: NftRule = {
  comment: 'it may be an answer',
  expressions: [jumpTo('other_answers')],
};

/** As what this host sends, or the question would be answered past our rules (policy-rules.ts). */
export const markWayBack: readonly NftExpression[] = [
  loadMeta('iifname'),
  lookupMap(TUNNELS),
  storeMeta('mark'),
  ...markSent,
];

/** Behind the rules with which other programs set marks. */
const markForSourceChecks: readonly NftRule[] = [
  {
    comment: 'not back into it, by a mark that others took from conntrack',
    expressions: [...matchMark(MARK.service, MARK.ours), ...setMark(0)],
  },
  {
    comment: 'firewalls that check sources find the way back',
    expressions: [...matchMark(0), ...markWayBack],
  },
];

/** `checkSource`: the rules of kept-sources.ts. `admitStateless`: those of site-flows.ts. */
export const borderChains = (
  { exact, classes, sites }: Permits,
  checkSource: readonly NftRule[],
  admitStateless: readonly NftRule[],
  shortcuts: readonly NftRule[],
): readonly NftChain[] => [
  {
    ...hooked('tunnel', 'border'),
    rules: [
      { comment: 'out of no tunnel', expressions: [...matchInputInterface(DEVICES, '!='), accept] },
      ...shortcuts,
      ...markForSourceChecks,
      ...admitStateless,
      admitConnection,
      {
        comment: 'it answers a tunnel',
        expressions: [...isReply, ...matchCtLabel(LABEL.opener), goTo('relayed')],
      },
      // Both ends of a trunk begin. If this site's end went directly, conntrack takes the far end's packets for replies.
      ...checkSource.map(({ expressions }) => ({
        comment: 'the source of a reply to a direct flow',
        expressions: [...isReply, ...notAnError, ...matchCtLabel(LABEL.carried, false), ...expressions],
      })),
      { comment: 'it answers this site', expressions: [...isReply, accept] },
      ...checkSource.map(({ expressions }) => ({
        comment: 'the source of a flow that a helper expects',
        expressions: [...matchCtStatus({ expected: true, confirmed: false }), ...expressions],
      })),
      {
        comment: 'an error about an answer, or a flow that a helper expects',
        expressions: [...isOriginal, ...matchCtState('related'), accept],
      },
      { comment: 'UDP', expressions: [...matchL4Protocol(17), goTo('question')] },
      ...FAMILIES.flatMap((family) => ifIcmpError(family, [goTo('unrelated_error')])),
      { comment: 'other protocols', expressions: [goTo('question')] },
    ],
  },
  {
    name: 'relayed',
    rules: [
      { comment: 'others may have overwritten the mark', expressions: restoreCopy },
      { comment: 'another tunnel', expressions: [loadCt('mark'), ...ofAnotherSide, accept] },
      { comment: 'its own', expressions: [goTo('question')] },
    ],
  },
  { name: 'unrelated_error', rules: [...FAMILIES.flatMap(errorRules), refuse] },
  { name: 'question', rules: [...checkSource, { comment: 'its route', expressions: [goTo('permit')] }] },
  {
    name: 'permit',
    rules: [
      ...(exact.length > 0 ? [checkedByEngine] : []),
      ...(sites?.lists ?? []).map(toSitesRule),
      ...lookupsOf(classes).map((one) => ({
        comment: `a route permits it, ${one.of.device}, ${describeClass(one)}`,
        expressions: [
          ...matchInputInterface(one.of.device ?? ''),
          ...matchFamily(one.of.family),
          ...matchClass(one, 'packet'),
          accept,
        ],
      })),
      otherAnswers,
      refuse,
    ],
  },
  {
    name: 'other_answers',
    rules: [
      ...forEachKey('an untracked answer', (key, family) => [
        ...matchCtState('untracked'),
        ...loadAsker(family, key('packet')),
        ...ofAnotherSide,
        accept,
      ]),
      {
        comment: 'conntrack may have lost its flow',
        expressions: [...matchCtState('new'), ...withoutOpener, jumpTo('lost')],
      },
    ],
  },
  { name: 'lost', rules: ifExpected(verdict('return')) },
];
