/**
 * Leads each answer the way that its question came, whatever other programs do to conntrack. Pure.
 *
 * A tracked connection names its tunnel in its mark, which outlives the agent. Other programs may overwrite that mark, so a map
 * keeps a copy under the connection's id. Two more maps hold the answers that are expected: with the conntrack zone of their
 * question, or with its tunnel if it was not tracked.
 */
import { MARK } from '../../../projections/desired/contract.ts';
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
  loadPayload,
  loadReplyZone,
  lookupMap,
  matchCtLabel,
  matchCtState,
  matchCtStatus,
  matchFamily,
  matchInputInterface,
  matchL4Protocol,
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
import { LABEL } from '../firewall/labels.ts';
import { accept, cameDirectly, isOriginal, isReply, matchCtKind, notAnError } from '../firewall/packets.ts';
import { ADDRESSES, FAMILIES, ifIcmpError, loadAddress } from '../firewall/select.ts';
import { DEVICES } from './desired.ts';
import { withhold } from './drop-probes.ts';
import { PAIRS, TUNNELS } from './twins.ts';

const COPIES = 'tunnel_of_connection';
/** nf_conntrack_udp_timeout_stream, in its longer setting. */
const IDLE_MS = 180_000;
/** The usual nf_conntrack_max. */
const MOST_FLOWS = 262_144;
/** The register behind the longest key. */
const VALUE = 11;

const untracked = matchCtState('untracked');
const fromTunnel = matchInputInterface(DEVICES);
const back = verdict('return');

/** The comparison always holds. Without it, `nft list` omits the lookup. */
const inMap = (map: string): readonly NftExpression[] => [lookupMap(map), compare('!=', 'ffffffff')];

const expectedMap = (name: string, family: IpFamily, dataType: 'mark' | 'inet_service'): NftSet => ({
  name: `${name}_${family}`,
  keyTypes: [`${family}_addr`, `${family}_addr`, 'inet_proto', 'inet_service', 'inet_service'],
  dataType,
  timeoutMs: IDLE_MS,
  size: MOST_FLOWS,
  elements: [],
});

export const wayBackSets: readonly NftSet[] = [
  { name: COPIES, keyTypes: ['mark'], dataType: 'mark', timeoutMs: IDLE_MS, size: MOST_FLOWS, elements: [] },
  ...FAMILIES.flatMap((family) => [
    expectedMap('zone', family, 'inet_service'),
    expectedMap('untracked', family, 'mark'),
  ]),
];

/** Loads the key of this packet, or that of its answer. */
type Key = (of: 'packet' | 'answer') => readonly NftExpression[];

/** The keys of each family, for UDP and for the protocols without ports. */
const FORMS = FAMILIES.flatMap((family) =>
  [true, false].map((isUdp) => {
    const words = ADDRESSES[family].length / 4;
    const port = (offset: number, slot: number) =>
      isUdp ? loadPayload('transport', offset, 2, slot) : loadImmediate('0000', slot);
    const key: Key = (of) => [
      loadAddress(family, 'source', of),
      loadAddress(family, 'dest', of, words),
      loadMeta('l4proto', 2 * words),
      port(of === 'packet' ? 0 : 2, 2 * words + 1),
      port(of === 'packet' ? 2 : 0, 2 * words + 2),
    ];
    const protocol = isUdp ? matchL4Protocol(17) : [loadMeta('l4proto'), compare('!=', '11')];
    return {
      family,
      key,
      match: [...matchFamily(family), ...protocol],
      name: `${family}${isUdp ? '_udp' : ''}`,
    };
  }),
);

/** One rule for each form. */
const forEachKey = (
  comment: string,
  act: (key: Key, family: IpFamily) => readonly NftExpression[],
): readonly NftRule[] =>
  FORMS.map(({ family, key, match, name }) => ({
    comment: `${comment}, ${name}`,
    expressions: [...match, ...act(key, family)],
  }));

const forgetCopy = [loadCt('id'), loadImmediate(hostWord(0), 1), deleteFromMap(COPIES, 1)];
const keepCopy = [loadCt('id'), loadCt('mark', 1), renewInMap(COPIES, 1)];
const restoreCopy = [loadCt('id'), lookupMap(COPIES), storeCtMark()];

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

