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
        'question, and an interrupted setup resumes. Every question has a flag. --unattended asks nothing and ' +
        'takes the defaults, but it replaces no peer, prints no invitation and runs no test without a flag. Exit ' +
        'code 6 if the host is set up but the service does not work. --yes alone asks nothing either, but its ' +
        'defaults are plain HTTP, an open cluster and tcp, and only a test that you requested gives that code.',
      flags: SETUP_FLAGS,
      examples: [
        { line: 'arctic setup', says: 'the first host' },
        { line: 'arctic setup --join TOKEN', says: 'every further host' },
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
