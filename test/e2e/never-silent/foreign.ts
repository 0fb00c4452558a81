/** The configurations that other programs give a gateway, drawn at random. */
import type { Gateway } from './site.ts';

export interface Dice {
  below(limit: number): number;
  pick<T>(list: readonly T[]): T;
}

export interface Foreign {
  readonly host: Gateway;
  /** Each as `TYPE hook HOOK priority N; RULES`. */
  readonly chains?: readonly string[];
  /** As `ip rule add` and `ip route add` take them, in both families. */
  readonly rules?: readonly string[];
  readonly routes?: readonly string[];
}

const HOSTS = ['entry', 'exit'] as const;
const PRIORITIES = [-450, -300, -199, -150, -149, -100, 0, 100, 999, 1_000, 1_001, 5_000, 1_000_000];
const LAST = 2_147_483_647;
const TYPES = {
  prerouting: 'filter',
  input: 'filter',
  forward: 'filter',
  output: 'route',
  postrouting: 'filter',
};
const HOOKS = Object.keys(TYPES) as (keyof typeof TYPES)[];
const PEERS = 'tcp dport { 8080, 61000 } accept; udp dport { 61000, 51840 } accept';
const USUAL = 'ct state established,related accept; meta l4proto { icmp, ipv6-icmp } accept';
const CAPTURED = 'meta mark and 0xfff00000 == 0x41f00000 accept';
const TUNNELS = 'iifname "arctun*" ct status and dnat == 0 accept; oifname "arctun*" accept';

const chain = (hook: keyof typeof TYPES, priority: number, rules: string) =>
  `${TYPES[hook]} hook ${hook} priority ${priority}; ${rules}`;
const everywhere = ({ pick }: Dice, rules: string, least = -450) =>
  HOOKS.map((hook) => chain(hook, pick(PRIORITIES.filter((one) => one >= least)), rules));
const raw = (rules: string) => [chain('prerouting', -300, rules), chain('output', -300, rules)];

/** None of these forbids the traffic, so the agents must carry it. */
export const HARMLESS = {
  'packet marks': (dice) => ({
    host: dice.pick(HOSTS),
    chains: everywhere(dice, `meta mark set ${dice.pick([0, 1, 2, 0x200, 0x4000, 0x80000, 0xca6c])}`),
  }),
  'mark bits': (dice) => ({
    host: dice.pick(HOSTS),
    chains: everywhere(
      dice,
      `meta mark set meta mark ${dice.pick(['| 0x1', '| 0x3fff', '& 0xffff0000', '& 0xffffff'])}`,
    ),
  }),
  'connection marks': (dice) => ({
    host: dice.pick(HOSTS),
    chains: everywhere(dice, `ct mark set ${dice.pick([0, 7, 'meta mark'])}`, -199),
  }),
  'marks saved and restored': ({ pick }) => ({
    host: pick(HOSTS),
    chains: [
      ...(['prerouting', 'output'] as const).map((hook) =>
        chain(hook, pick([-150, 0]), 'meta mark set ct mark; meta mark 0 meta mark set 0x100'),
      ),
      chain('postrouting', -150, 'ct mark set meta mark'),
    ],
  }),
  'a mark that chooses an uplink': ({ pick }) => ({
    host: 'entry',
    chains: [chain('prerouting', pick(PRIORITIES), 'iifname lan0 meta mark set 0x700')],
    rules: ['priority 2007 fwmark 0x700/0x3f00 lookup main'],
  }),
  'rules that test mark bits': ({ pick }) => ({
    host: pick(HOSTS),
    // Every service number has one of these bits.
    rules: Array.from(
      { length: 14 },
      (_, bit) =>
        `priority ${1_000 + bit} fwmark ${1 << bit}/${1 << bit} iif lo to NEAR ${pick(['lookup 100', 'blackhole', 'unreachable'])}`,
    ),
    routes: ['local default dev lo table 100'],
  }),
  'DNS without conntrack on the exit': ({ pick }) => ({
    host: 'exit',
    chains: raw(
      pick(['udp dport 53 notrack; udp sport 53 notrack', 'udp dport 53 notrack', 'udp sport 53 notrack']),
    ),
  }),
  'forwarded DNS without conntrack': ({ pick }) => ({
    host: 'entry',
    chains: [
      chain(
        'prerouting',
        -300,
        pick(['udp dport 53 notrack; udp sport 53 notrack', 'udp dport 53 notrack', 'udp sport 53 notrack']),
      ),
    ],
  }),
  'a zone for each interface': ({ pick }) => ({
    host: pick(HOSTS),
    chains: [
      chain(
        'prerouting',
        -300,
        'iifname lan0 meta l4proto { udp, icmp } ct zone set 1; iifname "arctun*" meta l4proto { udp, icmp } ct zone set 2',
      ),
    ],
  }),
  masquerade: ({ pick }) => ({
    host: pick(HOSTS),
    chains: [
      `nat hook postrouting priority ${pick([0, 100])}; oifname != lo oifname ${pick(['wan0', '"arctun*"'])} masquerade`,
    ],
  }),
  'a firewall by the manual': ({ pick }) => ({
    host: pick(HOSTS),
    chains: [
      chain(
        'input',
        0,
        `policy drop; iifname lo accept; ${USUAL}; ${PEERS}; th dport { 53, 7000 } fib daddr type local accept; ${CAPTURED}`,
      ),
      chain('forward', 0, `policy drop; ${TUNNELS}`),
    ],
  }),
} satisfies Record<string, (dice: Dice) => Foreign>;

