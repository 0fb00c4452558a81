/**
 * The guard's record of this exit's own addresses that servers have seen. Pure.
 *
 * When the exit loses such an address, the servers' replies keep arriving and look like traffic to forward. The default route would
 * take them out unencrypted. A wide route back would take them to a peer, which would do the same.
 */

import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  jumpTo,
  lookupSet,
  matchCtLabel,
  matchCtState,
  matchFamily,
  matchLocalDestination,
  matchLocalSource,
  renewInSet,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { isOriginal, isReply, matchCtKind } from '../shared/packets.ts';
import { FAMILIES, loadAddress } from '../shared/select.ts';
import { LABEL, MARK, timedSet } from '../state.ts';
import { isDial } from './inner-networks.ts';
import { fromEntry, passOpeners } from './known-clients.ts';

const setName = (family: IpFamily): string => `own_addresses_${family}`;

const note = (comment: string, side: 'source' | 'dest', when: readonly NftExpression[]): readonly NftRule[] =>
  FAMILIES.map((family) => ({
    comment: `${comment}, ${family}`,
    expressions: [...matchFamily(family), ...when, loadAddress(family, side), renewInSet(setName(family))],
  }));

/** For output, before the chains of other programs can change the mark. */
export const noteDialAddress = note('the address of a dial', 'source', [
  ...isDial,
  ...matchLocalSource('=='),
]);

/** For prerouting, before NAT. The client of a stream may be silent. */
export const noteRepliedAddress = note('a reply to a masqueraded client', 'dest', [
  ...matchCtKind(MARK.tunnel),
  ...isReply,
  ...matchLocalDestination(),
]);

/** For postrouting, behind NAT. */
export const noteMasquerade = note('a masqueraded client', 'source', [
  ...fromEntry,
  ...isOriginal,
  ...matchLocalSource('=='),
]);

/** For prerouting, behind NAT. */
export const checkLostAddress: readonly NftRule[] = FAMILIES.map((family) => ({
  comment: `to an address that this host has lost, ${family}`,
  expressions: [
    ...matchFamily(family),
    loadAddress(family, 'dest'),
    lookupSet(setName(family)),
    ...matchLocalDestination('!='),
    jumpTo('to_lost_address'),
  ],
}));

export const lostAddressChains: readonly NftChain[] = [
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
