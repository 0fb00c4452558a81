import type { Group } from '../command.ts';
import { SETUP_FLAGS } from './setup-flags.ts';

export const SETUP: Group = {
  name: 'setup',
  summary: 'Set up this host as a peer, step by step.',
  commands: [
    {
      name: 'setup',
      changes: true,
      actsOn: 'this host',
      summary: 'Set up this host as a peer, step by step.',
      description:
        'Checks the host, and asks whether it starts a cluster or joins one. You can change each default in a ' +
        'summary. Setup then starts the agent, creates a service and checks it. Esc returns to the previous ' +
        'question, and an interrupted setup resumes. Every question has a flag. In scripts, use --unattended: it ' +
        'takes the same defaults without prompts. It replaces a peer, prints an invitation or runs a test only if a flag asks for that. Exit ' +
        'code 6 means that the host is set up but the service does not work. --yes without --unattended is for existing scripts: it keeps the older ' +
        'defaults (plain HTTP, an open cluster and tcp), and exits with code 6 only if a requested test fails.',
      flags: SETUP_FLAGS,
      examples: [
        { line: 'arctic setup', says: 'the first host' },
        { line: 'arctic setup --join TOKEN', says: 'each additional host' },
        { line: 'arctic setup --unattended', says: 'the first host, from a script' },
        {
          line: 'arctic setup --unattended --join-file token --dest-cidr 10.2.0.0/16',
          says: 'a branch, from a script',
        },
      ],
      json: { schema: 'SETUP' },
      load: async () => (await import('../setup/foreground.ts')).setupOrForeground,
    },
  ],
};
