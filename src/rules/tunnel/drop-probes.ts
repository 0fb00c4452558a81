/**
 * Finds the carried packets that this host drops, whatever the cause. Pure.
 *
 * About once a second for each sender, a rule notes a packet where Arctic takes it over. Another rule strikes the note out behind
 * the host's filters. A note that stays names a flow whose packets do not get there, and counts them. src/outcomes reads the notes.
 *
 * The key is the packet's source, because destination NAT lies between the two rules.
 */

import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  addToSet,
  compare,
  deleteFromMap,
  goTo,
  loadMeta,
  loadPayload,
  lookupMap,
  matchFamily,
  notInSet,
  portBytes,
  storeMeta,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { inMap } from '../shared/flow-keys.ts';
import { accept } from '../shared/packets.ts';
import { ADDRESSES, FAMILIES, ifIcmpError, loadAddress } from '../shared/select.ts';
import { loadSample, tally, tallyMap } from '../shared/tally.ts';
import { timedSet } from '../state.ts';
import { TUNNELS } from './twins.ts';

/** The least MTU of a tunnel, less the header of IPv6. The kernel may rightly refuse a longer packet. */
const SURE_LENGTH = 1_240;
/** Offsets in the IP header. */
const FIELDS = { ipv4: { length: 2, hops: 8 }, ipv6: { length: 4, hops: 7 } } as const;

const keyTypes = (family: IpFamily) => [`${family}_addr`, 'inet_proto', 'inet_service'] as const;
export const notesMap = (family: IpFamily): NftSet => tallyMap('unfinished', family, keyTypes(family));
/** The packets whose source an exit has refused. Only their tunnel tells which site sent them, so its mark precedes the key of a note. */
export const refusalsMap = (family: IpFamily): NftSet =>
  tallyMap('refused', family, ['mark', ...keyTypes(family)]);
const probedSet = (family: IpFamily): NftSet => timedSet('probed', family, keyTypes(family));
export const probeSets: readonly NftSet[] = FAMILIES.flatMap((family) => [
  notesMap(family),
  refusalsMap(family),
  probedSet(family),
]);

const behindKey = (family: IpFamily): number => ADDRESSES[family].length / 4 + 2;
/** `prefix` loads one word before the key. */
const loadKey = (family: IpFamily, prefix: readonly NftExpression[] = []): readonly NftExpression[] => {
  const slot = Number(prefix.length > 0);
  return [
    ...matchFamily(family),
    ...prefix,
    loadAddress(family, 'source', 'packet', slot),
    loadMeta('l4proto', slot + behindKey(family) - 2),
    loadPayload('transport', 0, 2, slot + behindKey(family) - 1),
  ];
};
const note = (family: IpFamily) => tally(notesMap(family).name, family, behindKey(family));

/** Accepts the packet. */
export const probe: NftExpression = goTo('probe');
/** Drops the packet, and counts it. */
export const withhold: NftExpression = goTo('withhold');

/** Before source NAT. */
export const strikeOut: readonly NftRule[] = FAMILIES.map((family) => ({
  comment: `it has passed this host, ${family}`,
  expressions: [
    ...loadKey(family),
    ...loadSample(family, behindKey(family)),
    deleteFromMap(notesMap(family).name, behindKey(family)),
  ],
}));

/** Drops a packet out of a tunnel, and counts it for that tunnel. */
export const refuseSource: readonly NftRule[] = [
  // `nft list ruleset` aborts on a lookup inside a key, so the value takes a detour through the packet's mark.
  { comment: 'its tunnel', expressions: [loadMeta('iifname'), lookupMap(TUNNELS), storeMeta('mark')] },
  ...FAMILIES.map((family) => ({
    comment: `count it, ${family}`,
    expressions: [
      ...loadKey(family, [loadMeta('mark')]),
      ...tally(refusalsMap(family).name, family, 1 + behindKey(family)),
    ],
  })),
  ...strikeOut,
  { comment: 'not in the client networks of its peer', expressions: [verdict('drop')] },
];

const hasNote = (family: IpFamily) => [
  ...loadKey(family),
  ...inMap(notesMap(family).name, behindKey(family)),
];

/** Nearly every packet ends in the first chain: it is long, or its sender has had a probe that passed. */
const chainsOf = (family: IpFamily): readonly NftChain[] => [
  {
    name: `probe_${family}`,
    rules: [
      {
        comment: 'may be too long',
        expressions: [
          ...matchFamily(family),
          loadPayload('network', FIELDS[family].length, 2),
          compare('>', portBytes(SURE_LENGTH)),
          accept,
        ],
      },
      { comment: 'an earlier one has not passed', expressions: [...hasNote(family), goTo(`note_${family}`)] },
      {
        comment: 'a probe',
        expressions: [
          ...loadKey(family),
          notInSet(probedSet(family).name),
          addToSet(probedSet(family).name),
          goTo(`note_${family}`),
        ],
      },
    ],
  },
  {
    name: `note_${family}`,
    rules: [
      {
        comment: 'its last hop',
        expressions: [
          ...matchFamily(family),
          loadPayload('network', FIELDS[family].hops, 1),
          compare('<=', '01'),
          accept,
        ],
      },
      ...ifIcmpError(family, [accept]),
      { comment: 'count it', expressions: [...loadKey(family), ...note(family)] },
    ],
  },
];

export const probeChains: readonly NftChain[] = [
  {
    name: 'probe',
    rules: FAMILIES.map((family) => ({
      comment: family,
      expressions: [...matchFamily(family), goTo(`probe_${family}`)],
    })),
  },
  ...FAMILIES.flatMap(chainsOf),
  {
    name: 'withhold',
    rules: [
      ...FAMILIES.map((family) => ({
        comment: `count it, ${family}`,
        expressions: [...loadKey(family), ...note(family)],
      })),
      { comment: 'would leave unencrypted', expressions: [verdict('drop')] },
    ],
  },
];
