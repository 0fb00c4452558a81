/**
 * The guard's last check: a packet for a protected network does not follow a default route. It reads addresses and the device, and no
 * service or verdict on the flow, so it holds whatever became of those. Only packets that this host sends itself are exempt. Pure.
 */

import type { ProtectedNetwork, Protection } from '../../../projections/desired/contract.ts';
import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  goTo,
  interfaceNameBytes,
  jumpTo,
  loadMeta,
  lookupSet,
  matchCtLabel,
  matchFamily,
  matchLocalSource,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { addressHex, familyOf, prefixLength } from '../../vocabulary/net/cidr.ts';
import { fromAgent, isReply, sentByThisHost } from '../shared/packets.ts';
import { ADDRESSES, FAMILIES, loadKey } from '../shared/select.ts';
import { tally, tallyMap } from '../shared/tally.ts';
import { LABEL } from '../state.ts';
import { notDial } from './inner-networks.ts';

/** Counts the blocked packets by the address of their network. */
export const blockedMap = (family: IpFamily): NftSet => tallyMap('blocked', family, [`${family}_addr`]);

const DEFAULT_ROUTES = 'default_routes';
const pass = verdict('return');

const EXEMPT: readonly NftRule[] = [
  // A peer may have an address in a protected network.
  { comment: 'sockets of the agent', expressions: [...fromAgent, ...notDial, pass] },
  {
    // It may be the operator's SSH session.
    comment: 'this host replies to a direct client',
    expressions: [
      ...sentByThisHost,
      ...matchLocalSource('=='),
      ...isReply,
      ...matchCtLabel(LABEL.opener, false),
      pass,
    ],
  },
];

/** One set for each family and pair of prefix lengths. */
function lookupsOf(kind: 'specific' | 'open' | 'protected', networks: readonly ProtectedNetwork[]) {
  const nameOf = ({ cidr, source }: ProtectedNetwork) =>
    `${kind}_${familyOf(cidr)}_${prefixLength(cidr)}${source ? `_from_${prefixLength(source)}` : ''}`;
  return [...Map.groupBy(networks, nameOf)].map(([name, all]) => {
    const [{ cidr, source }] = all as [ProtectedNetwork];
    const head = { family: familyOf(cidr), source_length: null, dest_length: prefixLength(cidr) };
    const key = loadKey({ ...head, source_length: source ? prefixLength(source) : null }, 'packet');
    const set: NftSet = {
      name,
      keyTypes: (source ? [source, cidr] : [cidr]).map(() => `${head.family}_addr` as const),
      elements: all.map((one) => ({
        key: (one.source ? addressHex(one.source) : '') + addressHex(one.cidr),
      })),
    };
    return { kind, head, set, match: [...matchFamily(head.family), ...key, lookupSet(name)] };
  });
}

/** @param rejection the rules that end a packet with an error */
export function compileProtection(protection: Protection | undefined, rejection: readonly NftRule[]) {
  const { networks = [], open = [], defaults } = protection ?? {};
  const lookups = [
    ...lookupsOf('specific', defaults?.routed.map((cidr) => ({ cidr })) ?? []),
    ...[
      ...lookupsOf(
        'open',
        open.map((cidr) => ({ cidr })),
      ),
      ...lookupsOf('protected', networks),
    ].sort((a, b) => b.head.dest_length - a.head.dest_length),
  ];

  const chainOf = (name: string, end: NftExpression): NftChain => ({
    name,
    rules: [
      ...EXEMPT,
      ...lookups.flatMap(({ kind, head, set, match }) => {
        if (kind !== 'protected') return { comment: `it is in ${set.name}`, expressions: [...match, pass] };
        const { family } = head;
        const count = [
          ...loadKey(head, 'packet'),
          ...tally(blockedMap(family).name, family, ADDRESSES[family].length / 4),
        ];
        // A full map ends the first rule.
        return [
          { comment: `count, ${set.name}`, expressions: [...match, ...count] },
          { comment: `it is in ${set.name}`, expressions: [...match, end] },
        ];
      }),
    ],
  });
  const check = (chain: string): readonly NftRule[] =>
    protection
      ? [
          {
            comment: 'on a default route',
            expressions: [loadMeta('oifname'), lookupSet(DEFAULT_ROUTES), jumpTo(chain)],
          },
        ]
      : [];
  const devices: NftSet = {
    name: DEFAULT_ROUTES,
    keyTypes: ['ifname'],
    elements: (defaults?.interfaces ?? []).map((name) => ({ key: interfaceNameBytes(name) })),
  };
  return {
    sets: [...lookups.map(({ set }) => set), ...FAMILIES.map(blockedMap), devices],
    chains: [
      chainOf('drop_protected', verdict('drop')),
      chainOf('refuse_protected', goTo('rejection')),
      { name: 'rejection', rules: rejection },
    ],
    /** For postrouting: the guarantee. */
    drop: check('drop_protected'),
    /** For a packet that no engine has claimed, so that its sender gets an error at once. */
    refuse: check('refuse_protected'),
  };
}
