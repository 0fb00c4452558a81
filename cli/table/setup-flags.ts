import type { Flag } from '../parse/flag.ts';

export const SETUP_FLAGS = [
  {
    name: 'unattended',
    type: 'boolean',
    summary: "Run without prompts, and accept the wizard's defaults. --yes does the same.",
  },
  {
    name: 'connect-sites',
    type: 'boolean',
    summary:
      'Connect offices, with this first host at the head office. Each host that joins then connects its site. To give a joining host only a one-way service to the head office, use --no-connect-sites.',
  },
  {
    name: 'networks',
    type: 'networks',
    value: 'CIDR',
    summary:
      "Networks of this host's site (default: its LANs); may be repeated. Its other LANs stay local. REAL=SEEN shows a network to the other sites under another prefix. A head office without a LAN takes ''. Implies --connect-sites.",
  },
  {
    name: 'branches-reach',
    type: 'text',
    value: 'SITES',
    choices: ['all', 'hub'],
    summary:
      "On the first host: with 'all' (default), branches reach each other. With 'hub', they reach only the head office.",
  },
  {
    name: 'shared-address',
    type: 'text',
    value: 'IP',
    summary:
      'Address that keepalived moves between the two gateways of this site. A second gateway needs it if the site has none.',
  },
  {
    name: 'license-file',
    type: 'text',
    value: 'FILE',
    summary: 'License document on this host.',
    completes: 'file',
  },
  {
    name: 'trust-root',
    type: 'text',
    value: 'FILE',
    summary:
      'Public key that verifies the license. By default, setup uses the file root.pub in the same directory as the license.',
    completes: 'file',
  },
  {
    name: 'customer',
    type: 'text',
    value: 'ID',
    summary:
      'Issue a new license instead of using a license file. ID is a short name for your organization, such as acme.',
  },
  {
    name: 'license-root',
    type: 'text',
    value: 'DIR',
    summary:
      'Directory for the key that signs licenses (default ~/arctic-root). Setup creates the key if it does not exist.',
    completes: 'directory',
  },
  {
    name: 'license-expires',
    type: 'text',
    value: 'WHEN',
    summary:
      'When the new license expires: a date such as 2040-12-31, or a duration such as 3650d (default 20 years).',
  },
  {
    name: 'max-nodes',
    type: 'integer',
    value: 'N',
    summary: 'Maximum number of peers that the new license allows. The default is 1000.',
  },
  {
    name: 'max-services',
    type: 'integer',
    value: 'N',
    summary: 'Maximum number of services that the new license allows. The default is 2000.',
  },
  {
    name: 'advertise-address',
    type: 'text',
    value: 'HOST[:PORT]',
    summary:
      'Address at which other peers reach this host. If this host is behind NAT, give its public address. With a DNS name, peers follow a change of the address.',
  },
  {
    name: 'advertise-tproxy-port',
    type: 'integer',
    value: 'PORT',
    summary:
      "Public port (TCP and UDP) that a router forwards to this host's TPROXY_PORT, if the numbers differ.",
  },
  {
    name: 'advertise-tunnel-port',
    type: 'integer',
    value: 'PORT',
    summary: "Public UDP port that a router forwards to this host's TUNNEL_PORT, if the numbers differ.",
  },
  { name: 'name', type: 'text', value: 'NAME', summary: 'Name of this peer (default: its host name).' },
  {
    name: 'parent-interface',
    type: 'text',
    value: 'NAME',
    summary:
      'Network interface on which Arctic creates MACVLAN interfaces for services (default: the interface of the default route).',
  },
  {
    name: 'uplinks',
    type: 'list',
    value: 'UPLINK,...',
    summary: 'Uplinks to use together. Give each one as INTERFACE or INTERFACE@GATEWAY.',
  },
  {
    name: 'standby-uplinks',
    type: 'list',
    value: 'UPLINK,...',
    summary: 'Metered uplinks to use only when all active uplinks have failed.',
  },
  {
    name: 'tls-cert',
    type: 'text',
    value: 'FILE',
    summary: 'Serve the API with this certificate (PEM) instead of a self-signed one.',
    completes: 'file',
  },
  {
    name: 'tls-key',
    type: 'text',
    value: 'FILE',
    summary: 'Private key (PEM) for the certificate in --tls-cert.',
    completes: 'file',
  },
  { name: 'first', type: 'boolean', summary: 'This is the first peer of a new cluster.' },
  {
    name: 'closed',
    type: 'boolean',
    summary: "Also run 'arctic cluster close' on this first host.",
  },
  {
    name: 'next-host',
    type: 'text',
    value: 'KIND',
    choices: ['branch', 'standby-hub', 'second-gateway'],
    summary: 'At the head office, also print an invitation for such a host.',
  },
  {
    name: 'next-role',
    type: 'text',
    value: 'ROLE',
    choices: ['full', 'limited'],
    summary:
      'When you create a cluster, also print an invitation for the next host, and give that host this role.',
  },
  {
    name: 'next-reach',
    type: 'networks',
    value: 'CIDR',
    summary:
      "When you create a cluster, invite the next host as a limited member, and allow it to add routes to these networks (default: this host's networks).",
  },
  {
    name: 'next-client-networks',
    type: 'networks',
    value: 'CIDR',
    summary:
      "Client networks of the site that you are inviting. Needed if the invited host is a limited member and servers must see its clients' addresses (--keep-source).",
  },
  {
    name: 'join',
    type: 'text',
    value: 'TOKEN',
    summary: "Join a cluster with a token from 'arctic peers invite'.",
  },
  {
    name: 'join-file',
    type: 'text',
    value: 'FILE',
    summary:
      "Like --join, with the token in a file; '-' reads it from stdin. With a file, unattended setup waits two minutes for the cluster to respond.",
    completes: 'file',
  },
  {
    name: 'replace',
    type: 'text',
    value: 'PEER',
    summary:
      'Take the place of an existing peer: move its services to this host, and remove it from the cluster.',
    completes: 'peer',
  },
  {
    name: 'dest-cidr',
    type: 'networks',
    value: 'CIDR',
    summary: 'Create a service that carries traffic to this remote network; may be repeated.',
  },
  {
    name: 'target-peer',
    type: 'text',
    value: 'PEER',
    summary:
      'Peer to use as the exit of the new service. Required if the cluster has more than one other peer.',
    completes: 'peer',
  },
  {
    name: 'service-name',
    type: 'text',
    value: 'NAME',
    summary: 'Name of the service (default: ENTRY-EXIT, from the names of the two peers).',
  },
  {
    name: 'transport',
    type: 'text',
    value: 'TYPE',
    choices: ['tcp', 'kcp', 'auto'],
    summary: "Transport of the new service. The default is 'auto'.",
  },
  {
    name: 'on-failure',
    type: 'text',
    value: 'ACTION',
    choices: ['direct', 'reject'],
    summary:
      "What happens to traffic while the exit is unreachable. With 'reject' (default), it is blocked. With 'direct', it bypasses Arctic, NOT encrypted.",
  },
  {
    name: 'keep-source',
    type: 'boolean',
    summary:
      "Let servers see each client's own address. If you also use --reverse, the two sites are connected in both directions without NAT.",
  },
  {
    name: 'reverse',
    type: 'boolean',
    summary:
      'Also create a service for connections that start at the remote site. To decline without being asked, use --no-reverse.',
  },
  { name: 'service', negated: true, type: 'boolean', summary: 'Do not offer to create a service.' },
  {
    name: 'prove',
    type: 'text',
    value: 'ADDRESS:PORT',
    summary: 'Test the service with a connection to this address.',
  },
  {
    name: 'placement',
    type: 'text',
    value: 'PLACE',
    choices: ['gateway', 'beside', 'self'],
    summary:
      "This host's place in the network (default: detected). Use 'gateway' if it is the clients' " +
      "router, 'beside' if the clients use another router, or 'self' if it carries only its own " +
      'traffic.',
  },
  {
    name: 'forward-rules',
    type: 'text',
    value: 'MODE',
    choices: ['apply', 'skip'],
    summary:
      "With 'apply' (the default for a new host), this host's forward rules decide on carried TCP, as they do on UDP. With 'skip', they don't.",
  },
  {
    name: 'open-firewall',
    type: 'boolean',
    summary:
      "Allow Arctic's traffic in ufw, firewalld or Docker, and its ports unless this host is a limited member. To decline without being asked, use --no-open-firewall.",
  },
  {
    name: 'open-firewall-for',
    type: 'list',
    value: 'INTERFACE,...',
    summary: 'Like --open-firewall, but only for these LAN interfaces. A new site gets only their networks.',
  },
  {
    name: 'line-test',
    type: 'boolean',
    summary:
      'Measure the speed of the path with and without Arctic. To skip this test without being asked, use --no-line-test.',
  },
  {
    name: 'wait-for-client',
    type: 'boolean',
    summary:
      'Wait up to ten minutes for the first connection from a client on another host. To skip the wait, use --no-wait-for-client.',
  },
  {
    name: 'foreground',
    type: 'boolean',
    summary:
      'After setup, run the agent in the foreground, as in a container. If the host is already set up, only run the agent.',
  },
  {
    name: 'unit',
    negated: true,
    type: 'boolean',
    summary: 'Start the agent in the background, without a systemd unit (default on a host without systemd).',
  },
  {
    name: 'restart',
    type: 'boolean',
    summary:
      'Start setup from the beginning, instead of resuming an interrupted run. This flag also lets a ' +
      'host with the wrong license join a cluster, if the host has no peers yet. In that case, setup ' +
      'archives the old event log and starts a new one.',
  },
] as const satisfies readonly Flag[];

export type SetupFlag = (typeof SETUP_FLAGS)[number]['name'];
