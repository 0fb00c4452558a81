import type { KernelFacts } from '../../health/facts.ts';
import type { NftExpression, NftTable } from '../../kernel/contract.ts';
import { META_KEYS } from '../../kernel/nft/expressions.ts';

/** Targets of iptables-nft that do what our own rules do. */
const XT_TARGETS = new Set(['TPROXY', 'MARK', 'CONNMARK', 'REDIRECT']);

/** Chains that mark or redirect before routing: of two programs that do, the later one has its way. */
export function foreignMarks(tables: readonly NftTable[]): KernelFacts['foreignMarks'] {
  const marks = ({ name, data }: NftExpression): boolean =>
    name === 'tproxy' ||
    (name === 'meta' && data?.['key'] === META_KEYS.mark && data?.['sreg'] !== undefined) ||
    (name === 'target' && XT_TARGETS.has(String(data?.['name'])));
  return tables.flatMap((table) =>
    table.chains
      .filter(({ base }) => base?.hook === 'prerouting' || base?.hook === 'output')
      .filter((chain) => chain.rules.some((rule) => rule.expressions.some(marks)))
      .map((chain) => ({ table: `${table.family} ${table.name}`, chain: chain.name })),
  );
}
