/**
 * Gives the common kinds of packets a short way through a base chain. Pure.
 *
 * A fast path is derived, never written: it has the rules of the chain that can act on a packet with the path's facts, in their
 * order. So it does what the chain does, and a new rule joins every fast path that it concerns.
 */

import type { NftChain, NftExpression, NftRule } from '../../kernel/contract.ts';
import { callTo, NFT_GOTO, NFT_JUMP, VERDICTS, verdict } from '../../kernel/nft/expressions.ts';
import { afterWrites, type Facts, factsOf, outcomeOf, verdictOf, type Write } from './facts.ts';
import type { Steering } from './unrouted.ts';

export interface FastPath {
  readonly name: string;
  /** Tests for equality, which one rule at the top of the chain makes. */
  readonly when: readonly NftExpression[];
  /** Tests that every such packet passes too. */
  readonly implies?: readonly NftExpression[];
  /** The chains that most such packets reach through a rule that the facts do not decide. They are shortened too. */
  readonly follows?: readonly string[];
  /** Chains whose rules the agent replaces for a while, so that no copy of them may exist. */
  readonly keeps?: readonly string[];
}

interface Residue {
  readonly rules: readonly NftRule[];
  readonly writes: readonly Write[];
  /** The last rule accepts or drops every packet that reaches it. */
  readonly ends?: boolean;
}

const NOTHING: Residue = { rules: [], writes: [] };
const codeOf = ({ expressions }: NftRule): number | undefined => verdictOf(expressions.at(-1))?.code;
const join = (...parts: readonly Residue[]): Residue => ({
  rules: parts.flatMap(({ rules }) => rules),
  writes: parts.flatMap(({ writes }) => writes),
  ends: parts.at(-1)?.ends === true,
});

/** Without the last rules that only give a verdict which the end of the chain gives anyway. */
const trimmed = (rules: readonly NftRule[], ...codes: readonly number[]): readonly NftRule[] =>
  rules.slice(
    0,
    1 +
      rules.findLastIndex(
        (rule) => !codes.includes(codeOf(rule) ?? Number.NaN) || outcomeOf(rule, [])?.hasEffect,
      ),
  );

/** Gives the rule that leads into the path, and adds its chains to `made`. */
function derive(
  chains: ReadonlyMap<string, NftChain>,
  base: NftChain,
  path: FastPath,
  made: Map<string, NftChain>,
): NftRule {
  function addChain(suffix: string, rules: readonly NftRule[]): string {
    let name = `fast_${base.name}_${path.name}${suffix}`;
    while (made.has(name)) name += '_';
    made.set(name, { name, rules });
    return name;
  }

  function shorten(rules: readonly NftRule[], facts: Facts): Residue {
    const [rule, ...rest] = rules;
    if (rule === undefined) return NOTHING;
    const outcome = outcomeOf(rule, facts);
    if (outcome === undefined) return shorten(rest, facts);
    const { isCertain, hasEffect, verdict: { code, chain = '' } = {} } = outcome;
    const target = chains.get(chain);
    const called = target ? shorten(target.rules, outcome.facts) : NOTHING;
    const inside = { ...called, rules: trimmed(called.rules, VERDICTS.return) };
    const isJump = code === NFT_JUMP;
    const writes = [...outcome.writes, ...inside.writes];
    const after =
      isCertain && !isJump ? NOTHING : shorten(rest, afterWrites(facts, isJump ? writes : outcome.writes));
    const keep = (kept: NftRule) => join({ rules: [kept], writes }, after);
    const endIn = (last: NftExpression) =>
      keep({ ...rule, expressions: [...rule.expressions.slice(0, -1), last] });

    if (target === undefined)
      return isCertain ? { rules: [rule], writes, ends: code !== VERDICTS.return } : keep(rule);
    if (path.keeps?.includes(chain)) return keep(rule);
    if (isJump && !hasEffect && inside.rules.length === 0) return after;

    // The called rules take the place of a certain call, unless one of them would then skip the rules behind it.
    const mayLeave = inside.rules.some((one) => codeOf(one) === VERDICTS.return || codeOf(one) === NFT_GOTO);
    if (isCertain && (after.rules.length === 0 || (inside.ends && !mayLeave))) return inside;
    if (isCertain && !mayLeave) return join(inside, after);

    if (inside.ends && trimmed(inside.rules, VERDICTS.accept).length === 0) return endIn(verdict('accept'));
    const isSame =
      inside.rules.length === target.rules.length &&
      inside.rules.every((one, at) => one === target.rules[at]);
    if (isSame || !(isCertain || path.follows?.includes(chain))) return keep(rule);
    return endIn(callTo(isJump ? NFT_JUMP : NFT_GOTO, addChain(`_${chain}`, inside.rules)));
  }

  const { rules } = shorten(base.rules, factsOf([...path.when, ...(path.implies ?? [])]));
  const left = trimmed(rules, VERDICTS.return, VERDICTS.accept);
  const then = left.length === 0 ? verdict('accept') : callTo(NFT_GOTO, addChain('', left));
  return { comment: `fast path: ${path.name.replaceAll('_', ' ')}`, expressions: [...path.when, then] };
}

/** Rules for the flows that no route concerns (unrouted.ts). */
export type Shortcut = (steering: Steering) => readonly NftRule[];
/** By base chain, in order. */
export type FastPaths = Readonly<Record<string, readonly (FastPath | Shortcut)[]>>;

/** Only the shortcuts follow the routes, so a change of a route derives no path again. Some chains may be unreachable. */
export function withFastPaths(
  chains: readonly NftChain[],
  paths: FastPaths,
): (steering: Steering) => readonly NftChain[] {
  const byName = new Map(chains.map((chain) => [chain.name, chain]));
  const made = new Map<string, NftChain>();
  const firsts = chains.map((chain) =>
    ((chain.base && paths[chain.name]) ?? []).map((one) =>
      'when' in one ? derive(byName, chain, one, made) : one,
    ),
  );
  return (steering) => [
    ...chains.map((chain, at) => {
      const first = (firsts[at] ?? []).flatMap((one) => ('comment' in one ? one : one(steering)));
      return first.length === 0 ? chain : { ...chain, rules: [...first, ...chain.rules] };
    }),
    ...made.values(),
  ];
}
