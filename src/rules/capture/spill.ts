/**
 * Leaves to the tunnel the connections that the relay cannot take (tunnel/connections.ts). Pure.
 *
 * A SYN that waits in input is past routing. So the relay has it dropped and noted, and the client's next SYN takes the tunnel.
 * While a service is crowded, its first SYNs do so too.
 */

import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  jumpTo,
  loadCt,
  loadCtTuple,
  loadMeta,
  loadPayload,
  lookupSet,
  maskRegister,
  matchCtStatus,
  matchFamily,
  renewInSet,
  setCtLabel,
  verdict,
} from '../../kernel/nft/expressions.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { networkSets } from '../shared/network-sets.ts';
import {
  accept,
  ifSigned,
  marksSet,
  matchClaimed,
  matchKind,
  matchSyn,
  notOurs,
  unmark,
} from '../shared/packets.ts';
import { ADDRESSES, byFamily, FAMILIES, loadAddress } from '../shared/select.ts';
import { tcp } from '../shared/shortcuts.ts';
import { LABEL, MARK, timedSet } from '../state.ts';

const SIGNED = 'signed_services';

const crowded = timedSet('crowded', undefined, ['mark']);
const spilled = (family: IpFamily): NftSet =>
  timedSet('spilled', family, [`${family}_addr`, `${family}_addr`, 'inet_service']);

const loadNumber = [loadMeta('mark'), maskRegister(hostWord(MARK.numberMask))];

/** A scanner repeats its SYN from another port. Conntrack has the address of a program of this host before source NAT. */
function loadEnds(family: IpFamily): readonly NftExpression[] {
  const words = ADDRESSES[family].length / 4;
  return [
    ...matchFamily(family),
    ...tcp,
    loadCtTuple('original', family, 'source'),
    loadAddress(family, 'dest', 'packet', words),
    loadPayload('transport', 2, 2, 2 * words),
  ];
}

const unanswered = matchCtStatus({ answered: false });
const spill = goTo('spill');

/** For a SYN with the mark of its service. */
export const spillRules: readonly NftRule[] = [
  {
    comment: 'its service is crowded',
    expressions: [...matchClaimed, ...loadNumber, lookupSet(crowded.name), ...unanswered, spill],
  },
  ...FAMILIES.map((family) => ({
    comment: `the relay has not taken it, ${family}`,
    expressions: [
      ...matchClaimed,
      ...loadEnds(family),
      lookupSet(spilled(family).name),
      ...unanswered,
      spill,
    ],
  })),
];

/** The relay would hide such a connection from the helper at its exit, and the access rules would refuse those that the helper expects. */
export const ifHelped = (...then: readonly NftExpression[]): readonly NftRule[] => [
  { comment: 'a helper reads it', expressions: [loadCt('helper'), compare('!=', '00'.repeat(16)), ...then] },
  { comment: 'a helper has expected it', expressions: [...matchCtStatus({ expected: true }), ...then] },
];

/** For a SYN with the mark of its service. */
export const spillHelped = ifHelped(
  loadMeta('mark'),
  lookupSet(SIGNED),
  ...matchCtStatus({ dnat: false }),
  spill,
);

/** For output, where the connection of a repeated SYN is captured already. */
export const spillOwnRepeat: readonly NftRule[] = FAMILIES.map((family) => ({
  comment: `the relay has not taken its first SYN, ${family}`,
  expressions: [
    ...matchSyn('=='),
    ...notOurs,
    ...matchCtStatus({ confirmed: true, answered: false }),
    ...loadEnds(family),
    lookupSet(spilled(family).name),
    spill,
  ],
}));

/** For input, where the kernel repeats a queued SYN with the relay's verdict. */
export const noteSpill: NftRule = {
  comment: 'left to the tunnel by the engine',
  expressions: [...matchKind(MARK.spilled), goTo('note_spill')],
};

/** Only the two ends have the key, so no proxy can accept such a connection. */
export const ifSignedSyn: readonly NftRule[] = ifSigned(goTo('signed'));

/** The tunnels of the services `signed` keep a signature valid for these `sources`. `otherwise` counts the other signed connections. */
export function compileSpill(
  signed: readonly number[],
  sources: readonly Cidr[],
  otherwise: readonly NftRule[],
): { readonly sets: readonly NftSet[]; readonly chains: readonly NftChain[] } {
  const own = networkSets(
    'signed_sources',
    sources.map((cidr) => ({ cidr })),
  );
  return {
    sets: [...own.sets, crowded, ...FAMILIES.map(spilled), marksSet(SIGNED, signed)],
    chains: [
      {
        name: 'spill',
        rules: [
          { comment: 'tunneled', expressions: [...setCtLabel(LABEL.tunneled), ...unmark, accept] },
          {
            comment: 'without a label, its next packets would miss the tunnel',
            expressions: [verdict('drop')],
          },
        ],
      },
      {
        name: 'note_spill',
        rules: [
          ...FAMILIES.map((family) => ({
            comment: `its ends, ${family}`,
            expressions: [...loadEnds(family), renewInSet(spilled(family).name)],
          })),
          {
            comment: 'its service',
            expressions: [...loadNumber, compare('!=', hostWord(0)), ...loadNumber, renewInSet(crowded.name)],
          },
          { comment: 'the client repeats it', expressions: [verdict('drop')] },
        ],
      },
      {
        name: 'signed',
        rules: [
          ...own.ifSource(jumpTo('signed_route')),
          ...otherwise,
          { comment: 'directly', expressions: [accept] },
        ],
      },
      {
        name: 'signed_route',
        rules: [
          ...byFamily,
          {
            comment: 'its service keeps the addresses',
            expressions: [loadMeta('mark'), lookupSet(SIGNED), ...matchCtStatus({ dnat: false }), spill],
          },
          { comment: 'any other service', expressions: [...matchClaimed, ...unmark] },
        ],
      },
    ],
  };
}
