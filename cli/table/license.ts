import type { Group } from '../command.ts';

export const LICENSE: Group = {
  name: 'license',
  aliases: ['licence'],
  summary: 'Show, install and issue licenses.',
  commands: [
    {
      name: 'license status',
      aliases: ['license show', 'license get'],
      summary: 'Show the license of an agent.',
      examples: [
        { line: 'arctic license status', says: 'customer, limits and expiry' },
        { line: 'arctic license status --url http://10.0.0.2:8080', says: 'the license of another agent' },
      ],
      json: {
        anyOf: [{ api: 'License' }, { schema: 'FOREIGN_LICENSE' }],
      },
      load: async () => (await import('../commands/license.ts')).status,
    },
    {
      name: 'license install',
      changes: true,
      summary: 'Install a newer license for the same customer.',
      description:
        'Installs a newer license for the same customer. If the new license allows fewer peers than the ' +
        'cluster has, the services of the newest members stop. In that case, the command lists those ' +
        'members and asks for confirmation first.',
      args: [
        {
          name: 'FILE',
          required: true,
          summary: "License document; '-' reads it from stdin.",
          completes: 'file',
        },
      ],
      examples: [{ line: 'arctic license install license.json', says: 'replace the license of the cluster' }],
      json: { api: 'License' },
      load: async () => (await import('../commands/license.ts')).install,
    },
    {
      name: 'license root create',
      actsOn: 'files',
      summary: 'Create a license root: the key pair that signs licenses.',
      description:
        'Creates the key pair that you need to issue your own licenses. The private key, root.key, ' +
        'signs the licenses, so keep it secret. Copy the public key, root.pub, into ' +
        '/etc/arctic/trust-roots/ on every host. This command works without an agent.',
      flags: [
        {
          name: 'out',
          type: 'text',
          value: 'DIR',
          required: true,
          summary: 'Directory for root.key (0600) and root.pub.',
          completes: 'directory',
        },
      ],
      examples: [
        { line: 'arctic license root create --out ./root', says: 'write root/root.key and root/root.pub' },
      ],
      standalone: true,
      json: { schema: 'LICENSE_ROOT' },
      load: async () => (await import('../commands/license-issuer.ts')).createRoot,
    },
    {
      name: 'license issue',
      actsOn: 'files',
      summary: 'Issue a license; it is printed on stdout.',
      flags: [
        {
          name: 'root',
          type: 'text',
          value: 'FILE',
          required: true,
          summary: 'The root.key of the issuer.',
          completes: 'file',
        },
        {
          name: 'customer',
          type: 'text',
          value: 'ID',
          required: true,
          summary: "Customer ID, such as 'acme'. The prefix 'cust_' is added if you omit it.",
        },
        {
          name: 'max-nodes',
          type: 'integer',
          value: 'N',
          summary: 'Maximum number of peers (default 1000).',
        },
        {
          name: 'max-services',
          type: 'integer',
          value: 'N',
          summary: 'Maximum number of services (default 2000).',
        },
        { name: 'features', type: 'list', value: 'A,B', summary: 'Features that the license lists.' },
        {
          name: 'expires',
          type: 'text',
          value: 'WHEN',
          summary:
            'When the license expires: a date such as 2027-12-31, or a duration such as 90d (default 20 years).',
        },
      ],
      examples: [
        {
          line: 'arctic license issue --root root/root.key --customer acme --expires 90d > license.json',
          says: 'a license for 90 days',
        },
      ],
      standalone: true,
      json: { schema: 'LICENSE_DOCUMENT' },
      load: async () => (await import('../commands/license-issuer.ts')).issue,
    },
  ],
};
