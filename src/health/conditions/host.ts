import { asRoot, step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { Advice, Condition } from '../contract.ts';
import type { KernelFacts } from '../facts.ts';
import { RESTART, SYNC_CLOCK } from '../steps.ts';
import {
  FIREWALL_OBSTRUCTS,
  FLOWTABLE,
  FORWARD_RULES_BYPASSED,
  INTERNET_BLOCKED,
  LAN_CLOSED,
  TRANSLATION_MISSED,
} from './forward-rules.ts';
import { of } from './of-facts.ts';
import { OWN_PORT_CONDITIONS } from './own-ports.ts';

/** Less than this and the log may not take the next change; a few thousand events and their WAL. */
const LOW_SPACE_BYTES = 64 * 1024 * 1024;
/** Share of the connections the kernel can track; a burst takes the rest in seconds. */
const NEARLY_FULL = 0.9;
/** Oldest release that has what the data planes use (nft sets with concatenations, MACVLAN over netlink). */
const OLDEST_KERNEL = [5, 10] as const;

const older = (release: string, [major, minor]: readonly [number, number]): boolean => {
  const [a = 0, b = 0] = release.split('.').map(Number.parseFloat);
  return a < major || (a === major && b < minor);
};

const lacks = (feature: keyof KernelFacts, text: string, ...steps: readonly Advice[]) =>
  of('kernel', (kernel) => kernel[feature] !== true && { text, steps });

const load = (module: string, option: string): Advice =>
  asRoot(`Load the kernel module, which needs ${option}.`, `modprobe ${module}`);

/** The one whose rules set marks and redirect, in both families. */
const isMangle = (table: string): boolean => / mangle$/.test(table);

export const HOST_CONDITIONS: readonly Condition[] = [
  {
    code: 'host-not-linux',
    severity: 'critical',
    area: 'host',
    summary: 'This host does not run Linux.',
    detect: of(
      'host',
      ({ platform }) =>
        platform !== 'linux' && {
          text: `the agent runs only on Linux, and this host runs ${platform}.`,
          steps: [step('Run the agent on a Linux host, and connect to it from here.', 'arctic login URL')],
        },
    ),
  },
  {
    code: 'host-no-privilege',
    severity: 'warning',
    area: 'host',
    summary:
      "'arctic doctor' ran without the CAP_NET_ADMIN capability, so it could not check the kernel. The agent itself is not affected.",
    symptoms: ['MACVLAN interface not created'],
    detect: of(
      'host',
      ({ netAdmin }) =>
        !netAdmin && {
          text: "this command runs without CAP_NET_ADMIN, so it did not check the kernel or the agent's protected files.",
          steps: [step('Run the checks as root.', 'sudo arctic doctor')],
        },
    ),
  },
  {
    code: 'host-disk-low',
    severity: 'critical',
    area: 'host',
    summary: 'The file system that holds the event log is nearly full.',
    detect: ({ host }) => {
      if (host?.freeBytes === undefined) return undefined;
      if (host.freeBytes >= LOW_SPACE_BYTES) return [];
      const mib = Math.floor(host.freeBytes / 1024 / 1024);
      return [
        {
          text: `the file system of ${host.dataDir} has ${mib} MiB left. The agent refuses changes when the disk is full.`,
          steps: [
            step('Check that file system, and free some space on it.', `df -h ${shellWord(host.dataDir)}`),
          ],
        },
      ];
    },
  },
  {
    code: 'host-conntrack-full',
    severity: 'critical',
    area: 'host',
    summary: "The kernel's conntrack table is at least 90% full.",
    symptoms: ['Connection timeout'],
    detect: of(
      'host',
      ({ tracked }) =>
        tracked &&
        tracked.count >= tracked.limit * NEARLY_FULL && {
          text: `the conntrack table holds ${tracked.count} of at most ${tracked.limit} connections. When it is full, the kernel drops all new connections.`,
          steps: [
            asRoot(
              'Raise the limit, and save it in /etc/sysctl.d.',
              `sysctl -w net.netfilter.nf_conntrack_max=${tracked.limit * 4}`,
            ),
            asRoot(
              'Or add notrack rules for traffic that needs no tracking, such as queries to a DNS server.',
            ),
          ],
        },
    ),
  },
  {
    code: 'clock-not-synchronised',
    severity: 'warning',
    area: 'clock',
    summary: "This host's clock is not synchronized with NTP.",
    detect: ({ host }) => {
      if (host?.clockSynchronised === undefined) return undefined;
      const text =
        "this host's clock is not synchronized. If the clock differs from a peer's clock by more than 60 s, configuration changes are delayed.";
      return host.clockSynchronised ? [] : [{ text, steps: [SYNC_CLOCK] }];
    },
  },
  {
    code: 'kernel-old',
    severity: 'warning',
    area: 'kernel',
    summary: 'The kernel is older than Linux 5.10.',
    detect: of(
      'host',
      ({ platform, kernelRelease }) =>
        platform === 'linux' &&
        older(kernelRelease, OLDEST_KERNEL) && {
          text: `the kernel is ${kernelRelease}, but Arctic supports 5.10 and later.`,
          steps: [asRoot('Upgrade the kernel.')],
        },
    ),
  },
  {
    code: 'kernel-no-nftables',
    severity: 'critical',
    area: 'kernel',
    summary: 'The kernel does not support nftables.',
    symptoms: ['Traffic is not being routed', 'Firewall rules missing'],
    detect: lacks(
      'nftables',
      'the kernel rejects nf_tables requests, so the agent cannot install its rules.',
      load('nf_tables', 'CONFIG_NF_TABLES'),
    ),
  },
  {
    code: 'kernel-no-tproxy',
    severity: 'critical',
    area: 'kernel',
    summary: 'The kernel does not support TPROXY, which the agent uses to intercept TCP.',
    symptoms: ['Traffic is not being routed', 'TProxy engine not applying config'],
    detect: lacks(
      'tproxy',
      'the kernel cannot redirect TCP (no TPROXY), so the agent does not start.',
      load('nft_tproxy', 'CONFIG_NFT_TPROXY'),
    ),
  },
  {
    code: 'kernel-no-expression',
    severity: 'critical',
    area: 'kernel',
    summary: "The kernel lacks the nftables expression `socket` or `fib`, which the agent's rules use.",
    symptoms: ['Traffic is not being routed', 'Firewall rules missing'],
    detect: ({ kernel }) =>
      kernel &&
      (
        [
          [kernel.lacksSocket, 'socket', 'nft_socket'],
          [kernel.lacksFib, 'fib', 'nft_fib_inet'],
        ] as const
      )
        .filter(([isLacking]) => isLacking)
        .map(([, subject, module]) => ({
          subject,
          text: `the kernel lacks the nftables expression "${subject}", so the agent cannot install its rules and does not start.`,
          steps: [load(module, `CONFIG_${module.toUpperCase()}`)],
        })),
  },
  {
    code: 'kernel-no-macvlan',
    severity: 'warning',
    area: 'kernel',
    summary: 'The kernel cannot create MACVLAN interfaces.',
    symptoms: ['MACVLAN interface not created', 'MACVLAN interface missing'],
    detect: lacks(
      'macvlan',
      'the kernel cannot create MACVLAN interfaces, so a service cannot have its own interface.',
      load('macvlan', 'CONFIG_MACVLAN'),
    ),
  },
  {
    code: 'kernel-no-arp-tables',
    severity: 'warning',
    area: 'kernel',
    summary:
      "The kernel cannot filter ARP packets. If a service has its own MACVLAN interface, the host's main interface also replies to ARP requests for the service's address.",
    symptoms: ['Traffic is not being routed'],
    detect: lacks(
      'arpTables',
      'the kernel has no nf_tables support for ARP, so the parent interface also replies to ARP ' +
        "requests for the address of a service's MACVLAN interface. Clients that learn the parent's MAC " +
        'address bypass the service.',
      asRoot('Use a kernel with CONFIG_NF_TABLES_ARP.'),
      asRoot(
        'Or turn on the kernel parameter arp_filter. This changes the ARP behavior for every address on the parent interface.',
        'sysctl net.ipv4.conf.PARENT.arp_filter=1',
      ),
    ),
  },
  {
    code: 'kernel-no-tun',
    severity: 'warning',
    area: 'kernel',
    summary: 'The agent cannot create TUN devices, which carry all protocols other than TCP.',
    symptoms: ['IP tunnel not applying config'],
    detect: lacks(
      'tun',
      'the agent cannot open /dev/net/tun, so it can carry only TCP.',
      load('tun', 'CONFIG_TUN'),
      step('If the agent runs in a container, pass the device /dev/net/tun to the container.'),
    ),
  },
  {
    code: 'kernel-no-bbr',
    severity: 'info',
    area: 'kernel',
    summary: 'The kernel does not offer BBR congestion control.',
    symptoms: ['High latency'],
    detect: lacks(
      'bbr',
      'the kernel cannot load BBR, so the TCP transport is slower on paths with packet loss.',
      load('tcp_bbr', 'CONFIG_TCP_CONG_BBR'),
    ),
  },
  {
    code: 'kernel-no-ipv6',
    severity: 'info',
    area: 'kernel',
    summary: 'IPv6 is disabled on this host.',
    detect: lacks(
      'ipv6',
      'IPv6 is disabled in the kernel or on the loopback interface, so IPv6 routes have no effect on this host.',
      asRoot(
        'If you need IPv6, boot without ipv6.disable=1 and enable IPv6 on loopback.',
        'sysctl net.ipv6.conf.lo.disable_ipv6=0',
      ),
    ),
  },
  {
    code: 'kernel-no-owner-flag',
    severity: 'warning',
    area: 'kernel',
    summary: "The kernel cannot protect the agent's nftables tables from other programs.",
    symptoms: ['Firewall rules missing'],
    detect: lacks(
      'ownerFlag',
      "the kernel lacks the nftables owner flag (NFT_TABLE_F_OWNER). If another program flushes the ruleset, the agent's rules are missing until the agent restores them.",
      step("No action is needed. To protect the agent's tables, upgrade to Linux 5.12 or later."),
    ),
  },
  {
    code: 'host-xtables',
    severity: 'critical',
    area: 'kernel',
    summary: "Rules in the mangle table of iptables-legacy may conflict with Arctic's packet marks.",
    symptoms: ['Traffic is not being routed'],
    detect: ({ kernel }) =>
      kernel?.xtables.filter(isMangle).map((table) => ({
        subject: table,
        text: `the agent does not start, because the iptables-legacy table ${table} contains rules. These rules may mark or redirect packets in a way that conflicts with Arctic's rules.`,
        steps: [
          asRoot(
            'Switch iptables to its nftables backend, and then load your mangle rules again.',
            'update-alternatives --set iptables /usr/sbin/iptables-nft',
          ),
          asRoot(
            'Then empty the legacy table.',
            ['-F', '-X']
              .map((flag) => `${table.startsWith('ip6') ? 'ip6' : 'ip'}tables-legacy -t mangle ${flag}`)
              .join('; '),
          ),
          asRoot(
            'If the legacy rules do not affect any traffic that Arctic carries, you can keep them by setting ALLOW_XTABLES=1.',
          ),
        ],
      })),
  },
  {
    code: 'parent-interface-missing',
    severity: 'warning',
    area: 'kernel',
    summary:
      "The agent cannot find the host's main network interface (PARENT_INTERFACE), which it needs to create MACVLAN interfaces for services.",
    symptoms: ['MACVLAN interface not created', 'MACVLAN interface missing'],
    detect: of(
      'kernel',
      ({ parentInterface }) =>
        parentInterface === undefined && {
          text: 'the interface that PARENT_INTERFACE names does not exist, or this host has no default route. The agent cannot create service interfaces or determine its own address.',
          steps: [
            asRoot(
              "Add a default route, or set PARENT_INTERFACE to one of this host's interfaces.",
              'ip link show',
            ),
            RESTART,
          ],
        },
    ),
  },
  {
    code: 'host-firewall-closed',
    severity: 'warning',
    area: 'ports',
    summary: "This host's firewall prevents peers from reaching the agent's ports.",
    symptoms: ['Agent not responding', 'Peers cannot communicate', 'Connection timeout'],
    detect: ({ kernel, peers }) =>
      kernel?.closedInputs.map(({ table, chain, rule, ports, listing, command }) => ({
        // The peers get around these ports.
        ...(peers?.some(({ fallbacks }) => fallbacks) &&
          peers.every(({ state }) => state === 'active') && { severity: 'info' as const }),
        subject: `${table} ${chain}`,
        text: `${rule} blocks peers from ${ports.join(', ')}.`,
        steps: [
          command
            ? asRoot("Open the agent's ports.", command)
            : asRoot('List the chain, and add a rule that accepts those ports from the peers.', listing),
        ],
      })),
  },
  FIREWALL_OBSTRUCTS,
  INTERNET_BLOCKED,
  LAN_CLOSED,
  FLOWTABLE,
  FORWARD_RULES_BYPASSED,
  TRANSLATION_MISSED,
  ...OWN_PORT_CONDITIONS,
  {
    code: 'settings-invalid',
    severity: 'critical',
    area: 'settings',
    summary: 'A setting of the agent is invalid.',
    symptoms: ['Agent not responding'],
    detect: of(
      'settings',
      ({ fault, file }) =>
        fault !== undefined && {
          text: fault,
          steps: [asRoot(`Correct the setting in ${file}.`), RESTART],
        },
    ),
  },
];
