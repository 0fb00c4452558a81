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
    summary: 'Instead of a license file: issue a license for this customer.',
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
    summary: 'Parent of service interfaces (default: that of the default route).',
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
    summary: 'Metered uplinks to use only when all of --uplinks have failed.',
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
    summary: 'The key of --tls-cert (PEM).',
    completes: 'file',
  },
  { name: 'tls', negated: true, type: 'boolean', summary: 'Serve the API as plain HTTP.' },
  { name: 'first', type: 'boolean', summary: 'This is the first peer of a new cluster.' },
  {
    name: 'closed',
    type: 'boolean',
    summary: 'Require invitations in the new cluster; with --no-closed the license is enough.',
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
      "On the first host: invite a limited host that may route to these networks (default: this host's).",
  },
  {
    name: 'next-client-networks',
    type: 'networks',
    value: 'CIDR',
    summary: "The invited limited host's client networks, which it needs for --keep-source.",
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
    summary: 'Name of the service (default NAME-PEER).',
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
      'While the exit is unreachable: direct (default) bypasses Arctic, NOT encrypted; reject blocks the traffic.',
  },
  {
    name: 'keep-source',
    type: 'boolean',
    summary: "Let servers see each client's own address. With --reverse the two sites behave as if routed.",
  },
  {
    name: 'reverse',
    type: 'boolean',
    summary:
      "Also create the service for the other direction, as 'arctic services reverse' does; --no-reverse skips the question.",
  },
  { name: 'service', negated: true, type: 'boolean', summary: 'Do not offer a service.' },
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
      "This host's place in the network: 'gateway' of the clients, 'beside' their router, or 'self' for no other clients (default: detected).",
  },
  {
    name: 'line-test',
    type: 'boolean',
    summary: "Run a link test, as 'arctic services test' does; --no-line-test skips the question.",
  },
  {
    name: 'wait-for-client',
    type: 'boolean',
    summary: "Wait up to ten minutes for another host's first connection; --no-wait-for-client never waits.",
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
    summary: 'Start the agent in the background, without a unit (default on a host without systemd).',
  },
  {
    name: 'restart',
    type: 'boolean',
    summary:
      'Discard the choices saved by an interrupted setup. A host without peers also starts over if the cluster refuses its license.',
  },
] as const satisfies readonly Flag[];

export type SetupFlag = (typeof SETUP_FLAGS)[number]['name'];
