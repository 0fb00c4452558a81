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
        'Checks the host, and asks whether to create a cluster or join one. Setup shows a summary in ' +
        'which you can change each default. Setup then starts the agent, creates a service and checks it. ' +
        'Esc returns to the previous question, and an interrupted setup resumes when you run it again. ' +
        'Every question has a flag. In scripts, use --unattended to accept the same defaults without ' +
        'prompts. An unattended setup replaces a peer, prints an invitation or runs a test only if you ' +
        'give the corresponding flag. Exit code 6 means that the host is set up but the service does not ' +
        'work. Use --yes without --unattended only in existing scripts. That mode keeps the older ' +
        "defaults (plain HTTP, an open cluster and the 'tcp' transport), and exits with code 6 only if a " +
        'requested test fails.',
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
