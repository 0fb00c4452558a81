/** The tunnels need forwarding. On a host that was no router before, the guard keeps that from joining its networks. Pure. */
import type { IpFamily, NftChain, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  interfaceNameBytes,
  jumpTo,
  loadMeta,
  lookupSet,
  matchCtState,
  matchCtStatus,
  matchFamily,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { notOutOfTunnel } from '../shared/shortcuts.ts';

export interface OwnForwarding {
  /** Those in which only Arctic needs this host to forward. */
  readonly families: readonly IpFamily[];
  readonly interfaces: readonly string[];
  /** The interfaces of containers, virtual machines and VPNs. Their programs may have started after Arctic, and found forwarding on. */
  readonly guests: readonly string[];
  /** The operator has a NAT rule, and so means this host to forward to its uplinks. */
  readonly hasNat: boolean;
}

const IFNAME_WORDS = 4;
const pass = verdict('return');

const setOf = (name: string, keys: readonly (readonly string[])[], width = 1): NftSet => ({
  name,
  keyTypes: Array.from({ length: width }, () => 'ifname'),
  elements: keys.map((names) => ({ key: names.map(interfaceNameBytes).join('') })),
});

/** @param refusal the rules that end a packet with an error */
export function compileStrayForwarding(
  forwarding: OwnForwarding | undefined,
  uplinks: readonly string[],
  refusal: readonly NftRule[],
): { readonly sets: readonly NftSet[]; readonly chain: NftChain; readonly check: readonly NftRule[] } {
  const { families = [], interfaces = [], guests = [], hasNat } = forwarding ?? {};
  const outward = [...new Set([...guests, ...(hasNat ? uplinks : [])])];
  const rules: readonly NftRule[] = [
    {
      // The clients of a gateway beside its router may send it all their traffic.
      comment: 'back to where it came from',
      expressions: [loadMeta('iifname'), loadMeta('oifname', IFNAME_WORDS), lookupSet('hairpins'), pass],
    },
    { comment: 'from a guest', expressions: [loadMeta('iifname'), lookupSet('forwarded_from'), pass] },
    {
      comment: 'to a guest, or through NAT',
      expressions: [loadMeta('oifname'), lookupSet('forwarded_to'), pass],
    },
    { comment: 'a forwarded port', expressions: [...matchCtStatus({ dnat: true }), pass] },
  ];
  return {
    sets: [
      setOf(
        'hairpins',
        interfaces.map((name) => [name, name]),
        2,
      ),
      setOf(
        'forwarded_from',
        guests.map((name) => [name]),
      ),
      setOf(
        'forwarded_to',
        outward.map((name) => [name]),
      ),
    ],
    chain: { name: 'stray', rules: [...rules, ...refusal] },
    // For a packet that enters no tunnel.
    check: families.map((family) => ({
      comment: `this host forwards ${family} only for Arctic`,
      expressions: [
        ...matchFamily(family),
        ...notOutOfTunnel,
        ...matchCtState('new', 'invalid', 'untracked'),
        jumpTo('stray'),
      ],
    })),
  };
}
