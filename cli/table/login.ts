import type { Group } from '../command.ts';

export const LOGIN: Group = {
  name: 'login',
  summary: 'Log in to manage a cluster from this machine.',
  commands: [
    {
      name: 'login',
      refuses: ['url', 'peer', 'token', 'recovery-token', 'recovery-token-file'],
      summary: 'Log in to an agent, and save the credential on this machine.',
      description:
        'Saves a credential on this machine. You do not need root or a local agent. To get a complete ' +
        "login command, run 'arctic credentials create' on a member. If the system does not trust the " +
        "agent's certificate, you must confirm the certificate before the secret is sent. The CLI then " +
        'pins that certificate. The secret is read from a hidden prompt, stdin or a file. If you omit ' +
        '--client-id, the CLI keeps using the credential that it has already saved.',
      args: [{ name: 'URL', required: true, summary: 'The agent: HOST, HOST:PORT or a URL.' }],
      flags: [
        { name: 'client-id', type: 'text', value: 'ID', summary: 'The credential (cli_...).' },
        {
          name: 'secret-file',
          type: 'text',
          value: 'FILE',
          summary: 'Read the secret from this file.',
          completes: 'file',
        },
        {
          name: 'credentials-file',
          type: 'text',
          value: 'FILE',
          summary:
            "Read the client ID and secret from a file that contains the output of 'arctic credentials create --json'.",
          completes: 'file',
        },
        {
          name: 'fingerprint',
          type: 'text',
          value: 'SHA256',
          summary:
            "Accept the agent's certificate without a prompt if it has this fingerprint, and refuse any " +
            'other certificate. Scripts need this flag, because --yes does not skip the certificate prompt.',
        },
      ],
      examples: [
        {
          line: 'arctic login 10.2.0.10',
          says: 'confirm the certificate, then enter the ID and the secret',
        },
        {
          line: 'arctic login 10.2.0.10 --credentials-file ci.json --fingerprint "$FINGERPRINT"',
          says: 'in a script',
        },
      ],
      json: { schema: 'LOGGED_IN' },
      load: async () => (await import('../commands/login.ts')).login,
    },
  ],
};

export const LOGOUT: Group = {
  name: 'logout',
  summary: 'Forget a cluster and its credential on this machine.',
  commands: [
    {
      name: 'logout',
      actsOn: 'this host',
      summary: 'Forget a cluster and its credential on this machine.',
      description:
        "Deletes a cluster's saved secret, access token and pinned certificates from this machine. The " +
        'command also deletes any backup copies of the CLI configuration that contain the credential. ' +
        "The credential stays valid until you run 'arctic credentials revoke'.",
      args: [
        {
          name: 'CLUSTER',
          required: false,
          summary: 'Id or name (default: the current cluster).',
          completes: 'cluster',
        },
      ],
      examples: [{ line: 'arctic logout', says: 'forget the current cluster' }],
      json: { schema: 'LOGGED_OUT' },
      load: async () => (await import('../commands/config.ts')).logout,
    },
  ],
};
