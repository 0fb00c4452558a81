/**
 * Finds the carried packets that this host drops, whatever the cause. Pure.
 *
 * About once a second for each sender, a rule notes a packet where Arctic takes it over. Another rule strikes the note out behind
 * the host's filters. A note that stays names a flow whose packets do not get there, and counts them. src/outcomes reads the notes.
 *
 * The key is the packet's source, because destination NAT lies between the two rules. Behind source NAT, conntrack has that source.
 */

import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  addToSet,
  compare,
  deleteFromMap,
  goTo,
  jumpTo,
  loadCtTuple,
  loadMeta,
  loadPayload,
  lookupMap,
  matchCtStatus,
  matchFamily,
  notInSet,
  portBytes,
  renewInSet,
  storeMeta,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { inMap } from '../shared/flow-keys.ts';
import { isOriginal, isReply, tunneled } from '../shared/packets.ts';
import { ADDRESSES, FAMILIES, ifIcmpError, loadAddress } from '../shared/select.ts';
import { segment, tcp } from '../shared/shortcuts.ts';
import { loadSample, tally, tallyMap } from '../shared/tally.ts';
import { timedSet } from '../state.ts';
import { TUNNELS } from './twins.ts';

/** The least MTU of a tunnel, less the header of IPv6. The kernel may rightly refuse a longer packet. */
const SURE_LENGTH = 1_240;
/** Offsets in the IP header. */
const FIELDS = { ipv4: { length: 2, hops: 8 }, ipv6: { length: 4, hops: 7 } } as const;

const back = verdict('return');

const keyTypes = (family: IpFamily) => [`${family}_addr`, 'inet_proto', 'inet_service'] as const;
export const notesMap = (family: IpFamily): NftSet => tallyMap('unfinished', family, keyTypes(family));
/** The packets whose source an exit has refused. Only their tunnel tells which site sent them, so its mark precedes the key of a note. */
export const refusalsMap = (family: IpFamily): NftSet =>
  tallyMap('refused', family, ['mark', ...keyTypes(family)]);
/** In the guard, which cannot strike out a note of another table. */
export const deniedSet = (family: IpFamily): NftSet => timedSet('denied', family, keyTypes(family));
const probedSet = (family: IpFamily): NftSet => timedSet('probed', family, keyTypes(family));
const passedSet = (family: IpFamily): NftSet => timedSet('passed', family, keyTypes(family));
export const probeSets: readonly NftSet[] = FAMILIES.flatMap((family) => [
  notesMap(family),
  refusalsMap(family),
  probedSet(family),
  passedSet(family),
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

const hasNote = (family: IpFamily, key = loadKey(family)) => [
  ...key,
  ...inMap(notesMap(family).name, behindKey(family)),
];

const strikeOutBy = (comment: string, keyOf: (family: IpFamily) => readonly NftExpression[]) =>
  FAMILIES.map(
    (family): NftRule => ({
      comment: `${comment}, ${family}`,
      expressions: [
        ...hasNote(family, keyOf(family)),
        ...keyOf(family),
        ...loadSample(family, behindKey(family)),
        deleteFromMap(notesMap(family).name, behindKey(family)),
        ...keyOf(family),
        addToSet(passedSet(family).name),
      ],
    }),
  );

/** For a packet whose source NAT has not changed. */
export const strikeOut = strikeOutBy('it has passed this host', loadKey);

/** `hasPorts`: otherwise the key has other bytes in place of a port, which NAT leaves alone. */
const strikeOutTranslated = (direction: 'original' | 'reply', hasPorts: boolean) =>
  strikeOutBy(`it has passed this host, ${hasPorts ? 'with' : 'without'} ports`, (family) => [
    ...matchFamily(family),
    loadCtTuple(direction, family, 'source'),
    loadMeta('l4proto', behindKey(family) - 2),
    hasPorts
      ? loadCtTuple(direction, 'port', 'source', behindKey(family) - 1)
      : loadPayload('transport', 0, 2, behindKey(family) - 1),
  ]);

/** For a tracked request of UDP, before or behind NAT. */
export const strikeOutRequest = strikeOutTranslated('original', true);

export const strikeOutBehindNat: readonly NftRule[] = [
  {
    comment: 'a request with another source',
    expressions: [...matchCtStatus({ snat: true }), ...isOriginal, jumpTo('strike_out_original')],
  },
  {
    comment: 'a reply with another source',
    expressions: [...matchCtStatus({ dnat: true }), ...isReply, jumpTo('strike_out_reply')],
  },
  ...strikeOut,
];

/** For a packet that an access rule is about to drop. Its note then shows no fault. */
export const noteDenial = (when: readonly NftExpression[]): readonly NftRule[] =>
  FAMILIES.map((family) => ({
    comment: `its drop is intended, ${family}`,
    expressions: [...when, ...loadKey(family), renewInSet(deniedSet(family).name)],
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

/** Nearly every packet fails these rules: it is long, or a probe of its sender has just passed. `call` is `goTo` or `jumpTo`. */
export const probeRules = (
  when: readonly NftExpression[] = [],
  call = goTo,
  families: readonly IpFamily[] = FAMILIES,
): readonly NftRule[] =>
  families.map((family) => ({
    comment: `its sender is due for a probe, ${family}`,
    expressions: [
      ...when,
      ...matchFamily(family),
      loadPayload('network', FIELDS[family].length, 2),
      compare('<=', portBytes(SURE_LENGTH)),
      ...loadKey(family),
      notInSet(passedSet(family).name),
      call(`probe_${family}`),
    ],
  }));

const probeChain = (family: IpFamily): NftChain => ({
  name: `probe_${family}`,
  rules: [
    {
      comment: 'its last hop',
      expressions: [
        ...matchFamily(family),
        loadPayload('network', FIELDS[family].hops, 1),
        compare('<=', '01'),
        back,
      ],
    },
    ...ifIcmpError(family, [back]),
    { comment: 'an open connection in the tunnel', expressions: [...segment, ...tunneled, back] },
    {
      // It has the address that the relay has dialed when it is delivered, so no rule would strike its note out.
      comment: 'a reply to a dial that destination NAT has redirected',
      expressions: [...tcp, ...isReply, ...matchCtStatus({ dnat: true }), back],
    },
    {
      comment: 'an earlier one has not passed',
      expressions: [...hasNote(family), ...loadKey(family), ...note(family), back],
    },
    {
      comment: 'a probe',
      expressions: [
        ...loadKey(family),
        notInSet(probedSet(family).name),
        ...loadKey(family),
        addToSet(probedSet(family).name),
        ...loadKey(family),
        ...note(family),
      ],
    },
  ],
});

export const probeChains: readonly NftChain[] = [
  { name: 'probe', rules: probeRules() },
  ...FAMILIES.map(probeChain),
  ...(['original', 'reply'] as const).map((direction) => ({
    name: `strike_out_${direction}`,
    rules: [true, false].flatMap((hasPorts) => strikeOutTranslated(direction, hasPorts)),
  })),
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
