/** What the host's own firewalls do to the agent's traffic, as far as their rules tell. Heuristics, and worded as such. */
import { MARK } from '../../projections/desired/contract.ts';
import type { KernelFacts } from '../health/facts.ts';
import type { NftExpression, NftRule, NftTable } from '../kernel/contract.ts';
import { COMPARISONS, hostWord, META_KEYS, portBytes } from '../kernel/nft/expressions.ts';
import { PRIORITY } from '../reconcilers/firewall/hooks.ts';
import { DEVICES } from '../reconcilers/iptun/desired.ts';

/** Everything in a table, to look for a value in. Rates of `limit` are bigints. */
const textOf = (part: NftTable | readonly NftRule[]): string =>
  JSON.stringify(part, (_, value: unknown) => (typeof value === 'bigint' ? `${value}` : value));

/** Input chains that drop by default in a table that mentions none of the ports. */
export function closedInputs(
  tables: readonly NftTable[],
  ports: readonly number[],
): KernelFacts['closedInputs'] {
  return tables.flatMap((table) => {
    const text = textOf(table);
    if (ports.some((port) => text.includes(`"${portBytes(port)}`))) return [];
    return table.chains
      .filter(({ base }) => base?.hook === 'input' && base.policy === 'drop')
      .map(({ name }) => ({ table: `${table.family} ${table.name}`, chain: name }));
  });
}

const [VERDICT_DROP, VERDICT_ACCEPT] = [0, 1];
const endOf = ({ expressions }: NftRule) =>
  (
    expressions.at(-1)?.data?.['data'] as
      | { readonly verdict?: { readonly code?: number; readonly chain?: string } }
      | undefined
  )?.verdict;
const verdictOf = (rule: NftRule): number | undefined => endOf(rule)?.code;

const [NETWORK, TRANSPORT] = [1, 2];
/** Offsets of the destination in the headers of IPv4 and IPv6. */
const DESTINATIONS: readonly unknown[] = [16, 24];
const namesDestination = ({ expressions }: NftRule): boolean =>
  expressions.some(
    ({ name, data }) =>
      name === 'payload' && data?.['base'] === NETWORK && DESTINATIONS.includes(data['offset']),
  );

/** Drops what is for an address and comes in by another interface: Docker does so for containers, wg-quick for the VPN's address. */
const guardsAddress = (rule: NftRule): boolean =>
  verdictOf(rule) === VERDICT_DROP &&
  namesDestination(rule) &&
  rule.expressions.some(
    ({ name, data }, at) =>
      name === 'meta' &&
      data?.['key'] === META_KEYS.iifname &&
      rule.expressions[at + 1]?.data?.['op'] === COMPARISONS['!='],
  );

/** The end of a chain that refuses by a last rule, as firewalld and many scripts write it. */
const refusesTheRest = ({ expressions }: NftRule): boolean => {
  const { name, data } = expressions.find(({ name }) => name !== 'counter' && name !== 'log') ?? {};
  if (name === 'reject') return true;
  if (name === 'target') return data?.['name'] === 'REJECT' || data?.['name'] === 'DROP';
  const { verdict } = (data?.['data'] ?? {}) as { readonly verdict?: { readonly code?: number } };
  return name === 'immediate' && verdict?.code === VERDICT_DROP;
};

const DEVICE_BYTES = Buffer.from(DEVICES.replace('*', '')).toString('hex');
/** What each hook has to let pass, and how a rule that does begins. */
const PASSAGES = [
  {
    hook: 'input',
    refuses: 'captured connections',
    known: hostWord(MARK.own),
    matches: [`meta mark and 0x${MARK.kindMask.toString(16)} == 0x${MARK.own.toString(16)}`],
  },
  {
    hook: 'forward',
    refuses: 'traffic of tunnels',
    known: DEVICE_BYTES,
    matches: [`iifname ${DEVICES}`, `oifname ${DEVICES}`],
  },
  {
    hook: 'prerouting',
    refuses: 'replies to carried traffic',
    known: DEVICE_BYTES,
    matches: [`iifname ${DEVICES}`, 'iifname lo'],
  },
] as const;

/**
 * firewalld makes its table anew at each change, and newer ones let nobody else write to it. It knows no marks: a captured connection
 * is let in by the network it was meant for.
 */
const FIREWALLD = {
  table: 'inet firewalld',
  input:
    `'firewall-cmd --permanent --zone=ZONE --add-rich-rule="rule family=ipv4 destination address=CIDR accept"' (or ipv6), ` +
    "with the zone of the clients, for each network of the routes; then 'firewall-cmd --reload'",
  forward:
    "'firewall-cmd --permanent --zone=ZONE --add-interface=arctun+', with the zone of the clients, or of the servers at the " +
    "other end; then 'firewall-cmd --reload'",
} as const;

