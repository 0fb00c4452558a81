import type { Flag } from '../parse/flag.ts';

export const SETUP_FLAGS = [
  {
    name: 'unattended',
    type: 'boolean',
    summary: 'Run without prompts, using the interactive defaults. Recommended for scripts.',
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
      "Public key of the license's issuer, to trust on this host (default: root.pub in the license's directory).",
    completes: 'file',
  },
  {
    name: 'customer',
    type: 'text',
    value: 'ID',
    summary: 'Issue a license for this customer instead of using a license file.',
  },
  {
    name: 'license-root',
    type: 'text',
    value: 'DIR',
    summary:
      'Directory of the license root (the signing key), which is created if missing (default ~/arctic-root).',
    completes: 'directory',
  },
  {
    name: 'license-expires',
    type: 'text',
    value: 'WHEN',
    summary: 'Expiry of a license that setup issues: a date, or a time from now (default 20 years).',
  },
  {
    name: 'max-nodes',
    type: 'integer',
    value: 'N',
    summary: 'Maximum peers in a license that setup issues (default 1000; 10 with --yes).',
  },
  {
    name: 'max-services',
    type: 'integer',
    value: 'N',
    summary: 'Maximum services in a license that setup issues (default 2000; 100 with --yes).',
  },
  {
    name: 'advertise-address',
    type: 'text',
    value: 'HOST[:PORT]',
    summary: 'Address at which other peers reach this host, such as its public one behind NAT.',
  },
  { name: 'name', type: 'text', value: 'NAME', summary: 'Name of this peer (default: its host name).' },
  {
    name: 'parent-interface',
    type: 'text',
    value: 'NAME',
    summary: 'Parent interface for service interfaces (default: the interface of the default route).',
  },
  {
    name: 'uplinks',
    type: 'list',
    value: 'UPLINK,...',
    summary: 'Uplinks to use together, each INTERFACE or INTERFACE@GATEWAY.',
  },
  {
    name: 'standby-uplinks',
    type: 'list',
    value: 'UPLINK,...',
    summary: 'Metered uplinks to use only when all active uplinks have failed.',
  },
  {
    name: 'tls-self-signed',
    type: 'boolean',
    summary: 'Serve the API with a new self-signed certificate; needs openssl.',
  },
  {
    name: 'tls-cert',
    type: 'text',
    value: 'FILE',
    summary: 'Serve the API with this certificate (PEM).',
    completes: 'file',
  },
  {
    name: 'tls-key',
    type: 'text',
    value: 'FILE',
    summary: 'Private key (PEM) for the certificate in --tls-cert.',
    completes: 'file',
  },
  { name: 'tls', negated: true, type: 'boolean', summary: 'Serve the API as plain HTTP.' },
  { name: 'first', type: 'boolean', summary: 'This is the first peer of a new cluster.' },
  {
    name: 'closed',
    type: 'boolean',
    summary:
      'Require an invitation to join the new cluster. With --no-closed, any host that has the license can join.',
  },
  {
    name: 'next-role',
    type: 'text',
    value: 'ROLE',
    choices: ['full', 'limited'],
    summary: 'On the first host: print an invitation for a host with this role.',
  },
  {
    name: 'next-reach',
    type: 'networks',
    value: 'CIDR',
    summary:
      "On the first host, invite a limited member that may add routes to these networks (default: this host's networks).",
  },
  {
    name: 'next-client-networks',
    type: 'networks',
    value: 'CIDR',
    summary:
      'Client networks of the limited member that you invite. Required if that member will use --keep-source.',
  },
  {
    name: 'join',
    type: 'text',
    value: 'TOKEN',
    summary: "Token from 'arctic peers invite' (no license file is needed), or HOST:PORT of a member.",
  },
  {
    name: 'join-file',
    type: 'text',
    value: 'FILE',
    summary: "Like --join, with the token in a file; '-' reads it from stdin.",
    completes: 'file',
  },
  {
    name: 'replace',
    type: 'text',
    value: 'PEER',
    summary: "Replace this old peer, as with 'arctic peers replace'.",
    completes: 'peer',
  },
  {
    name: 'dest-cidr',
    type: 'networks',
    value: 'CIDR',
    summary: 'Create a service for this network; may be repeated.',
  },
  {
    name: 'target-peer',
    type: 'text',
    value: 'PEER',
    summary: 'The exit of the service; needed if there are several peers.',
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
    summary: 'Transport of a new service (default auto; tcp with --yes).',
  },
  {
    name: 'on-failure',
    type: 'text',
    value: 'ACTION',
    choices: ['direct', 'reject'],
    summary:
      "What happens to traffic while the exit is unreachable. With 'direct' (default), it bypasses Arctic, NOT encrypted. With 'reject', it is blocked.",
  },
  {
    name: 'keep-source',
    type: 'boolean',
    summary:
      "Let servers see each client's own address. Add --reverse to connect the two sites as a router would, without NAT.",
  },
  {
    name: 'reverse',
    type: 'boolean',
    summary:
      "Also create the service for the other direction, as 'arctic services reverse' does; --no-reverse skips the question.",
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
    name: 'line-test',
    type: 'boolean',
    summary: "Run a link test, as 'arctic services test' does; --no-line-test skips the question.",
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
      'Discard the choices saved by an interrupted setup. Use it also on a host that has no peers and ' +
      "was set up with the wrong license. Setup then moves the host's event log aside and joins as a new host.",
  },
] as const satisfies readonly Flag[];

export type SetupFlag = (typeof SETUP_FLAGS)[number]['name'];
