/** The commands that let carried traffic pass a firewall. None of them opens a port of the host itself. Pure. */
import { asRoot, on, type Step } from '../../../events/remedy.ts';
import { cidrText } from '../../kernel/rt/cidr.ts';
import { addressBits, type Bits, equals, hexOf, lowest } from '../../kernel/rule-walk/bits.ts';
import type { Host, Place } from '../../kernel/rule-walk/host.ts';
import { MARK } from '../../rules/state.ts';
import { iptablesOf, isFirewalld, tableName } from './names.ts';

/** A match in the words of both programs. */
type Match = readonly [nft: string, iptables: string];

const [OWN, MASK] = [MARK.own, MARK.kindMask].map((mark) => `0x${mark.toString(16)}`);
const ACCEPT = 'If a service uses this host, accept that traffic.';
const andKeep = (command: string): readonly Step[] => [
  asRoot(ACCEPT, command),
  asRoot("Add the same rule to the firewall's saved configuration."),
];

/** Accepts just before the refusing rule, so that all earlier rules still hold. `first` runs before that. */
function accepting(
  { table, chain, position }: Place,
  matches: readonly Match[],
  first?: Match,
): readonly Step[] {
  const program = iptablesOf(table);
  if (program !== undefined) {
    const where = position === null ? `-A ${chain}` : `-I ${chain} ${position}`;
    const rules = matches.map(([, match]) => `-t ${table.name} ${where} ${match} -j ACCEPT`);
    return andKeep([...(first ? [first[1]] : []), ...rules].map((rule) => `${program} ${rule}`).join('; '));
  }
  const name = `rule ${tableName(table)} ${chain}`;
  const where = position === null ? `add ${name}` : `insert ${name} index ${position - 1}`;
  const rules = matches.map(([match]) => `${where} ${match} accept`);
  return andKeep(`nft "${[...(first ? [first[0]] : []), ...rules].join('; ')}"`);
}

/** The fewest networks that cover this one except the holes. */
function without(network: Bits, holes: readonly Bits[]): readonly Bits[] {
  const overlapping = holes.filter((hole) => equals(network, hole));
  if (overlapping.length === 0) return [network];
  if (overlapping.some((hole) => equals(network, hole) === true)) return [];
  return ['0', '1'].flatMap((bit) => without(network.replace('*', bit), overlapping));
}

/** A network without this host's addresses. It leaves out each narrower network of the host, where a new lease may come from. */
export function beyondHost({ addresses }: Host, network: Bits): readonly Bits[] {
  return without(
    network,
    addresses.map(({ cidr, bits }) =>
      equals(network, addressBits(cidr)) === true ? bits : addressBits(cidr),
    ),
  );
}

/** firewalld matches no marks, so it accepts captured connections by their destination. */
function richRules(networks: readonly Bits[]): readonly Step[] {
  if (networks.length === 0)
    return [
      on(
        "the service's entry",
        asRoot(
          'If a service will use this host, add its routes. Then run the checks again to get the firewalld rules.',
          'arctic doctor',
        ),
      ),
    ];
  const loops = (['ipv4', 'ipv6'] as const).flatMap((family) => {
    const cidrs = networks
      .filter(({ length }) => length === (family === 'ipv4' ? 32 : 128))
      .map((bits) => cidrText(family, hexOf(lowest(bits)), bits.replaceAll('*', '').length));
    const rule = `rule family=${family} destination address=$net protocol value=tcp accept`;
    return cidrs.length === 0
      ? []
      : [
          `for net in ${cidrs.join(' ')}; do firewall-cmd --permanent --zone=ZONE --add-rich-rule="${rule}"; done`,
        ];
  });
  return [
    asRoot(
      `${ACCEPT} The networks exclude this host's own addresses. Replace ZONE with the zone of the clients.`,
      `${loops.join('; ')}; firewall-cmd --reload`,
    ),
  ];
}

export const admitCaptured = (refusal: Place, networks: readonly Bits[]): readonly Step[] =>
  isFirewalld(refusal.table)
    ? richRules(networks)
    : accepting(refusal, [[`meta mark and ${MASK} == ${OWN}`, `-m mark --mark ${OWN}/${MASK}`]]);

/** The tunnels get a zone without services: in another zone they would reach that zone's ports of the host. */
function tunnelZone(sides: readonly ('entry' | 'exit')[]): readonly Step[] {
  const policies = sides.flatMap((side) => {
    const [from, to] = side === 'entry' ? ['ZONE', 'arctic'] : ['arctic', 'ZONE'];
    const policy = `--policy=arctic-${side}`;
    return [
      `--new-policy=arctic-${side}`,
      `${policy} --add-ingress-zone=${from}`,
      `${policy} --add-egress-zone=${to}`,
      `${policy} --set-target=ACCEPT`,
    ];
  });
  const commands = ['--new-zone=arctic', '--zone=arctic --change-interface=arctun+', ...policies].map(
    (one) => `firewall-cmd --permanent ${one}`,
  );
  const zones = sides.map((side) => (side === 'entry' ? 'clients' : 'servers')).join(', then of the ');
  return [
    asRoot(
      `${ACCEPT} Replace ZONE with the zone of the ${zones}.`,
      `${commands.join('; ')}; firewall-cmd --reload`,
    ),
  ];
}

/** Not for destination NAT: a published port of a container counts as the host's. */
export const forwardTunnels = (refusal: Place, sides: readonly ('entry' | 'exit')[]): readonly Step[] =>
  isFirewalld(refusal.table)
    ? tunnelZone(sides)
    : accepting(refusal, [
        ['iifname arctun* ct status and dnat == 0', '-i arctun+ -m conntrack ! --ctstate DNAT'],
        ['oifname arctun*', '-o arctun+'],
      ]);

/** Prerouting rules may run before conntrack. So a packet for this host passes there, and is dropped later unless it is a reply. */
export function admitArrivals(refusal: Place, toHost: boolean): readonly Step[] {
  const loopback: Match = ['iifname lo', '-i lo'];
  if (!toHost)
    return accepting(refusal, [
      ['iifname arctun* fib daddr type != local', '-i arctun+ -m addrtype ! --dst-type LOCAL'],
      loopback,
    ]);
  const chain = `${tableName(refusal.table)} tunnel_replies`;
  return accepting(
    refusal,
    [['iifname arctun*', '-i arctun+'], loopback],
    [
      `add chain ${chain} { type filter hook input priority 0; }; add rule ${chain} iifname arctun* ct state new,invalid,untracked drop`,
      '-I INPUT -i arctun+ -m conntrack ! --ctstate ESTABLISHED,RELATED -j DROP',
    ],
  );
}