function accepting(table: string, chain: string, matches: readonly string[]): string {
  const rules = matches.map((match) => `insert rule ${table} ${chain} ${match} accept`);
  return `'nft "${rules.join('; ')}"'; then add the rule to that firewall's configuration`;
}

/** As those rules read: whatever the port. */
const acceptsByDestination = (rule: NftRule): boolean =>
  verdictOf(rule) === VERDICT_ACCEPT &&
  namesDestination(rule) &&
  !rule.expressions.some(({ name, data }) => name === 'payload' && data?.['base'] === TRANSPORT);

/**
 * Chains in the way of what the agent carries. A captured connection is delivered to this host with the port it was meant for,
 * which no firewall has open; but it has the agent's own mark by then.
 */
function closedChains(tables: readonly NftTable[]): KernelFacts['obstacles'] {
  return tables.flatMap((table) => {
    const text = textOf(table);
    const name = `${table.family} ${table.name}`;
    const isFirewalld = name === FIREWALLD.table;
    const isTold = isFirewalld && table.chains.some(({ rules }) => rules.some(acceptsByDestination));
    return PASSAGES.flatMap(({ hook, refuses, known, matches }) =>
      table.chains
        .filter(({ base, rules }) => {
          if (base?.hook !== hook) return false;
          if (hook === 'prerouting') return rules.some(guardsAddress) && !textOf(rules).includes(known);
          const last = rules.at(-1);
          const closed = base.policy === 'drop' || (last !== undefined && refusesTheRest(last));
          return closed && !text.includes(known) && !(isTold && hook === 'input');
        })
        .map((chain) => {
          const remedy =
            isFirewalld && hook !== 'prerouting' ? FIREWALLD[hook] : accepting(name, chain.name, matches);
          return { table: name, chain: chain.name, refuses, remedy };
        }),
    );
  });
}

/** NFTA_FIB_F_*, and the flags of struct xt_rpfilter_info. */
const FIB = { source: 1, mark: 4, arrival: 8 } as const;
const RPFILTER = { loose: 1, mark: 2 } as const;
const FIB_ADDRESS_TYPE = 3;

/** Whether a rule checks the reverse path strictly, in a way that tunnel traffic fails. `marked`: the tunnel's mark is set by then. */
function checksReversePath({ expressions }: NftRule, marked: boolean): boolean {
  const forOneInterface = expressions.some(
    ({ name, data }, at) =>
      name === 'meta' &&
      (data?.['key'] === META_KEYS.iifname || data?.['key'] === META_KEYS.iif) &&
      expressions[at + 1]?.data?.['op'] === COMPARISONS['=='],
  );
  return (
    !forOneInterface &&
    expressions.some(({ name, data = {} }) => {
      if (name === 'match' && data['name'] === 'rpfilter') {
        const flags = Number.parseInt(String(data['info']).slice(0, 2), 16);
        return !(flags & RPFILTER.loose) && !(marked && flags & RPFILTER.mark);
      }
      const flags = name === 'fib' && data['result'] !== FIB_ADDRESS_TYPE ? Number(data['flags']) : 0;
      return flags & FIB.source && flags & FIB.arrival && !(marked && flags & FIB.mark);
    })
  );
}

/** The rules of a chain and of all chains that it jumps to. */
function rulesBelow(table: NftTable, first: string): readonly NftRule[] {
  const chains = new Map(table.chains.map(({ name, rules }) => [name, rules]));
  const reached = new Set([first]);
  for (const name of reached)
    for (const rule of chains.get(name) ?? []) reached.add(endOf(rule)?.chain ?? name);
  return [...reached].flatMap((name) => chains.get(name) ?? []);
}

/** Only the mark of a tunnel's packet leads back into the tunnel; the main table points to the uplink. */
const reversePathChecks = (table: NftTable): KernelFacts['obstacles'] =>
  table.chains.flatMap(({ name: chain, base }) => {
    if (base?.hook !== 'prerouting') return [];
    const rules = rulesBelow(table, chain);
    if (
      !rules.some((rule) => checksReversePath(rule, base.priority > PRIORITY)) ||
      textOf(rules).includes(DEVICE_BYTES)
    )
      return [];
    const name = `${table.family} ${table.name}`;
    return [
      {
        table: name,
        chain,
        refuses: 'traffic of tunnels',
        reversePath: true,
        remedy: accepting(name, chain, [`iifname ${DEVICES}`]),
      },
    ];
  });

export const obstacles = (tables: readonly NftTable[]): KernelFacts['obstacles'] => [
  ...closedChains(tables),
  ...tables.flatMap(reversePathChecks),
];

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
