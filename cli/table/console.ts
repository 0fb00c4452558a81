import type { Group } from '../command.ts';

export const CONSOLE: Group = {
  name: 'console',
  summary: 'Print a sign-in URL for the web console.',
  commands: [
    {
      name: 'console',
      summary: 'Print a URL that signs a browser in to the console.',
      description:
        'Prints a URL that signs a browser in to the read-only web console. The URL works once, and ' +
        'expires after five minutes. The browser stays signed in for one hour, or until your credential ' +
        "is revoked, and can read whatever your credential can read. To see another member's log in the " +
        'console, add --peer.',
      examples: [
        { line: 'arctic console', says: "open the default peer's console" },
        { line: 'arctic console --url https://10.0.0.2:8080', says: "open another agent's console" },
      ],
      json: { schema: 'SIGN_IN_LINK' },
      load: async () => (await import('../commands/console.ts')).signInLink,
    },
  ],
};