/** For a packet that did not come out of a tunnel. */
export const leaveTunnel: readonly NftRule[] = [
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

/** Before conntrack, and before the rules with which other programs choose a zone or none. */
export const trackAsAsked: NftExpression = jumpTo('track_as_asked');

/** For a packet that has passed this host, behind source NAT. */
export const expectAnswer: readonly NftRule[] = [
  { comment: 'out of a tunnel', expressions: [...fromTunnel, goTo('expect')] },
];
export const expectAnswerFromTunnel: NftRule = {
  comment: 'into a tunnel',
  expressions: [...matchOutputInterface(DEVICES), goTo('expect')],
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

const findTunnel = (key: Key, family: IpFamily): readonly NftExpression[] => [
  ...key('packet'),
  lookupMap(`untracked_${family}`),
  compare('!=', hostWord(0)),
];

/** The value passes through the packet's mark. Otherwise nft aborts whenever it reads the ruleset. */
const loadTunnelOfArrival: readonly NftExpression[] = [
  loadMeta('mark', VALUE + 1),
  loadMeta('iifname'),
  lookupMap(TUNNELS),
  storeMeta('mark'),
  loadMeta('mark', VALUE),
  storeMeta('mark', VALUE + 1),
];

const expectUntracked = (comment: string, loadTunnel: readonly NftExpression[]): readonly NftRule[] =>
  forEachKey(comment, (key, family) => [
    ...loadTunnel,
    ...key('answer'),
    renewInMap(`untracked_${family}`, VALUE),
  ]);

export const wayBackChains = (isExit: boolean, hasZones: boolean): readonly NftChain[] => [
  {
    name: 'remember',
    rules: [
      {
        comment: 'the copy names another tunnel',
        expressions: [loadCt('mark'), loadMeta('iifname', 1), notInSet(PAIRS), ...forgetCopy],
      },
      { comment: 'in the mark', expressions: [loadMeta('iifname'), lookupMap(TUNNELS), storeCtMark()] },
      { comment: 'in the copy', expressions: [...setCtLabel(LABEL.opener), ...keepCopy] },
    ],
  },
  {
    name: 'track_as_asked',
    rules: FORMS.map(({ match, name }) => ({
      comment: name,
      expressions: [...match, goTo(`track_${name}`)],
    })),
  },
  ...FORMS.map(({ family, key, name }) => ({
    name: `track_${name}`,
    rules: [
      ...(hasZones
        ? [
            {
              comment: 'in the zone of its question',
              expressions: [...key('packet'), lookupMap(`zone_${family}`), storeZone(), back],
            },
          ]
        : []),
      {
        comment: 'its question was not tracked',
        expressions: [...key('packet'), ...inMap(`untracked_${family}`), notrack()],
      },
    ],
  })),
  {
    name: 'expect',
    rules: [
      { comment: 'answers', expressions: [...isReply, accept] },
      ...FAMILIES.flatMap((family) => ifIcmpError(family, [accept])),
      { comment: 'not tracked', expressions: [...untracked, goTo('expect_untracked')] },
      ...(hasZones
        ? forEachKey('its zone', (key, family) => [
            ...key('answer'),
            loadReplyZone(VALUE),
            renewInMap(`zone_${family}`, VALUE),
            accept,
          ])
        : []),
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
            ...findTunnel(key, family),
            storeMeta('mark'),
            ...key('packet'),
            loadMeta('mark', VALUE),
            renewInMap(`untracked_${family}`, VALUE),
            back,
          ]),
          ...forEachKey('a question has left its tunnel', (key, family) => [
            ...key('answer'),
            lookupMap(`untracked_${family}`),
            compare('!=', hostWord(0)),
            ...key('answer'),
            loadImmediate(hostWord(0), VALUE),
            deleteFromMap(`untracked_${family}`, VALUE),
          ]),
        ]
      : [],
  },
  {
    name: 'withhold_untracked',
    rules: isExit
      ? forEachKey('an answer to a tunnel', (key, family) => [...findTunnel(key, family), withhold])
      : [],
  },
];
