/**
 * The guard's rules for the networks that have left a site. They refuse a flow that would begin on a default route, so the packets of
 * a flow that was refused or carried stay off it too. A route through another interface needs no exception. Pure.
 */
import type { Cidr } from '../../../events/brand.ts';
import type { BlockedNetworks } from '../../../projections/desired/contract.ts';
import type { IpFamily, NftChain, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  goTo,
  interfaceNameBytes,
  jumpTo,
  loadMeta,
  lookupSet,
  matchCtState,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { networkSets } from '../shared/network-sets.ts';
import { fromAgent } from '../shared/packets.ts';
import { ADDRESSES, FAMILIES } from '../shared/select.ts';
import { tally, tallyMap } from '../shared/tally.ts';
import { isDial } from './inner-networks.ts';

/** Counts the refused packets by the address of their network. */
export const blockedMap = (family: IpFamily): NftSet => tallyMap('blocked', family, [`${family}_addr`]);

const DEFAULT_ROUTES = 'default_routes';
const pass = verdict('return');
const setsOf = (name: string, networks: readonly Cidr[]) =>
  networkSets(
    name,
    networks.map((cidr) => ({ cidr })),
  );

/** @param rejection the rules that end a packet with an error */
export function compileBlocked(blocked: BlockedNetworks | undefined, rejection: readonly NftRule[]) {
  const { networks = [], except = [], interfaces = [] } = blocked ?? {};
  const [former, excepted] = [setsOf('former', networks), setsOf('not_former', except)];
  const chains: readonly NftChain[] = [
    {
      name: 'by_default_route',
      rules: [
        { comment: 'a dial to a server', expressions: [...isDial, goTo('to_former')] },
        // A peer may have such an address.
        { comment: 'sockets of the agent', expressions: [...fromAgent, pass] },
        { comment: 'any other sender', expressions: [goTo('to_former')] },
      ],
    },
    {
      name: 'to_former',
      rules: [
        ...excepted.lookups('dest').map(({ name, match }) => ({
          comment: `a route or a site has it, ${name}`,
          expressions: [...match, pass],
        })),
        // A full map ends the first rule.
        ...former.lookups('dest').flatMap(({ name, family, match }) => [
          {
            comment: `count, ${name}`,
            expressions: [...match, ...tally(blockedMap(family).name, family, ADDRESSES[family].length / 4)],
          },
          { comment: `it has left its site, ${name}`, expressions: [...match, goTo('reject_former')] },
        ]),
      ],
    },
    { name: 'reject_former', rules: rejection },
  ];
  const check: NftRule = {
    comment: 'an unanswered flow on a default route',
    expressions: [
      ...matchCtState('new', 'invalid', 'untracked'),
      loadMeta('oifname'),
      lookupSet(DEFAULT_ROUTES),
      jumpTo('by_default_route'),
    ],
  };
  const defaults: NftSet = {
    name: DEFAULT_ROUTES,
    keyTypes: ['ifname'],
    elements: interfaces.map((name) => ({ key: interfaceNameBytes(name) })),
  };
  return {
    sets: [...former.sets, ...excepted.sets, ...FAMILIES.map(blockedMap), defaults],
    chains,
    /** For a packet that no engine has claimed, and that no shortcut has accepted. */
    check: blocked ? [check] : [],
  };
}
