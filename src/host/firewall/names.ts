/** Tables and rules as an operator knows them. */
import type { NftTable } from '../../kernel/contract.ts';
import type { Place } from '../../kernel/rule-walk/host.ts';

/** The program that manages a table of iptables; undefined for a table of nft. */
export function iptablesOf({ family, name, legacy, chains }: NftTable): string | undefined {
  const isTheirs =
    (family === 'ip' || family === 'ip6') &&
    ['filter', 'raw', 'mangle', 'nat', 'security'].includes(name) &&
    chains.every((chain) => chain.base === undefined || chain.name === chain.base.hook.toUpperCase());
  return isTheirs ? `${family}tables${legacy ? '-legacy' : ''}` : undefined;
}

export const isFirewalld = ({ name }: NftTable): boolean => name === 'firewalld';

/** A disabled ufw leaves some of its chains behind, but not those of the user's rules. */
export function programOf(table: NftTable): 'firewalld' | 'ufw' | undefined {
  if (isFirewalld(table)) return 'firewalld';
  return table.chains.some(({ name }) => /^ufw6?-user-forward$/.test(name)) ? 'ufw' : undefined;
}

export const tableName = (table: NftTable): string =>
  table.legacy ? `${table.name} of ${iptablesOf(table)}` : `${table.family} ${table.name}`;

export const ruleName = ({ table, chain, position }: Place): string =>
  `${position === null ? 'the policy' : `rule ${position}`} of the chain ${chain} in table ${tableName(table)}`;

/** For the facts of doctor: `listing` is the command that shows the chain. */
export function chainFacts({ table, chain }: Pick<Place, 'table' | 'chain'>) {
  const program = iptablesOf(table);
  const listing = program
    ? `${program} -t ${table.name} -nvL ${chain} --line-numbers`
    : `nft list chain ${tableName(table)} ${chain}`;
  return { table: tableName(table), chain, listing };
}

const TUNNEL_PREFIX = Buffer.from('arctun').toString('hex');
/** Whether the operator has written a rule for the tunnels' interfaces. */
export const namesTunnels = ({ chains, sets }: NftTable): boolean =>
  JSON.stringify([chains.map(({ rules }) => rules.map(({ expressions }) => expressions)), sets]).includes(
    TUNNEL_PREFIX,
  );
