/** Invents firewalls for the lab's exit, as shell scripts. They leave alone loopback, the agents' ports and all but TCP. */
import { createHash } from 'node:crypto';

export const PORTS = [20, 21, 22, 23, 24, 25, 26, 27];
/** The exit's outer and inner addresses. */
export const ADDRESSES = ['10.91.2.2', '10.91.3.1', 'fd91:2::2', 'fd91:3::1'];

// In these templates `<a|b>` is a choice, and `#` a port.
const NETWORK = '<10.91.1.2|10.91.1.0/30|10.91.1.4/30|10.91.2.0/23|10.91.3.0/25>';
const NETWORK6 = '<fd91:1::2|fd91:1::/63|fd91:2::/31|fd91:3::/64>';
const NFT_TESTS = [
  'tcp <d|d|s>port <|!=|lt|ge> #',
  'tcp dport <|!=> <{ #, # }|21-24|{ 20-21, 22-23, 26 }|@ports>',
  `ip <s|d>addr <|!=> <${NETWORK}|@networks>`,
  `ip6 <s|d>addr <|!=> ${NETWORK6}`,
  `ip saddr . tcp dport { ${NETWORK} . #, 10.7.0.1 . 20 }`,
  '<iif|oif|iifname|oifname> <|!=> <wan0|lan0>',
  '<iifgroup <0|1>|iiftype <ether|loopback>|meta pkttype <host|broadcast>|meta nfproto ipv<4|6>>',
  'ct state <new|established|invalid|untracked|!= new|{ new, untracked }>',
  'ct <status <dnat|confirmed>|direction reply>',
  '<meta|ct> mark <0|1|and 2 == 2|!= 0|gt 1>',
  'tcp <flags <syn|ack|== syn>|option maxseg size <1-535|gt 535>>',
  'limit <rate <|over> 9999/second burst 999 packets|name <under|above>>',
  'ct count <|over> 9999',
  '<ip ttl <63|1>|meta length <gt|lt> 30|numgen inc mod 1 <0|1>|ip saddr @seen>',
];
const NFT_ARRIVAL_TESTS = ['fib <s|d|d>addr <|. iif> type <|!=> <local|unicast|{ local, broadcast }>'];
const NFT_ACTIONS = [
  '<accept|drop|return|counter>',
  '<accept|drop>',
  'tcp dport vmap { 20-21 : <accept|drop>, 22-24 : <drop|return> }',
  '<meta|ct> mark set <1|2|3|ct mark|meta mark>',
  '<notrack|ip ttl set 9|add @seen { ip saddr }>',
];
const iptablesTests = (six: boolean) => [
  '-m multiport <|!> --<d|s|>ports #,23:25',
  '-m tcp <|!> <--syn|--dport #|--sport #>',
  `<|!> -<s|d> ${six ? NETWORK6 : NETWORK}`,
  `-m iprange <|!> --<src|dst>-range ${six ? 'fd91:1::1-fd91:2::9' : '10.91.1.1-10.91.2.9'}`,
  '<|!> -i <wan0|wan+|wan|lan0>',
  '-m <state <|!> --state|conntrack <|!> --ctstate> <NEW|ESTABLISHED|INVALID|UNTRACKED>',
  '-m <mark|connmark> <|!> --mark <0|1|2/2>',
  '-m addrtype <|!> --<src|dst>-type <LOCAL|UNICAST|MULTICAST>',
  '-m <pkttype <|!> --pkt-type <unicast|broadcast>|tcpmss <|!> --mss <1:500|536:65535>>',
  '-m hashlimit --hashlimit-burst 999 --hashlimit-<above 9999/s --hashlimit-name a|upto 9999/s --hashlimit-name u>',
  '-m connlimit --connlimit-<above|upto> <0|9999>',
  '-m length --length <0:30|30:999>',
];
const IPTABLES_ACTIONS = [
  '-j <ACCEPT|DROP|RETURN>',
  '<-j ACCEPT|-j DROP|>',
  '-j <MARK|CONNMARK> --<set|or|xor>-mark <1|2|3>',
  '-j <CONNMARK --<save|restore>-mark|NFQUEUE --queue-num 7 <|--queue-bypass>>',
];

interface Scripts {
  readonly load: string;
  readonly remove: string;
}

