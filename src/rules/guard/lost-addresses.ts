/**
 * The guard's record of this host's own addresses that servers have seen, or that its programs use through Arctic. Pure.
 *
 * When the host loses such an address, the servers' replies keep arriving and look like traffic to forward. The default route would
 * take them out unencrypted. A wide route back would take them to a peer, which would do the same.
 */

import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  jumpTo,
  loadCtTuple,
  lookupSet,
  matchCtLabel,
  matchCtState,
  matchCtStatus,
  matchFamily,
  matchLocalDestination,
  matchLocalSource,
  matchMark,
  notInSet,
  renewInSet,
  setCtLabel,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { isOriginal, isReply, matchCtKind, notAnError, sentByThisHost } from '../shared/packets.ts';
import { FAMILIES, loadAddress } from '../shared/select.ts';
import { intoTunnel, otherThanTcp, outOfTunnel, tcp } from '../shared/shortcuts.ts';
import { LABEL, MARK, timedSet } from '../state.ts';
import { isDial } from './inner-networks.ts';
import { fromEntry, passOpeners } from './known-clients.ts';

const setName = (family: IpFamily): string => `own_addresses_${family}`;

const note = (comment: string, when: readonly NftExpression[]): readonly NftRule[] =>
  FAMILIES.map((family) => ({
    comment: `${comment}, ${family}`,
    expressions: [
      ...matchFamily(family),
      ...when,
      loadAddress(family, 'source'),
      renewInSet(setName(family)),
    ],
  }));

/** For a dial in output, before the chains of other programs can change the mark. */
export const noteDialAddress = note('the address of a dial', matchLocalSource('=='));

const loadRepliedAddress = (family: IpFamily): NftExpression => loadCtTuple('reply', family, 'dest');

/** For a reply to a tunnel. The tunnel's table masquerades every such flow, unless it keeps its source or enters another tunnel. */
export const renewRepliedAddress = (family: IpFamily): readonly NftExpression[] => [
  ...matchCtStatus({ snat: true }),
  ...matchCtLabel([LABEL.kept, LABEL.answerer], false),
  loadRepliedAddress(family),
  renewInSet(setName(family)),
];

/** For prerouting. The client of a stream may be silent. */
export const noteRepliedAddress: NftRule = {
  comment: 'a reply to a tunnel',
  expressions: [...matchCtKind(MARK.tunnel), ...isReply, ...matchCtStatus({ snat: true }), jumpTo('replied')],
};

const repliedChain: NftChain = {
  name: 'replied',
  rules: FAMILIES.flatMap((family) => [
    {
      comment: `to a masqueraded client, ${family}`,
      expressions: [...matchFamily(family), ...renewRepliedAddress(family), verdict('return')],
    },
    {
      comment: `to a client that another program has masqueraded, ${family}`,
      expressions: [
        ...matchFamily(family),
        loadRepliedAddress(family),
        lookupSet(setName(family)),
        loadRepliedAddress(family),
        renewInSet(setName(family)),
      ],
    },
  ]),
};

const labelOwn = (comment: string, when: readonly NftExpression[]): NftRule => ({
  comment,
  expressions: [
    ...sentByThisHost,
    ...matchCtStatus({ confirmed: false }),
    ...notAnError,
    ...when,
    ...setCtLabel(LABEL.own),
  ],
});

/** For postrouting at an entry, whose programs often speak from an address that a provider has lent it. */
export const labelOwnFlow: readonly NftRule[] = [
  // Not by its source, because an IPv6 socket keeps sending from an address that is gone.
  labelOwn('a new flow of this host', [...intoTunnel, ...otherThanTcp]),
  // The relay speaks for other hosts too.
  labelOwn('a new connection of this host', [...intoTunnel, ...matchLocalSource('==')]),
  labelOwn('the same, through the relay', [
    ...matchMark(MARK.service | MARK.sent, MARK.kindMask),
    ...matchLocalSource('=='),
  ]),
  ...note('the address of that flow', [
    ...matchCtLabel(LABEL.own),
    ...matchCtStatus({ confirmed: false }),
    ...matchLocalSource('=='),
  ]),
];

const toOwnAddress = (family: IpFamily): readonly NftExpression[] => [
  ...matchFamily(family),
  loadAddress(family, 'dest'),
  lookupSet(setName(family)),
];

/** For input at an entry. */
export const renewOwnAddress: readonly NftRule[] = FAMILIES.map((family) => ({
  comment: `a reply to this host, ${family}`,
  expressions: [...matchCtLabel(LABEL.own), ...toOwnAddress(family), renewInSet(setName(family))],
}));

/** For a packet that leaves by neither a tunnel nor loopback. */
export const dropOwnReply: readonly NftRule[] = [
  {
    comment: 'a reply for an address that this host has lost',
    expressions: [...outOfTunnel, ...matchCtLabel(LABEL.own), verdict('drop')],
  },
  {
    comment: 'the same, of the relay',
    expressions: [
      ...sentByThisHost,
      ...isReply,
      ...matchCtLabel(LABEL.own),
      ...matchLocalDestination('!='),
      verdict('drop'),
    ],
  },
  ...FAMILIES.map((family) => ({
    comment: `the same, after conntrack has lost the flow, ${family}`,
    expressions: [...outOfTunnel, ...matchCtState('untracked'), ...toOwnAddress(family), verdict('drop')],
  })),
];

/** `checkLostAddress` drops no such packet. */
export const notToOwnAddress = (family: IpFamily): readonly NftExpression[] => [
  loadAddress(family, 'dest'),
  notInSet(setName(family)),
];

/** For postrouting, behind NAT. */
export const noteMasquerade = note('a masqueraded client', [
  ...fromEntry,
  ...isOriginal,
  ...matchLocalSource('=='),
]);

const ifToLostAddress = (chain: string): readonly NftRule[] =>
  FAMILIES.map((family) => ({
    comment: `to an address that this host has lost, ${family}`,
    expressions: [...toOwnAddress(family), ...matchLocalDestination('!='), jumpTo(chain)],
  }));

/** For prerouting, behind NAT. */
export const checkLostAddress = ifToLostAddress('to_lost_address');

/**
 * For output, from a source that is not local. The relay's client may have had that address. So may the client of a program on an
 * exit, because a flow stays masqueraded when its server's address becomes this host's own.
 */
export const checkSentToLostAddress = ifToLostAddress('sent_to_lost_address');

export const sentToLostAddress: NftChain = {
  name: 'sent_to_lost_address',
  rules: [
    { comment: 'a dial to its new owner', expressions: [...isDial, verdict('return')] },
    {
      comment: 'its new owner is a client of the relay',
      expressions: [...tcp, ...matchCtLabel(LABEL.opened), verdict('return')],
    },
    { comment: 'it may be a reply', expressions: [verdict('drop')] },
  ],
};

export const lostAddressChains: readonly NftChain[] = [
  repliedChain,
  {
    name: 'to_lost_address',
    rules: [
      // Without labels such a flow looks like a dial, and is dropped.
      {
        comment: 'a flow of its new owner',
        expressions: [
          ...matchCtState('established', 'related'),
          ...matchCtLabel(LABEL.dial, false),
          verdict('return'),
        ],
      },
      ...passOpeners,
      { comment: 'it may be a reply', expressions: [verdict('drop')] },
    ],
  },
];

export const lostAddressSets: readonly NftSet[] = FAMILIES.map((family) =>
  timedSet('own_addresses', family, [`${family}_addr`]),
);
