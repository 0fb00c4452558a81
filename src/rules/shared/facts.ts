/** Decides at compile time what a rule does with a packet of which some bits are known. In doubt a rule may match and may write. Pure. */
import type { NftExpression, NftRule } from '../../kernel/contract.ts';

interface Bits {
  readonly mask: bigint;
  readonly value: bigint;
}

/** `source` names a field of the packet or of its conntrack entry. */
interface Test extends Bits {
  readonly source: string;
  readonly isEqual: boolean;
}

/** `value` is absent unless the rule writes a constant. */
export interface Write {
  readonly source: string;
  readonly mask: bigint;
  readonly value?: bigint;
}

/** Tests that the packet passes. */
export type Facts = readonly Test[];

export interface Verdict {
  readonly code: number;
  readonly chain?: string;
}

type Step =
  | { readonly test: Test }
  | { readonly write: Write }
  | { readonly verdict: Verdict }
  | { readonly hasEffect: boolean };

const REGISTER_DIGITS = 32;
const FIRST_REGISTER = 1;
const ALL_BITS = (1n << 128n) - 1n;
const CT_LABELS = 'ct 13';
const FIELDS = ['meta', 'ct', 'payload'];
const COMPARISONS = ['cmp', 'range', 'lookup'];

const bitsOf = (hex: string): bigint => BigInt(`0x${hex.padEnd(REGISTER_DIGITS, '0')}`);
const inner = (expression: NftExpression | undefined, field: string) =>
  (expression?.data?.[field] ?? {}) as { readonly value?: string; readonly verdict?: Verdict };
export const verdictOf = (expression: NftExpression | undefined): Verdict | undefined =>
  inner(expression, 'data').verdict;
const uses = (expression: NftExpression | undefined, name: string, register: 'sreg' | 'dreg'): boolean =>
  expression?.name === name && expression.data?.[register] === FIRST_REGISTER;

const sourceOf = ({ name, data = {} }: NftExpression): string =>
  [name, ...['key', 'direction', 'base', 'offset'].flatMap((field) => data[field] ?? [])].join(' ');

/** A load, an optional mask, and a comparison for equality. */
function readTest([load, ...rest]: readonly NftExpression[]): { test: Test; length: number } | undefined {
  if (load === undefined || !FIELDS.some((name) => uses(load, name, 'dreg'))) return undefined;
  const isMasked = uses(rest[0], 'bitwise', 'sreg') && bitsOf(inner(rest[0], 'xor').value ?? '1') === 0n;
  const comparison = rest[Number(isMasked)];
  const [operator, value] = [comparison?.data?.['op'], inner(comparison, 'data').value];
  if (!uses(comparison, 'cmp', 'sreg') || value === undefined || (operator !== 0 && operator !== 1))
    return undefined;
  const mask =
    bitsOf('f'.repeat(value.length)) & (isMasked ? bitsOf(inner(rest[0], 'mask').value ?? '') : ALL_BITS);
  const test = { source: sourceOf(load), mask, value: bitsOf(value), isEqual: operator === 0 };
  // One bit that is not 0 is 1.
  const isOneBit = !test.isEqual && (mask & (mask - 1n)) === 0n;
  return {
    test: isOneBit ? { ...test, value: test.value ^ mask, isEqual: true } : test,
    length: isMasked ? 3 : 2,
  };
}

/** A constant, and its store. Setting a label leaves the others. */
function readWrite([load, store]: readonly NftExpression[]): Write | undefined {
  const hex = inner(load, 'data').value;
  if (
    !store ||
    hex === undefined ||
    !uses(load, 'immediate', 'dreg') ||
    !FIELDS.some((name) => uses(store, name, 'sreg'))
  )
    return undefined;
  const [source, value] = [sourceOf(store), bitsOf(hex)];
  return { source, value, mask: source === CT_LABELS ? value : bitsOf('f'.repeat(hex.length)) };
}

function readSteps(expressions: readonly NftExpression[]): readonly Step[] {
  const [first] = expressions;
  if (first === undefined) return [];
  const [tested, write, verdict] = [readTest(expressions), readWrite(expressions), verdictOf(first)];
  if (tested) return [{ test: tested.test }, ...readSteps(expressions.slice(tested.length))];
  if (write) return [{ write }, ...readSteps(expressions.slice(2))];
  const isLoad = first.data?.['dreg'] !== undefined;
  const step: Step = verdict
    ? { verdict }
    : !isLoad && FIELDS.includes(first.name)
      ? { write: { source: sourceOf(first), mask: ALL_BITS } }
      : { hasEffect: !isLoad && !COMPARISONS.includes(first.name) };
  return [step, ...readSteps(expressions.slice(1))];
}

const stepsOfRules = new WeakMap<NftRule, readonly Step[]>();

/** Throws for an expression that is no test for equality. */
export const factsOf = (tests: readonly NftExpression[]): Facts =>
  readSteps(tests).map((step) => {
    if (!('test' in step)) throw new RangeError('a fact must be a test for equality');
    return step.test;
  });

/** Whether these bits of the source have this value. Undefined if the facts allow both. */
function decide(facts: Facts, source: string, { mask, value }: Bits): boolean | undefined {
  let known = 0n;
  for (const fact of facts) {
    if (fact.source !== source) continue;
    const agrees = ((fact.value ^ value) & fact.mask & mask) === 0n;
    if (fact.isEqual ? !agrees : agrees && (fact.mask & ~mask) === 0n) return false;
    if (fact.isEqual) known |= fact.mask;
  }
  return (mask & ~known) === 0n ? true : undefined;
}

/** A write may fail, so its bits are unknown afterwards. */
export const afterWrites = (facts: Facts, writes: readonly Write[]): Facts =>
  writes.reduce<Facts>(
    (left, { source, mask }) =>
      left.flatMap((fact) => {
        if (fact.source !== source || (fact.mask & mask) === 0n) return fact;
        return fact.isEqual ? { ...fact, mask: fact.mask & ~mask, value: fact.value & ~mask } : [];
      }),
    facts,
  );

export interface Outcome {
  /** The rule reaches its verdict, and does nothing else. */
  readonly isCertain: boolean;
  readonly hasEffect: boolean;
  readonly writes: readonly Write[];
  readonly verdict: Verdict | undefined;
  /** Of a packet that reaches the verdict. */
  readonly facts: Facts;
}

/** Undefined if the rule does nothing to such a packet. */
export function outcomeOf(rule: NftRule, before: Facts): Outcome | undefined {
  const steps = stepsOfRules.get(rule) ?? readSteps(rule.expressions);
  stepsOfRules.set(rule, steps);
  const writes: Write[] = [];
  let [facts, isDecided, hasEffect] = [before, true, false];
  let verdict: Verdict | undefined;
  for (const step of steps) {
    if ('test' in step) {
      const isEqual = decide(facts, step.test.source, step.test);
      if (isEqual === !step.test.isEqual) break;
      if (isEqual === undefined) [facts, isDecided] = [[...facts, step.test], false];
    } else if ('write' in step) {
      const { source, mask, value } = step.write;
      if (value !== undefined && decide(facts, source, { mask, value })) continue;
      writes.push(step.write);
      [facts, hasEffect] = [afterWrites(facts, [step.write]), true];
    } else if ('verdict' in step) verdict = step.verdict;
    else [isDecided, hasEffect] = [false, hasEffect || step.hasEffect];
  }
  return verdict || hasEffect
    ? { isCertain: isDecided && !hasEffect, hasEffect, writes, verdict, facts }
    : undefined;
}
