/** The commands that let carried traffic pass a firewall, in the terms of the program that manages it. Pure. */

import type { FirewallProgram } from '../../health/facts.ts';
import type { Host, Place } from '../../kernel/rule-walk/host.ts';
import { MARK } from '../../rules/state.ts';
import { asOperator, asRoot, type Step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { Interface } from './crossings.ts';
import { connectZones, permanently, zoneOf } from './firewalld.ts';
import { iptablesOf, programOf, tableName } from './names.ts';
import type { Opening, Openings } from './openings.ts';
import type { Port } from './traffic.ts';

/** A match in the words of both programs. */
type Match = readonly [nft: string, iptables: string];

const [OWN, MASK] = [MARK.own, MARK.kindMask].map((mark) => `0x${mark.toString(16)}`);
const ACCEPT = 'If a service uses this host, accept that traffic.';
const RELOAD_NOTE =
  "The reload drops runtime settings. To keep them, first run 'firewall-cmd --runtime-to-permanent'.";
const ESTABLISHED: Match = ['ct state established,related', '-m conntrack --ctstate ESTABLISHED,RELATED'];
const LOOPBACK: Match = ['iifname lo', '-i lo'];
const DOCKER_DIRECTORY = '/etc/docker';
const DOCKER_SCRIPT = `${DOCKER_DIRECTORY}/arctic-rules.sh`;
/** Docker's snap has a unit of its own, and no DOCKER_DIRECTORY. */
const DOCKER_DROP_INS = ['docker', 'snap.docker.dockerd'].map(
  (unit) => `/etc/systemd/system/${unit}.service.d`,
);

/** Accepts just before the refusing rule, so that all earlier rules still hold. `first` runs before that. */
function accepting(
  { table, chain, position }: Place,
  matches: readonly Match[],
  first?: Match,
  text = ACCEPT,
): readonly Step[] {
  const andKeep = (command: string): readonly Step[] => [
    asRoot(text, command),
    asRoot("Add the same rule to the firewall's saved configuration."),
  ];
  const program = iptablesOf(table);
  if (program !== undefined) {
    const where = position === null ? `-A ${chain}` : `-I ${chain} ${position}`;
    const rules = matches.map(([, match]) => `-t ${table.name} ${where} ${match} -j ACCEPT`);
    return andKeep([...(first ? [first[1]] : []), ...rules].map((rule) => `${program} ${rule}`).join('; '));
  }
  const name = `rule ${tableName(table)} ${chain}`;
  const where = position === null ? `add ${name}` : `insert ${name} index ${position - 1}`;
  const rules = matches.map(([match]) => `${where} ${match} accept`);
  return andKeep(`nft ${shellWord([...(first ? [first[0]] : []), ...rules].join('; '))}`);
}

/** ufw and firewalld have no command for a mark, and need no input rule once the forward rules apply. */
export function admitCaptured(refusal: Place, peer: string, applies: boolean): readonly Step[] {
  if (applies) return accepting(refusal, [LOOPBACK, ESTABLISHED]);
  return programOf(refusal.table) === undefined
    ? accepting(refusal, [[`meta mark and ${MASK} == ${OWN}`, `-m mark --mark ${OWN}/${MASK}`]])
    : [
        asOperator(
          'Let the forward rules decide on carried TCP. It then needs no input rule.',
          `arctic peers update ${shellWord(peer)} --forward-rules apply`,
        ),
      ];
}

/** Docker keeps DOCKER-USER across its restarts, but not across a boot. Before version 28.2 it ends that chain with a RETURN. */
function dockerSteps(matches: readonly Match[], text: string): readonly Step[] {
  const lines = [
    'allow() { for t in iptables ip6tables; do $t -w -D DOCKER-USER -j RETURN',
    '$t -w -C DOCKER-USER "$@" -j ACCEPT || $t -w -A DOCKER-USER "$@" -j ACCEPT; done 2>/dev/null || :; }',
    ...matches.map(([, match]) => `allow ${match}`),
  ];
  return [
    asRoot(
      text,
      `mkdir -p ${DOCKER_DIRECTORY}; printf '%s\\n' ${lines.map(shellWord).join(' ')} >${DOCKER_SCRIPT}; sh ${DOCKER_SCRIPT}`,
    ),
    asRoot(
      'Run that script whenever Docker starts.',
      `for d in ${DOCKER_DROP_INS.join(' ')}; do mkdir -p $d; printf '[Service]\\nExecStartPost=-/bin/sh ${DOCKER_SCRIPT}\\n' >$d/arctic.conf; done; systemctl daemon-reload`,
    ),
  ];
}

/** Connects the interfaces with the tunnels, and the tunnels with each other. No command names a remote network. */
export function forwardTunnels(
  host: Host,
  refusal: Place,
  program: FirewallProgram | undefined,
  { open, undecided }: Openings,
): readonly Step[] {
  const placeholder = program === 'firewalld' ? 'ZONE with the zone of' : 'LAN with';
  const text =
    undecided.length === 0
      ? ACCEPT
      : `${ACCEPT} Replace ${placeholder} an interface that may reach other sites: ${undecided.join(' or ')}.`;
  if (program === 'firewalld')
    return [asRoot(`${text} ${RELOAD_NOTE}`, connectZones(host, refusal.table, open))];
  const outward = open.flatMap(({ link, cidrs }) => (cidrs.length > 0 ? link.name : []));
  const inward = open.map(({ link }) => link.name);
  if (program === 'ufw') {
    const ways = [
      ...outward.map((name) => `in on ${shellWord(name)} out on arctun+`),
      ...[...inward, 'arctun+'].map((name) => `in on arctun+ out on ${shellWord(name)}`),
    ];
    return [asRoot(text, ways.map((way) => `ufw route allow ${way}`).join('; '))];
  }
  const matches: readonly Match[] = [
    ...outward.map(
      (name): Match => [`iifname "${name}" oifname arctun*`, `-i ${shellWord(name)} -o arctun+`],
    ),
    // A port that destination NAT publishes counts as a port of the host.
    ...inward.map(
      (name): Match => [
        `iifname arctun* oifname "${name}" ct status and dnat == 0`,
        `-i arctun+ -o ${shellWord(name)} -m conntrack ! --ctstate DNAT`,
      ],
    ),
    ['iifname arctun* oifname arctun*', '-i arctun+ -o arctun+'],
    [`iifname arctun* ${ESTABLISHED[0]}`, `-i arctun+ ${ESTABLISHED[1]}`],
    [`oifname arctun* ${ESTABLISHED[0]}`, `-o arctun+ ${ESTABLISHED[1]}`],
  ];
  return program === 'Docker' ? dockerSteps(matches, text) : accepting(refusal, matches, undefined, text);
}

/** Connects one more LAN. The commands for firewalld and Docker set up all LANs at once, so they cannot add one. */
export function forwardLan(
  host: Host,
  refusal: Place,
  program: FirewallProgram | undefined,
  lan: Opening,
): readonly Step[] {
  const text = 'Unless it must stay closed, connect it with the tunnels.';
  if (program === 'firewalld' || program === 'Docker')
    return [
      asRoot(`${text} Give it the ${program} rules of the other LANs; see firewalls.md in the manual.`),
    ];
  return forwardTunnels(host, refusal, program, { open: [lan], closed: [], undecided: [] }).map(
    (one, index) => (index === 0 ? { ...one, text } : one),
  );
}

/** Lets the tunnels reach the uplinks, and no other interface. */
export function forwardInternet(host: Host, refusal: Place, uplinks: readonly Interface[]): readonly Step[] {
  const text = 'Let the tunnels reach the internet.';
  const program = programOf(refusal.table);
  if (program === 'ufw')
    return [
      asRoot(
        text,
        uplinks.map(({ name }) => `ufw route allow in on arctun+ out on ${shellWord(name)}`).join('; '),
      ),
    ];
  if (program === 'firewalld') {
    // A policy of firewalld 1 misses an interface that is in its zone only by default.
    const zones = uplinks.flatMap((link) => {
      const zone = zoneOf(host, refusal.table, link);
      return [
        `--zone=${zone} --change-interface=${shellWord(link.name)}`,
        `--policy=arctic-internet --add-egress-zone=${zone}`,
      ];
    });
    const policy = ['--add-ingress-zone=arctic', '--set-target=ACCEPT'].map(
      (one) => `--policy=arctic-internet ${one}`,
    );
    return [
      asRoot(`${text} ${RELOAD_NOTE}`, permanently(['--new-policy=arctic-internet', ...zones, ...policy])),
    ];
  }
  const matches = uplinks.flatMap(({ name }): readonly Match[] => [
    [`iifname arctun* oifname "${name}"`, `-i arctun+ -o ${shellWord(name)}`],
    [
      `iifname "${name}" oifname arctun* ${ESTABLISHED[0]}`,
      `-i ${shellWord(name)} -o arctun+ ${ESTABLISHED[1]}`,
    ],
  ]);
  return accepting(refusal, matches, undefined, text);
}

/** The command that opens the agent's ports to the peers. Undefined unless ufw or firewalld manages the table. */
export function admitPeers(host: Host, { table }: Place, arrival: Interface, ports: readonly Port[]) {
  const names = ports.map(({ port, protocol }) => `${port}/${protocol}`);
  const program = programOf(table);
  if (program === 'ufw') return names.map((name) => `ufw allow ${name}`).join('; ');
  const options = names.map((name) => `--add-port=${name}`).join(' ');
  if (program === undefined) return undefined;
  // Ports need no reload, which would drop the operator's runtime settings.
  const change = `--zone=${zoneOf(host, table, arrival)} ${options}`;
  return `firewall-cmd --permanent ${change}; firewall-cmd ${change}`;
}

/** Prerouting rules may run before conntrack. So a packet for this host passes there, and is dropped later unless it is a reply. */
export function admitArrivals(refusal: Place, toHost: boolean): readonly Step[] {
  if (!toHost)
    return accepting(refusal, [
      ['iifname arctun* fib daddr type != local', '-i arctun+ -m addrtype ! --dst-type LOCAL'],
      LOOPBACK,
    ]);
  const chain = `${tableName(refusal.table)} tunnel_replies`;
  return accepting(
    refusal,
    [['iifname arctun*', '-i arctun+'], LOOPBACK],
    [
      `add chain ${chain} { type filter hook input priority 0; }; add rule ${chain} iifname arctun* ct state new,invalid,untracked drop`,
      '-I INPUT -i arctun+ -m conntrack ! --ctstate ESTABLISHED,RELATED -j DROP',
    ],
  );
}
