import type { Condition } from '../contract.ts';
import type { Facts, KernelFacts } from '../facts.ts';
import { FORWARD_RULES_BYPASSED, TRANSLATION_MISSED } from './forward-rules.ts';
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

const lacks =
  (feature: keyof KernelFacts, text: string, remedy: string) =>
  ({ kernel }: Facts) =>
    kernel && (kernel[feature] === true ? [] : [{ text, remedy }]);

/** The one whose rules set marks and redirect, in both families. */
const isMangle = (table: string): boolean => / mangle$/.test(table);

export const HOST_CONDITIONS: readonly Condition[] = [
  {
    code: 'host-not-linux',
    severity: 'critical',
    area: 'host',
    summary: 'The host does not run Linux.',
    symptoms: [],
    dependsOn: [],
    detect: ({ host }) =>
      host &&
      (host.platform === 'linux'
        ? []
        : [
            {
              text: `the agent runs on Linux only, and this is ${host.platform}.`,
              remedy: 'Run the agent on a Linux host; from here, ask it with --url.',
            },
          ]),
  },
  {
    code: 'host-no-privilege',
    severity: 'warning',
    area: 'host',
    summary: 'The checks of the kernel need CAP_NET_ADMIN.',
    symptoms: ['MACVLAN interface not created'],
    dependsOn: ['host-not-linux'],
    detect: ({ host }) =>
      host &&
      (host.netAdmin
        ? []
        : [
            {
              text: 'this command runs without CAP_NET_ADMIN, so the kernel and the private files were not checked.',
              remedy:
                "Run it as root: 'sudo arctic doctor'. (The unit gives the agent itself the capability.)",
            },
          ]),
  },
  {
    code: 'host-disk-low',
    severity: 'critical',
    area: 'host',
    summary: 'The file system of the event log is nearly full.',
    symptoms: [],
    dependsOn: [],
    detect: ({ host }) => {
      if (host?.freeBytes === undefined) return undefined;
      if (host.freeBytes >= LOW_SPACE_BYTES) return [];
      const mib = Math.floor(host.freeBytes / 1024 / 1024);
      return [
        {
          text: `the file system of ${host.dataDir} has ${mib} MiB left; the agent refuses changes when the disk is full.`,
          remedy: `Free some space there: 'df -h ${host.dataDir}', 'du -xh ${host.dataDir} | sort -h | tail'.`,
        },
      ];
    },
  },
  {
    code: 'host-conntrack-full',
    severity: 'critical',
    area: 'host',
    summary: 'The kernel tracks nearly as many connections as it can.',
    symptoms: ['Connection timeout'],
    dependsOn: [],
    detect: ({ host }) =>
      host &&
      (host.tracked === undefined || host.tracked.count < host.tracked.limit * NEARLY_FULL
        ? []
        : [
            {
              text: `the kernel tracks ${host.tracked.count} connections of at most ${host.tracked.limit}; at the limit it drops all new connections.`,
              remedy:
                `Raise the limit: 'sysctl -w net.netfilter.nf_conntrack_max=${host.tracked.limit * 4}', and save it in /etc/sysctl.d. Or use notrack for ` +
                'traffic that needs no tracking, such as queries to a DNS server.',
            },
          ]),
  },
  {
    code: 'clock-not-synchronised',
    severity: 'warning',
    area: 'clock',
    summary: 'The clock of the host is not synchronised.',
    symptoms: [],
    dependsOn: [],
    detect: ({ host }) =>
      host?.clockSynchronised === undefined
        ? undefined
        : host.clockSynchronised
          ? []
          : [
              {
                text: 'the clock of this host is not synchronised; changes are delayed when it differs from other peers by more than 60 s.',
                remedy: "Start NTP: 'timedatectl set-ntp true', or chrony; then look at 'timedatectl'.",
              },
            ],
  },
  {
    code: 'kernel-old',
    severity: 'warning',
    area: 'kernel',
    summary: 'The kernel is older than 5.10.',
    symptoms: [],
    dependsOn: ['host-not-linux'],
    detect: ({ host }) =>
      host &&
      (host.platform !== 'linux' || !older(host.kernelRelease, OLDEST_KERNEL)
        ? []
        : [
            {
              text: `the kernel is ${host.kernelRelease}; Arctic is made for 5.10 and later.`,
              remedy: 'Upgrade the kernel.',
            },
          ]),
  },
  {
    code: 'kernel-no-nftables',
    severity: 'critical',
    area: 'kernel',
    summary: 'The kernel has no nf_tables.',
    symptoms: ['Traffic is not being routed', 'Firewall rules missing'],
    dependsOn: ['host-no-privilege'],
    detect: lacks(
      'nftables',
      'the kernel rejects nf_tables requests, so the agent cannot write rules.',
      "Load the module: 'modprobe nf_tables' (CONFIG_NF_TABLES).",
    ),
  },
  {
    code: 'kernel-no-tproxy',
    severity: 'critical',
    area: 'kernel',
    summary: 'The kernel cannot redirect TCP (no TPROXY).',
    symptoms: ['Traffic is not being routed', 'TProxy engine not applying config'],
    dependsOn: ['kernel-no-nftables', 'host-no-privilege'],
    detect: lacks(
      'tproxy',
      'the kernel cannot redirect TCP (no TPROXY), so the agent does not start.',
      "Load the module: 'modprobe nft_tproxy' (CONFIG_NFT_TPROXY).",
    ),
  },
  {
    code: 'kernel-no-macvlan',
    severity: 'warning',
    area: 'kernel',
    summary: 'The kernel cannot make MACVLAN interfaces.',
    symptoms: ['MACVLAN interface not created', 'MACVLAN interface missing'],
    dependsOn: ['host-no-privilege'],
    detect: lacks(
      'macvlan',
      'the kernel cannot make MACVLAN interfaces, so a service with requires_interface has none.',
      "Load the module: 'modprobe macvlan' (CONFIG_MACVLAN).",
    ),
  },
  {
    code: 'kernel-no-arp-tables',
    severity: 'warning',
    area: 'kernel',
    summary: 'The kernel cannot stop a parent interface from answering ARP for a service.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: ['host-no-privilege', 'kernel-no-nftables', 'kernel-no-macvlan'],
    detect: lacks(
      'arpTables',
      'the kernel has no nf_tables for ARP, so the parent interface also answers ARP for the address of a service. Clients that use that answer bypass the service.',
      "Use a kernel with CONFIG_NF_TABLES_ARP, or 'sysctl net.ipv4.conf.PARENT.arp_filter=1', which affects the parent's ARP answers for all addresses.",
    ),
  },
  {
    code: 'kernel-no-tun',
    severity: 'warning',
    area: 'kernel',
    summary: 'The kernel cannot make TUN devices.',
    symptoms: ['IP tunnel not applying config'],
    dependsOn: ['host-no-privilege'],
    detect: lacks(
      'tun',
      '/dev/net/tun cannot be opened, so traffic other than TCP has no tunnel.',
      "Load the module: 'modprobe tun' (CONFIG_TUN); in a container, pass /dev/net/tun in.",
    ),
  },
  {
    code: 'kernel-no-bbr',
    severity: 'info',
    area: 'kernel',
    summary: 'The kernel does not offer BBR congestion control.',
    symptoms: ['High latency'],
    dependsOn: ['host-no-privilege'],
    detect: lacks(
      'bbr',
      'the kernel cannot load BBR, so TCP links are slower on a lossy line.',
      "Load the module: 'modprobe tcp_bbr' (CONFIG_TCP_CONG_BBR).",
    ),
  },
  {
    code: 'kernel-no-ipv6',
    severity: 'info',
    area: 'kernel',
    summary: 'The host has no IPv6.',
    symptoms: [],
    dependsOn: ['host-no-privilege'],
    detect: lacks(
      'ipv6',
      'IPv6 is not in the kernel, or is off on the loopback device; routes with IPv6 prefixes do nothing on this host.',
      "If this host needs IPv6, run 'sysctl net.ipv6.conf.lo.disable_ipv6=0', or boot without ipv6.disable=1.",
    ),
  },
  {
    code: 'kernel-no-owner-flag',
    severity: 'warning',
    area: 'kernel',
    summary: 'The kernel cannot protect the tables of the agent from other programs.',
    symptoms: ['Firewall rules missing'],
    dependsOn: ['host-no-privilege', 'kernel-no-nftables'],
    detect: lacks(
      'ownerFlag',
      "the kernel has no owner flag for nf_tables (NFT_TABLE_F_OWNER, 5.12), so another program's 'nft flush ruleset' removes the rules until the agent restores them.",
      'No action is required. Linux 5.12 and later have the flag.',
    ),
  },
  {
    code: 'host-xtables',
    severity: 'critical',
    area: 'kernel',
    summary: 'Rules of iptables-legacy may conflict with the packet marks of Arctic.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: ['host-no-privilege'],
    detect: ({ kernel }) =>
      kernel?.xtables.filter(isMangle).map((table) => ({
        subject: table,
        text: `the table ${table} of the old xtables (iptables-legacy) has rules. They may mark or redirect packets at the same hook as Arctic's rules, in no fixed order, so the agent does not start.`,
        remedy:
          "Move those rules to nf_tables ('update-alternatives --set iptables /usr/sbin/iptables-nft') and empty the table ('iptables-legacy -t mangle -F', then '-X'; ip6tables-legacy for IPv6). If they concern other traffic, set ALLOW_XTABLES=1.",
      })),
  },
  {
    code: 'parent-interface-missing',
    severity: 'warning',
    area: 'kernel',
    summary: 'There is no parent interface for service interfaces.',
    symptoms: ['MACVLAN interface not created', 'MACVLAN interface missing'],
    dependsOn: ['host-no-privilege'],
    detect: ({ kernel }) =>
      kernel &&
      (kernel.parentInterface !== undefined
        ? []
        : [
            {
              text: 'the interface in PARENT_INTERFACE, or that of the default route, does not exist. The agent cannot create service interfaces or determine its own address.',
              remedy:
                "Set PARENT_INTERFACE to an interface from 'ip link show', or add a default route. Then restart the agent.",
            },
          ]),
  },
  {
    code: 'host-firewall-closed',
    severity: 'warning',
    area: 'ports',
    summary: "The host's own firewall may block peers.",
    symptoms: ['Agent not responding', 'Peers cannot communicate', 'Connection timeout'],
    dependsOn: ['host-no-privilege'],
    detect: ({ kernel, peers }) =>
      kernel?.closedInputs.map(({ table, chain, rule, ports, listing }) => ({
        // The peers get around these ports.
        ...(peers?.some(({ fallbacks }) => fallbacks) &&
          peers.every(({ state }) => state === 'active') && { severity: 'info' as const }),
        subject: `${table} ${chain}`,
        text: `${rule} keeps peers from ${ports.join(', ')}.`,
        remedy: `Accept those ports from the peers; '${listing}' shows the chain.`,
      })),
  },
  {
    code: 'host-firewall-obstructs',
    severity: 'warning',
    area: 'kernel',
    summary: "The host's own firewall blocks traffic that Arctic carries.",
    symptoms: ['Traffic is not being routed', 'Connection timeout'],
    dependsOn: ['host-no-privilege'],
    detect: ({ kernel }) =>
      kernel?.obstacles.map(({ table, chain, refuses, remedy, reversePath }) => ({
        subject: `${table} ${chain}`,
        text: `the chain ${chain} of table ${table} ${reversePath ? 'checks the reverse path strictly' : 'drops unexpected packets'} and has no rule for ${refuses}.`,
        remedy: `If a service uses this host: ${remedy}.`,
      })),
  },
  FORWARD_RULES_BYPASSED,
  TRANSLATION_MISSED,
  ...OWN_PORT_CONDITIONS,
  {
    code: 'settings-invalid',
    severity: 'critical',
    area: 'settings',
    summary: 'A setting of the agent is not usable.',
    symptoms: ['Agent not responding'],
    dependsOn: [],
    detect: ({ settings }) =>
      settings &&
      (settings.fault === undefined
        ? []
        : [
            {
              text: settings.fault,
              remedy: `Correct it in ${settings.file}, then 'systemctl restart arctic'.`,
            },
          ]),
  },
];
