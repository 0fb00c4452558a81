import type { Group } from '../command.ts';

export const CONSOLE: Group = {
  name: 'console',
  summary: 'Print a sign-in link for the web console.',
  commands: [
    {
      name: 'console',
      summary: 'Print a link that signs a browser in to the console.',
      description:
        'The link works once, within five minutes. The browser gets the read scopes of your credential for one ' +
        "hour, or until you revoke the credential. With --peer the console shows that host's log.",
      examples: [
        { line: 'arctic console', says: "open the default peer's console" },
        { line: 'arctic console --url https://10.0.0.2:8080', says: "open another agent's console" },
      ],
      json: { schema: 'SIGN_IN_LINK' },
      load: async () => (await import('../commands/console.ts')).signInLink,
    },
  ],
};
