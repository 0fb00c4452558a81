/**
 * The settings with which every network namespace of a test begins: the defaults of the kernel.
 *
 * A new namespace copies `net.ipv4.conf.all`, `net.ipv4.conf.default` and TCP's buffer limits from the host. It copies IPv6's
 * settings too if `net.core.devconf_inherit_init_net` says so. Docker, VPN clients and distributions change many of them.
 * TCP's congestion control remains the host's, because only the host can allow a namespace another one.
 */

/** A change of `forwarding` also changes `accept_redirects`, so it comes first. */
const PER_DEVICE = {
  ipv4: {
    forwarding: 0,
    accept_local: 0,
    accept_redirects: 1,
    accept_source_route: 1,
    arp_accept: 0,
    arp_announce: 0,
    arp_filter: 0,
    arp_ignore: 0,
    arp_notify: 0,
    drop_gratuitous_arp: 0,
    drop_unicast_in_l2_multicast: 0,
    ignore_routes_with_linkdown: 0,
    log_martians: 0,
    promote_secondaries: 0,
    proxy_arp: 0,
    route_localnet: 0,
    rp_filter: 0,
    secure_redirects: 1,
    send_redirects: 1,
    shared_media: 1,
    src_valid_mark: 0,
  },
  ipv6: { forwarding: 0, accept_ra: 1, accept_redirects: 1, autoconf: 1, disable_ipv6: 0, use_tempaddr: 0 },
};

/** Paths below /proc/sys/net, in the order of writing. */
const SYSCTL_BASELINE: Readonly<Record<string, string | number>> = {
  ...Object.fromEntries(
    Object.entries(PER_DEVICE).flatMap(([family, settings]) =>
      Object.entries(settings).flatMap(([name, value]) =>
        ['all', 'default', 'lo'].map((device) => [`${family}/conf/${device}/${name}`, value]),
      ),
    ),
  ),
  'ipv4/conf/all/accept_source_route': 0,
  // Older kernels limit the receive buffer to 6 MiB.
  'ipv4/tcp_rmem': '4096 131072 33554432',
  'ipv4/tcp_wmem': '4096 16384 4194304',
  // These exist, and are 1, if anything on the host has loaded br_netfilter. With 0 a bridge acts as it does without the module.
  'bridge/bridge-nf-call-arptables': 0,
  'bridge/bridge-nf-call-ip6tables': 0,
  'bridge/bridge-nf-call-iptables': 0,
};

/** A shell script that writes the baseline. It starts no program. Run it only in a new network namespace. */
export const RESET_SYSCTLS = [
  'put() { [ ! -e "/proc/sys/net/$1" ] || echo "$2" >"/proc/sys/net/$1" || exit; }',
  ...Object.entries(SYSCTL_BASELINE).map(([path, value]) => `put ${path} "${value}"`),
].join('\n');

/** The start of a command line that runs the rest of it in a new network namespace without a name. */
export const IN_NEW_NETWORK = ['unshare', '--net', 'sh', '-c', `${RESET_SYSCTLS}\nexec "$@"`, 'sh'] as const;

/** The same for a shell script. */
export const IN_NEW_NETWORK_QUOTED = IN_NEW_NETWORK.map((word) => `'${word}'`).join(' ');
