/** Finds the forward rules that a route bypasses: carried TCP ends at the agent, so neither entry nor exit forwards it. */
import type { BypassedRule } from '../health/facts.ts';
import type { Link, NftChain, NftExpression, NftTable } from '../kernel/contract.ts';
import { hostWord, interfaceNameBytes, META_KEYS } from '../kernel/nft/expressions.ts';
import { hexOfAddress } from '../kernel/rt/cidr.ts';
import { actionsOf, type Walk } from '../kernel/rule-walk/rule.ts';
import { load, type Syn, unknown } from '../kernel/rule-walk/syn.ts';
import { matchesExtension } from '../kernel/rule-walk/xtables.ts';

export interface CarriedRoute {
  readonly source_cidr: string | null;
  readonly dest_cidr: string | null;
  /** The interfaces that its traffic would come in and go out by without Arctic, where they are known. */
  readonly arrival?: Pick<Link, 'index' | 'name'> | undefined;
  readonly departure?: Pick<Link, 'index' | 'name'> | undefined;
}

const isIpv6 = (route: CarriedRoute): boolean => (route.dest_cidr ?? route.source_cidr ?? '').includes(':');

const describe = ({ source_cidr, dest_cidr }: CarriedRoute): string =>
  [source_cidr && `from ${source_cidr}`, dest_cidr && `to ${dest_cidr}`].filter(Boolean).join(' ');

/** The hex digits that all addresses of a prefix share, then `?`. */
function digitsOf(cidr: string | null, bytes: number): string {
  const [address, length] = cidr?.split('/') ?? [];
  const shared = address === undefined ? '' : hexOfAddress(address).slice(0, Number(length) >> 2);
  return shared.padEnd(2 * bytes, '?');
}

/** Matches of iptables-nft that look at ports or addresses, which differ among a route's connections. */
const VARYING = new Set(['tcp', 'multiport', 'addrtype']);

/** A walk for all SYNs of a route at once. */
function walkOf(route: CarriedRoute): Walk {
  const six = isIpv6(route);
  const anywhere = { address: six ? '::' : '0.0.0.0', port: 0 };
  const syn: Syn = { client: anywhere, destination: anywhere, arrival: route.arrival };
  const addresses = [route.source_cidr, route.dest_cidr].map((cidr) => digitsOf(cidr, six ? 16 : 4)).join('');
  const headers = [
    '',
    `${six ? `${unknown(6)}06??` : `45${unknown(5)}4000??06????`}${addresses}`,
    `${unknown(13)}02`,
  ];
  const { departure } = route;
  function loadAny(expression: NftExpression): string | undefined {
    const { name, data = {} } = expression;
    if (name === 'payload') {
      const [from, length] = [2 * Number(data['offset']), 2 * Number(data['len'])];
      return headers[Number(data['base'])]?.slice(from, from + length).padEnd(length, '?');
    }
    if (name === 'meta' && data['key'] === META_KEYS.oif) return departure && hostWord(departure.index);
    if (name === 'meta' && data['key'] === META_KEYS.oifname)
      return departure && interfaceNameBytes(departure.name);
    return name === 'fib' ? undefined : load(expression, syn, true);
  }
  return {
    syn,
    marked: true,
    load: loadAny,
    matches: (expression) =>
      VARYING.has(String(expression.data?.['name'])) ? undefined : matchesExtension(expression, syn, true),
  };
}

type Refusal = Pick<BypassedRule, 'chain' | 'position'>;

/** The rules in and below a base chain that may refuse a SYN, and its policy if that may. */
function refusalsOf(table: NftTable, first: NftChain, walk: Walk): readonly Refusal[] {
  const found: Refusal[] = [];
  const visited = new Map<string, boolean>();
  /** Whether a SYN may leave the chain without a verdict. The kernel allows no loops. */
  function mayReturn(chain: string): boolean {
    let returns = visited.get(chain);
    if (returns !== undefined) return returns;
    const rules = table.chains.find(({ name }) => name === chain)?.rules ?? [];
    const passesAll = rules.every((rule, at) => {
      const results = actionsOf(rule, table.sets, walk).map((action) => {
        if (typeof action === 'string') return action;
        return mayReturn(action.chain) ? (action.returns ? 'continue' : 'return') : 'accept';
      });
      if (results.some((result) => !['accept', 'continue', 'return'].includes(result)))
        found.push({ chain, position: at + 1 });
      returns ||= results.includes('return');
      return results.includes('continue') || results.includes('unknown');
    });
    returns ||= passesAll;
    visited.set(chain, returns);
    return returns;
  }
  if (mayReturn(first.name) && first.base?.policy === 'drop')
    found.push({ chain: first.name, position: null });
  return found;
}

/** Pure. It errs on the side of naming a rule. */
export function bypassedRules(
  tables: readonly NftTable[],
  routes: readonly CarriedRoute[],
): readonly BypassedRule[] {
  const found = new Map<string, BypassedRule & { readonly routes: string[] }>();
  for (const table of tables)
    for (const chain of table.chains.filter(({ base }) => base?.hook === 'forward'))
      for (const route of routes.filter((one) => table.family !== (isIpv6(one) ? 'ip' : 'ip6')))
        for (const refusal of refusalsOf(table, chain, walkOf(route))) {
          const rule = { table: `${table.family} ${table.name}`, ...refusal };
          const known = found.get(JSON.stringify(rule)) ?? { ...rule, routes: [] };
          known.routes.push(describe(route));
          found.set(JSON.stringify(rule), known);
        }
  return [...found.values()];
}