/** `withIptables`: also with iptables-nft and iptables-legacy. */
export function inventFirewall(seed: number, withIptables: boolean): Scripts {
  let drawn = 0;
  const below = (limit: number): number =>
    createHash('sha256').update(`${seed} ${drawn++}`).digest().readUInt32BE() % limit;
  const pick = <T>(items: readonly T[]): T => items[below(items.length)] as T;
  const upTo = (most: number, make: () => string): string[] => Array.from({ length: 1 + below(most) }, make);
  const fill = (text: string): string =>
    text.includes('<')
      ? fill(text.replace(/<([^<>]*)>/g, (_, choices: string) => pick(choices.split('|'))))
      : text.replace(/#/g, () => `${pick(PORTS)}`);

  function nft(name: string): Scripts {
    const hook = pick(['input', 'input', 'input', 'prerouting', 'prerouting', 'output']);
    const tests = hook === 'output' ? NFT_TESTS : [...NFT_TESTS, ...NFT_ARRIVAL_TESTS];
    function rule(actions: readonly string[]): string {
      const text = fill(`<|tcp dport { #, #, # }> ${pick(tests)} ${pick(actions)}`);
      // nft refuses rules with conflicting protocols.
      return /(ip6|ipv6|iiftype).* ip /.test(text) ? rule(actions) : text;
    }
    const actions = [...NFT_ACTIONS, ...(hook === 'input' ? ['reject'] : [])];
    const head = `type filter hook ${hook} priority <-300|-150|0|0|10>; policy <accept|accept|accept|drop>`;
    const load = `nft 'table inet ${name} { <||||||flags dormant;>
      set ports { type inet_service; elements = { #, # }; }
      set networks { type ipv4_addr; flags interval; elements = { 10.7.0.0/16, ${NETWORK} }; }
      set seen { type ipv4_addr; flags dynamic; }
      limit under { rate 9999/second burst 999 packets; }
      limit above { rate over 9999/second burst 999 packets; }
      chain below { ${upTo(3, () => rule(actions)).join('; ')}; }
      chain top { ${head}
        iif lo accept; oif lo accept; meta l4proto != tcp accept; tcp dport != 20-27 tcp sport != 20-27 accept
        <|ct state established accept>
        ${upTo(5, () => rule([...actions, '<jump|goto> below'])).join('\n')}
      }; }'`;
    // The verdict on a client that a rule has noted depends on the order of its connections.
    const isOrdered = load.includes('add @seen') && load.includes('saddr @seen');
    return isOrdered ? nft(name) : { load: fill(load), remove: `nft delete table inet ${name}` };
  }

  function iptables(): Scripts {
    const program = fill('ip<||6>tables-<nft|legacy>');
    const [table, chain] = pick([
      ['filter', 'INPUT'],
      ['filter', 'INPUT'],
      ['raw', 'PREROUTING'],
      ['mangle', 'PREROUTING'],
    ]);
    const actions = [
      ...IPTABLES_ACTIONS,
      ...(table === 'raw' ? ['-j <NOTRACK|CT --notrack>'] : table === 'filter' ? ['-j REJECT'] : []),
    ];
    const rule = (name: unknown, ends: readonly string[]) =>
      `-A ${name} -p tcp <|-m multiport --dports #,#,#> ${pick(iptablesTests(program.includes('6')))} ${pick(ends)}`;
    const restore = (...lines: string[]) =>
      `echo '${fill([`*${table}`, ...lines, 'COMMIT'].join('\n'))}' | ${program}-restore`;
    return {
      load: restore(
        `:${chain} <ACCEPT|ACCEPT|DROP>`,
        ':below -',
        ...['-i lo', '! -p tcp', '-p tcp ! --dport 20:27'].map((test) => `-A ${chain} ${test} -j ACCEPT`),
        ...upTo(3, () => rule('below', actions)),
        ...upTo(5, () => rule(chain, [...actions, '-<j|g> below'])),
      ),
      remove: restore(`:${chain} ACCEPT`),
    };
  }

  // A table of nft comes last: its commit makes the exit read iptables-legacy at once, too.
  const parts = [
    withIptables && below(3) > 0 ? iptables() : nft('first'),
    nft(fill('<host|host|arctic_host>')),
  ];
  return {
    load: parts.map(({ load }) => load).join('\n'),
    remove: parts.map(({ remove }) => remove).join('\n'),
  };
}
