import { MARK } from '../../projections/desired/contract.ts';
import type { FirewallObstacle } from '../../src/health/facts.ts';
import { runProgram } from '../setup/systemd.ts';

/** As src/host/foreign-firewalls.ts judges tables of nf_tables. `lets`: what a rule matches that lets it pass, the first as it is saved. */
const PASSAGES = [
  {
    chain: 'INPUT',
    refuses: 'captured connections',
    refusing: /^:INPUT DROP|^-A INPUT -j (DROP|REJECT)/m,
    lets: [`-m mark --mark 0x${MARK.own.toString(16)}/0x${MARK.kindMask.toString(16)}`],
  },
  {
    chain: 'FORWARD',
    refuses: 'traffic of tunnels',
    refusing: /^:FORWARD DROP|^-A FORWARD -j (DROP|REJECT)/m,
    lets: ['-i arctun+', '-o arctun+'],
  },
  {
    chain: 'PREROUTING',
    refuses: 'replies to carried traffic',
    refusing: /^-A PREROUTING -d \S+ ! -i .*-j DROP/m,
    lets: ['-i arctun+', '-i lo'],
  },
  {
    chain: 'PREROUTING',
    refuses: 'traffic of tunnels',
    refusing: /-m rpfilter(?! --loose)/,
    lets: ['-i arctun+'],
  },
] as const;

/** Chains in the way of what the agent carries, in what `iptables-legacy-save` says. */
export const legacyObstacles = (program: string, saved: string): readonly FirewallObstacle[] =>
  saved.split('\nCOMMIT').flatMap((part) => {
    const table = /^\*(\S+)/m.exec(part)?.[1] ?? '';
    return PASSAGES.filter(({ refusing, lets }) => refusing.test(part) && !part.includes(lets[0])).map(
      ({ chain, refuses, lets }) => {
        const rules = lets.map((match) => `${program} -t ${table} -I ${chain} ${match} -j ACCEPT`);
        return {
          table: `${table} of ${program}`,
          chain,
          refuses,
          remedy: `'${rules.join('; ')}'; then add the rule to that firewall's saved rules`,
        };
      },
    );
  });

/** Asks the program they were made with. `xtables`: those in use, `ip filter`; where there are none it would make them. */
export async function askLegacyFirewalls(xtables: readonly string[]): Promise<readonly FirewallObstacle[]> {
  const obstacles: FirewallObstacle[] = [];
  for (const [family, program] of [
    ['ip ', 'iptables-legacy'],
    ['ip6 ', 'ip6tables-legacy'],
  ] as const) {
    if (!xtables.some((table) => table.startsWith(family))) continue;
    const { code, output } = await runProgram(`${program}-save`, [], { timeoutMs: 3_000 });
    if (code === 0) obstacles.push(...legacyObstacles(program, output));
  }
  return obstacles;
}
