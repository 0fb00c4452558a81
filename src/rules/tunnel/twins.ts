/**
 * Keeps the flows of two sites apart when both use one address. Pure.
 *
 * An address in the client networks of a service with `keep_source` has an owner. It is the same client in every tunnel that may
 * show it, and a twin in all others.
 *
 * The first tunnel to use any other address holds it, and its flows stay in conntrack's default zone. They can therefore move between the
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
import type { Cidr } from '../../vocabulary/brand.ts';
import { hooked } from '../hooks.ts';
import { DEVICES } from '../shared/devices.ts';
import { type NetworkSets, networkSets } from '../shared/network-sets.ts';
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

const zoneRules = (family: IpFamily, owned: NetworkSets): readonly NftRule[] => [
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
  ...owned
    .lookups('source')
    .filter((one) => one.family === family)
    .map(({ name, match }) => ({
      comment: `another site owns the address, ${name}`,
      expressions: [...match, ...enterZone, ...loadClient(family), renewInSet(`twins_${family}`), accept],
    })),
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

interface Twins {
  /** They decide the tunnel of each flow that enters here. */
  readonly classes: readonly ClassHead[];
  /** The networks that each tunnel may show. */
  readonly clients: NetworkSets;
  /** All of those networks. */
  readonly owned: readonly Cidr[];
  /** Otherwise the border admits only the requests of `clients`. */
  readonly hidesClients: boolean;
  /** Without zones, the later of two equal flows is dropped. */
  readonly hasZones: boolean;
}

export function compileTwins(twins: Twins): Pick<NftTable, 'sets' | 'chains'> {
  const { classes, clients, hidesClients, hasZones } = twins;
  const answers = lookupsOf(classes).flatMap(answerRules);
  const asked = { name: 'asked', rules: answers.length > 0 ? [...clients.ifSource(back), ...answers] : [] };
  if (!hidesClients) return { sets: [], chains: [{ name: 'hold', rules: [] }, asked] };
  const owned = networkSets(
    'owned',
    [...new Set(twins.owned)].map((cidr) => ({ cidr })),
  );
  const zoneChains = [
    {
      ...hooked('tunnel', 'before_conntrack'),
      rules: [{ comment: 'out of a tunnel', expressions: [...matchInputInterface(DEVICES), goTo('zones')] }],
    },
    {
      name: 'zones',
      rules: [
        ...FAMILIES.flatMap((family) => ifIcmpError(family, [goTo('zone_of_error')])),
        ...clients.ifSource(accept),
        ...FAMILIES.flatMap((family) => zoneRules(family, owned)),
      ],
    },
    {
      name: 'zone_of_error',
      rules: [
        ...clients.ifSource(accept, 'quote'),
        ...FAMILIES.map((family) => ({
          comment: `about the answer to a twin, ${family}`,
          expressions: [...loadClient(family, 'quote'), lookupSet(`twins_${family}`), ...enterZone],
        })),
      ],
    },
  ];
  return {
    sets: [...FAMILIES.flatMap(setsOf), ...owned.sets],
    chains: [
      ...(hasZones ? zoneChains : []),
      { name: 'hold', rules: [...clients.ifSource(back), ...holdRules(hasZones)] },
      asked,
    ],
  };
}