/** These may stop the traffic, or send it past the agents. */
export const HARMFUL = {
  'an input policy': () => ({
    host: 'entry',
    chains: [chain('input', 0, `policy drop; iifname { lo, wan0 } accept; ${USUAL}`)],
  }),
  'a forward policy': ({ pick }) => ({
    host: pick(HOSTS),
    chains: [
      chain(
        'forward',
        pick([-150, 0, 5_000]),
        pick(['policy drop', `policy drop; ${USUAL}`, 'iifname lan0 drop', 'oifname lan0 reject']),
      ),
    ],
  }),
  'an output policy': () => ({
    host: 'entry',
    chains: ['filter hook output priority 0; oifname lan0 tcp sport 7000 drop'],
  }),
  'a strict reverse path': ({ pick }) => ({
    host: pick(HOSTS),
    chains: [
      chain('prerouting', pick([-300, -140, 10]), 'iifname "arctun*" fib saddr . iif oif missing drop'),
    ],
  }),
  'a mark at the last priority': ({ pick }) => ({
    host: pick(HOSTS),
    chains: [chain(pick(['prerouting', 'output']), LAST, 'meta mark set 2')],
  }),
  'a routing rule before all others': ({ pick }) => ({
    host: pick(HOSTS),
    rules: ['priority 1 lookup main'],
  }),
  'a rule without a priority': ({ pick }) => ({ host: pick(HOSTS), rules: ['not fwmark 51820 lookup main'] }),
  'no conntrack at all': ({ pick }) => ({ host: pick(HOSTS), chains: raw('notrack') }),
  'destination NAT': () => ({
    host: 'entry',
    chains: ['nat hook prerouting priority -100; ip daddr 10.91.3.1 dnat ip to 10.91.3.2'],
  }),
  'no route to the servers': () => ({ host: 'exit', rules: ['priority 500 to SERVER unreachable'] }),
} satisfies Record<string, (dice: Dice) => Foreign>;

const PLACES = {
  entry: { 4: { NEAR: '10.91.1.0/24' }, 6: { NEAR: 'fd91:1::/64' } },
  exit: { 4: { NEAR: '10.91.3.0/24', SERVER: '10.91.3.2' }, 6: { NEAR: 'fd91:3::/64', SERVER: 'fd91:3::2' } },
};

/** The shell script that adds or deletes it. */
export function scriptOf(
  { host, chains, rules = [], routes = [] }: Foreign,
  table: string,
  verb: 'add' | 'del',
): string {
  const body = chains?.map((one, at) => `chain c${at} { type ${one}; };`).join(' ');
  return [
    ...(body
      ? [verb === 'add' ? `nft 'table inet ${table} { ${body} }'` : `nft delete table inet ${table}`]
      : []),
    ...([4, 6] as const).flatMap((family) => {
      const places: Record<string, string> = PLACES[host][family];
      const lines = [
        ...routes.map((one) => `route ${verb} ${one}`),
        ...rules.map((one) => `rule ${verb} ${one}`),
      ];
      return lines.map(
        (line) => `ip -${family} ${line.replace(/NEAR|SERVER/, (name) => places[name] ?? '')}`,
      );
    }),
  ].join('\n');
}
