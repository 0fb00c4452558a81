/**
 * Keeps the flows of two sites apart when both use one address. Pure.
 *
 * The first tunnel to use an address holds it, and its flows stay in conntrack's default zone. They can therefore move between the
 * tunnel and the direct path. The same address in another tunnel is a twin, and its flows get that tunnel's zone. The zone covers only
 * the original direction, so NAT gives each flow its own port and the answers need no zone.
 */

import type { IpFamily, NftExpression, NftRule, NftSet, NftTable } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  jumpTo,
  loadCt,
  loadMeta,
  lookupMap,
  lookupSet,
  matchFamily,
  matchInputInterface,
  notInSet,
  renewInSet,
  storeOriginalZone,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { hooked } from '../hooks.ts';
import { DEVICES } from '../shared/devices.ts';
import { accept, isOriginal, isReply, matchCtKind, notAnError } from '../shared/packets.ts';
import {
  ADDRESSES,
  type ClassHead,
  describeClass,
  FAMILIES,
  ifIcmpError,
  type Lookup,
  loadAddress,
  lookupsOf,
  peekClass,
  type View,
} from '../shared/select.ts';
import { MARK, timedSet } from '../state.ts';

/** The mark of each tunnel, by device. */
export const TUNNELS = 'tunnels';
/** Each mark with its own device. */
export const PAIRS = 'tunnel_pairs';

const drop = verdict('drop');
const back = verdict('return');
/** The zone takes the first two bytes of the mark, which are the tunnel's number on a little-endian host. */
const enterZone = [loadMeta('iifname'), lookupMap(TUNNELS), storeOriginalZone()];
const loadClient = (family: IpFamily, view?: View): readonly NftExpression[] => [
  ...matchFamily(family),
  loadAddress(family, 'source', view),
  loadMeta('iifname', ADDRESSES[family].length / 4),
];

const zoneRules = (family: IpFamily): readonly NftRule[] => [
  ...ifIcmpError(family, [goTo('zone_of_error')]),
  {
    comment: `a twin, ${family}`,
    expressions: [
      ...loadClient(family),
      lookupSet(`twins_${family}`),
      ...enterZone,
      ...loadClient(family),
      renewInSet(`twins_${family}`),
      accept,
    ],
  },
  {
    comment: `another tunnel holds the address, ${family}`,
    expressions: [
      ...loadClient(family),
      notInSet(`holders_${family}`),
      loadAddress(family, 'source'),
      lookupSet(`held_${family}`),
      ...enterZone,
      ...loadClient(family),
      renewInSet(`twins_${family}`),
    ],
  },
];

/** The sets are empty after a restart, while conntrack still has the flows. */
const ofAnotherTunnel = [
  ...matchCtKind(MARK.tunnel),
  loadCt('mark'),
  loadMeta('iifname', 1),
  notInSet(PAIRS),
];

const holdRules = (hasZones: boolean): readonly NftRule[] => [
  ...(hasZones ? FAMILIES : []).flatMap((family) => [
    {
      comment: `a twin, ${family}`,
      expressions: [...loadClient(family), lookupSet(`twins_${family}`), back],
    },
    {
      comment: `a twin from its next packet on, ${family}`,
      expressions: [...ofAnotherTunnel, ...loadClient(family), renewInSet(`twins_${family}`)],
    },
  ]),
  { comment: 'the flow of another tunnel', expressions: [...ofAnotherTunnel, drop] },
  ...FAMILIES.map((family) => ({
    comment: `hold the address, ${family}`,
    expressions: [
      ...loadClient(family),
      renewInSet(`holders_${family}`),
      loadAddress(family, 'source'),
      renewInSet(`held_${family}`),
    ],
  })),
];

/** A twin's packet may look like the answer to a flow that this host has routed to the other site. */
const answerRules = (one: Lookup): readonly NftRule[] => {
  const routed = [...matchFamily(one.of.family), ...peekClass(one, 'answer')];
  return [
    {
      comment: `from the tunnel that was asked, ${describeClass(one)}`,
      expressions: [...routed, loadMeta('iifname', 1), lookupSet(PAIRS), back],
    },
    {
      comment: `from another, ${describeClass(one)}`,
      expressions: [...routed, compare('!=', hostWord(0)), drop],
    },
  ];
};

const setsOf = (family: IpFamily): readonly NftSet[] => [
  timedSet('held', family, [`${family}_addr`]),
  timedSet('holders', family, [`${family}_addr`, 'ifname']),
  timedSet('twins', family, [`${family}_addr`, 'ifname']),
];

/** For a packet out of a tunnel, before its connection remembers that tunnel. */
export const keepTwinsApart: readonly NftRule[] = [
  { comment: 'whose address', expressions: [...isOriginal, ...notAnError, jumpTo('hold')] },
  { comment: 'whose answer', expressions: [...isReply, ...notAnError, jumpTo('asked')] },
];

/** `classes` decide the tunnel of each flow that enters here. Without zones, the later of two equal flows is dropped. */
export const compileTwins = (
  classes: readonly ClassHead[],
  hasZones: boolean,
): Pick<NftTable, 'sets' | 'chains'> => ({
  sets: FAMILIES.flatMap(setsOf),
  chains: [
    {
      ...hooked('tunnel', 'before_conntrack'),
      rules: [{ comment: 'out of a tunnel', expressions: [...matchInputInterface(DEVICES), goTo('zones')] }],
    },
    { name: 'zones', rules: hasZones ? FAMILIES.flatMap(zoneRules) : [] },
    {
      name: 'zone_of_error',
      rules: (hasZones ? FAMILIES : []).map((family) => ({
        comment: `about the answer to a twin, ${family}`,
        expressions: [...loadClient(family, 'quote'), lookupSet(`twins_${family}`), ...enterZone],
      })),
    },
    { name: 'hold', rules: holdRules(hasZones) },
    { name: 'asked', rules: lookupsOf(classes).flatMap(answerRules) },
  ],
});
