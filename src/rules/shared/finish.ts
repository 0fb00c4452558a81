/** The last steps of every compiler: the rules that this host cannot use or does not need go. Pure. */

import { isDeepStrictEqual } from 'node:util';
import type { NftChain, NftExpression, NftRule } from '../../kernel/contract.ts';
import {
  META_KEYS,
  matchFamily,
  matchL4Protocol,
  NFT_JUMP,
  usesCtLabels,
} from '../../kernel/nft/expressions.ts';
import { ICMP } from './select.ts';
import type { TableFrame } from './table-frame.ts';
import type { SteeredRule, Steering } from './unrouted.ts';

const keeping = (chains: readonly NftChain[], isKept: (rule: NftRule) => boolean): readonly NftChain[] =>
  chains.map((chain) => ({ ...chain, rules: chain.rules.filter(isKept) }));

/** A kernel without labels gets only the rules that rely on connection marks. */
export const forKernel = (chains: readonly NftChain[], hasLabels: boolean): readonly NftChain[] =>
  hasLabels ? chains : keeping(chains, ({ expressions }) => !expressions.some(usesCtLabels));

const OF_IPV6 = [matchFamily('ipv6'), matchL4Protocol(ICMP.ipv6.protocol)];
const isForIpv6 = ({ expressions }: NftRule): boolean =>
  expressions.some(
    ({ name }, at) =>
      name === 'meta' && OF_IPV6.some((test) => isDeepStrictEqual(expressions.slice(at, at + 2), test)),
  );

/** Without `hasIpv6`, the rules for IPv6 alone go. */
export const forFamilies = (chains: readonly NftChain[], hasIpv6: boolean): readonly NftChain[] =>
  hasIpv6 ? chains : keeping(chains, (rule) => !isForIpv6(rule));

const PROTOCOL_KEYS: readonly unknown[] = [META_KEYS.nfproto, META_KEYS.l4proto];

/** The parts of a rule may each test the family or the protocol. */
function withoutRepeatedTests(rule: NftRule): NftRule {
  const seen = new Set<string>();
  const repeats = rule.expressions.flatMap(({ name, data }, at) => {
    const next = rule.expressions[at + 1];
    if (name !== 'meta' || !PROTOCOL_KEYS.includes(data?.['key']) || next?.name !== 'cmp') return [];
    const test = JSON.stringify([data, next.data]);
    return seen.size === seen.add(test).size ? [at, at + 1] : [];
  });
  return repeats.length === 0
    ? rule
    : { ...rule, expressions: rule.expressions.filter((_, at) => !repeats.includes(at)) };
}

const callOf = ({ expressions }: NftRule): { readonly code?: number; readonly chain?: string } =>
  (expressions.at(-1)?.data?.['data'] as { readonly verdict?: object } | undefined)?.verdict ?? {};

const writes = ({ name, data }: NftExpression): boolean =>
  name === 'dynset' || (['meta', 'ct'].includes(name) && data?.['sreg'] !== undefined);

function withoutIdleJumps(chains: readonly NftChain[]): readonly NftChain[] {
  const empty = new Set(chains.flatMap(({ name, rules }) => (rules.length === 0 ? name : [])));
  const isIdle = (rule: NftRule): boolean => {
    const { code, chain = '' } = callOf(rule);
    return code === NFT_JUMP && empty.has(chain) && !rule.expressions.some(writes);
  };
  return chains.some(({ rules }) => rules.some(isIdle))
    ? withoutIdleJumps(keeping(chains, (rule) => !isIdle(rule)))
    : chains;
}

function reachable(chains: readonly NftChain[]): readonly NftChain[] {
  const byName = new Map(chains.map((chain) => [chain.name, chain]));
  const reached = new Set(chains.filter(({ base }) => base));
  for (const { rules } of reached)
    for (const rule of rules) {
      const target = byName.get(callOf(rule).chain ?? '');
      if (target !== undefined) reached.add(target);
    }
  return chains.filter((chain) => reached.has(chain));
}

const isSteered = (rule: NftRule): rule is SteeredRule => 'rulesFor' in rule;

/** A table but for the addresses of its routes. Calling it is cheap. */
export type Template = (steering: Steering) => TableFrame;

/** The table has only the chains and sets that a packet can reach. */
export function finish(frame: TableFrame, hasLabels: boolean): Template {
  const tidy = frame.chains.map((chain) => ({ ...chain, rules: chain.rules.map(withoutRepeatedTests) }));
  const usable = withoutIdleJumps(forKernel(tidy, hasLabels));
  return (steering) => {
    const steered = usable.map((chain) => ({
      ...chain,
      rules: chain.rules.flatMap((rule) =>
        isSteered(rule) ? rule.rulesFor(steering).map(withoutRepeatedTests) : rule,
      ),
    }));
    const chains = reachable(forKernel(steered, hasLabels));
    const used = new Set<unknown>();
    for (const { rules } of chains)
      for (const { expressions } of rules) for (const { data } of expressions) used.add(data?.['set']);
    return { ...frame, sets: frame.sets.filter(({ name }) => used.has(name)), chains };
  };
}
