/** Finds the tables that use each conntrack label, and the chains that use each timed set, in compiled rules. */
import { matchCtLabel, usesCtLabels } from '../../../src/kernel/nft/expressions.ts';
import { TABLES } from '../../../src/rules/hooks.ts';
import { LABEL } from '../../../src/rules/state.ts';

const hasLabel = (hex: string, bit: number): boolean =>
  (BigInt(`0x${hex}`) & BigInt(`0x${matchCtLabel(bit)[1].data.mask.value}`)) !== 0n;

/** Each use as `NAME writers|readers USER`. */
export function* usesIn(table) {
  const key = Object.keys(TABLES).find((one) => TABLES[one] === table.name);
  const timed = new Set(table.sets.flatMap(({ name, timeoutMs }) => (timeoutMs ? name : [])));
  for (const chain of table.chains)
    for (const { expressions } of chain.rules)
      for (const [at, { name, data }] of expressions.entries()) {
        if (timed.has(data.set))
          yield `${data.set.replace(/_ipv[46]$/, '')} ${name === 'dynset' ? 'writers' : 'readers'} ${chain.name}`;
        if (!usesCtLabels({ name, data })) continue;
        const bits = data.sreg ? expressions[at - 1].data.data.value : expressions[at + 1].data.mask.value;
        for (const [label, bit] of Object.entries(LABEL))
          if (hasLabel(bits, bit)) yield `${label} ${data.sreg ? 'writers' : 'readers'} ${key}`;
      }
}
