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
        'Sets up this host. Setup checks the host, asks whether to connect offices or join a cluster, and ' +
        'shows a summary in which you can change each setting. It then starts the agent, connects the ' +
        'site or creates a one-way service, and checks the result. Press Esc to return to the previous question. If setup is ' +
        'interrupted, run it again to resume. In scripts, use --unattended to accept the defaults, and ' +
        'use flags to change them. The exit code is 6 if the host was set up but its site or service does not ' +
        'work.',
      flags: SETUP_FLAGS,
      retiredFlags: ['tls-self-signed', 'no-tls'],
      examples: [
        { line: 'arctic setup', says: 'the first host' },
        { line: 'arctic setup --join TOKEN', says: 'each additional host' },
        { line: 'arctic setup --unattended --connect-sites', says: 'the head office, from a script' },
        { line: 'arctic setup --unattended --join-file token', says: 'a branch, from a script' },
        {
          line: 'arctic setup --unattended --join-file token --dest-cidr 10.2.0.0/16',
          says: 'a one-way service, from a script',
        },
      ],
      json: { schema: 'SETUP' },
      load: async () => (await import('../setup/foreground.ts')).setupOrForeground,
    },
  ],
};
