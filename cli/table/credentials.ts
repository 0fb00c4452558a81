import type { Argument, Group } from '../command.ts';

const CREDENTIAL: Argument = { name: 'CREDENTIAL', required: true, summary: 'Name or client id (cli_...).' };

export const CREDENTIALS: Group = {
  name: 'credentials',
  aliases: ['credential'],
  summary: 'Manage API credentials (OAuth2 clients).',
  commands: [
    {
      name: 'credentials list',
      aliases: ['credentials ls'],
      summary: 'List the credentials.',
      examples: [
        { line: 'arctic credentials list', says: 'show names, scopes and the last use on this host' },
      ],
      json: { api: 'Credential', list: true },
      load: async () => (await import('../commands/credentials.ts')).list,
    },
    {
      name: 'credentials create',
      changes: true,
      aliases: ['credentials add'],
      summary: 'Create a credential; its secret is shown once.',
      flags: [
        {
          name: 'name',
          type: 'text',
          value: 'NAME',
          summary:
            'Name of the person, team or program that uses the credential. The history shows it as the author of changes.',
        },
        {
          name: 'scopes',
          type: 'list',
          value: 'A,B',
          summary:
            'Permissions of the new credential (default: the same as your own). The scopes are admin, ' +
            'peers.read, peers.write, services.read, services.write, credentials.read, credentials.write, ' +
            'audit.read, history.read and cluster.sync.',
        },
        {
          name: 'update-config',
          type: 'boolean',
          summary:
            'Save the new credential to the CLI configuration and use it from now on. The secret is not shown.',
        },
      ],
      examples: [
        {
          line: 'arctic credentials create --name monitoring --scopes peers.read,services.read',
          says: 'a read-only client',
        },
        {
          line: 'arctic credentials create --name auditor --scopes audit.read',
          says: 'a client that only exports the history, without the license',
        },
        {
          line: 'arctic credentials create --update-config --recovery-token-file /etc/arctic/recovery.token',
          says: "on an agent's host, recover from lost or revoked credentials",
        },
      ],
      json: { anyOf: [{ api: 'NewCredential' }, { api: 'NewCredential', without: ['client_secret'] }] },
      load: async () => (await import('../commands/credentials.ts')).create,
    },
    {
      name: 'credentials token',
      summary: 'Print an access token of your credential, for curl or a script.',
      description:
        'The token is valid on every full member for one hour. Only a token with the single scope ' +
        'cluster.sync may be sent to another host in plain HTTP. The agent revokes any other.',
      flags: [
        {
          name: 'scopes',
          type: 'list',
          value: 'A,B',
          summary: 'Permissions of the token (default: cluster.sync).',
        },
      ],
      examples: [
        { line: 'arctic credentials token', says: 'a token that can only trigger a sync' },
        {
          line: 'arctic credentials token --scopes services.read',
          says: 'a token for HTTPS that reads services',
        },
      ],
      refuses: ['peer'],
      json: { api: 'TokenAnswer' },
      load: async () => (await import('../commands/credentials.ts')).token,
    },
    {
      name: 'credentials rename',
      changes: true,
      summary: 'Rename a credential. The new name also appears in the history of past changes.',
      args: [CREDENTIAL, { name: 'NAME', required: true, summary: 'The new name.' }],
      examples: [
        {
          line: 'arctic credentials rename london-admin network-team',
          says: 'rename the first credential',
        },
      ],
      json: { api: 'Credential' },
      load: async () => (await import('../commands/credentials.ts')).rename,
    },
    {
      name: 'credentials revoke',
      changes: true,
      aliases: ['credentials delete', 'credentials rm'],
      summary: 'Revoke a credential.',
      args: [CREDENTIAL],
      examples: [
        {
          line: 'arctic credentials revoke monitoring --yes',
          says: 'its access tokens stop working immediately',
        },
      ],
      json: { schema: 'REVOKED' },
      load: async () => (await import('../commands/credentials.ts')).revoke,
    },
    {
      name: 'credentials rotate',
      changes: true,
      summary: "Replace the secret of the cluster's first (shared) credential.",
      description:
        'Replaces the secret of the shared credential, which is the admin credential that was created ' +
        'along with the cluster. The new secret is shown only once. The old secret stays valid for 24 ' +
        'hours.',
      flags: [
        {
          name: 'update-config',
          type: 'boolean',
          summary: 'Save the new secret in the CLI configuration instead of showing it.',
        },
      ],
      examples: [
        { line: 'arctic credentials rotate --update-config', says: 'rotate and use the new secret' },
      ],
      json: {
        anyOf: [{ api: 'RotatedCredential' }, { api: 'RotatedCredential', without: ['client_secret'] }],
      },
      load: async () => (await import('../commands/credentials.ts')).rotate,
    },
  ],
};
