import { isDeepStrictEqual } from 'node:util';
import type { DesiredInterface } from '../../../projections/desired/contract.ts';
import type { NftExpression, NftRule, NftTable } from '../../kernel/contract.ts';
import { canonicalRule } from '../../kernel/nft/canonical.ts';
import { compare, interfaceNameBytes, loadMeta, loadPayload, verdict } from '../../kernel/nft/expressions.ts';
import { hexOfAddress } from '../../kernel/rt/cidr.ts';
import { mapping, type Work } from '../../scheduling/slices.ts';
import type { Difference } from '../contract.ts';
import { addressOf } from './addresses.ts';

/**
 * Linux answers ARP for an address of the host on every interface that is asked. Clients would learn the parent's hardware
 * address for that of a service's interface, arrive at the parent and go uncaptured. So nobody but the interface answers for its
 * address. That is done by rules on this address, since the parent's own parameters (arp_filter, arp_ignore) would change what the
 * parent answers for every other address. The table stays while the agent is away, as the interfaces do, and has no owner flag.
 */
export const ARP_TABLE = { family: 'arp', name: 'arctic' } as const;

/** Offsets in an ARP packet for IPv4 over Ethernet (RFC 826): operation, and the address that is asked for. */
const OPERATION = 6;
const TARGET = 24;
const REQUEST = '0001';

/** `iifname != "svc_1" arp operation request arp daddr ip 10.0.0.1 drop` */
const onlyBy = (name: string, address: string): readonly NftExpression[] => [
  loadMeta('iifname'),
  compare('!=', interfaceNameBytes(name)),
  loadPayload('network', OPERATION, 2),
  compare('==', REQUEST),
  loadPayload('network', TARGET, 4),
  compare('==', hexOfAddress(address)),
  verdict('drop'),
];

/** One rule an address: of two services that were given the same on two members at once, the first answers. */
function rulesOf(desired: readonly DesiredInterface[]): readonly NftRule[] {
  const rules = new Map<string, NftRule>();
  for (const { name, ipv4_cidr } of desired) {
    const address = ipv4_cidr === null ? undefined : addressOf(ipv4_cidr);
    if (address === undefined || rules.has(address)) continue;
    rules.set(address, { comment: `${address} on ${name}`, expressions: onlyBy(name, address) });
  }
  return [...rules.values()];
}

const tableOf = (rules: readonly NftRule[]): NftTable => ({
  ...ARP_TABLE,
  sets: [],
  chains: [{ name: 'input', base: { type: 'filter', hook: 'input', priority: 0, policy: 'accept' }, rules }],
});

const describe = (table: NftTable | undefined): string | null =>
  table?.chains.flatMap(({ rules }) => rules.map(({ comment }) => comment)).join(', ') ?? null;

export interface AnswersPlan {
  /** Undefined: no interface has an IPv4 address, and no table is wanted. */
  readonly table: NftTable | undefined;
  readonly differences: readonly Difference[];
}

/** Pure. Also for an interface that is not there: then nobody has its address, and what is desired alone decides over the table. */
export function* planAnswers(
  desired: readonly DesiredInterface[],
  observed: NftTable | undefined,
): Work<AnswersPlan> {
  const rules = yield* mapping(rulesOf(desired), (rule, at) => {
    // An equal rule becomes the observed object, so the comparison of the tables skips it.
    const [wanted, held] = [canonicalRule(rule), observed?.chains[0]?.rules[at]];
    return held && isDeepStrictEqual(wanted, held) ? held : wanted;
  });
  const table = rules.length === 0 ? undefined : tableOf(rules);
  const differences = isDeepStrictEqual(table, observed)
    ? []
    : [{ item: 'table arp arctic', desired: describe(table), observed: describe(observed) }];
  return { table, differences };
}
