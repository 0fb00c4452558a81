import type { Group } from '../command.ts';

export const LOG: Group = {
  name: 'log',
  summary: "Check this host's event log database.",
  commands: [
    {
      name: 'log verify',
      actsOn: 'this host',
      summary: 'Check that the event log is complete and unaltered.',
      description:
        "Reads the agent's database on this host, or another with --db. The agent may be running or " +
        'stopped. By default it checks the newest thousand events, the end of every chain and the signed ' +
        'checkpoints. --full checks every event, every signature and the file itself. If it finds an ' +
        'error, it prints the log position and a fix, and exits with code 3.',
      flags: [
        {
          name: 'db',
          type: 'text',
          value: 'FILE',
          summary: "Database to check instead of this host's.",
          completes: 'file',
        },
        { name: 'full', type: 'boolean', summary: 'Check every event, not only the newest.' },
      ],
      examples: [
        { line: 'arctic log verify', says: 'run the checks that the agent runs at startup' },
        {
          line: 'arctic log verify --full --db /backup/arctic.db',
          says: 'check every event in a copy of the database',
        },
      ],
      standalone: true,
      json: { schema: 'LOG_VERIFIED' },
      load: async () => (await import('../commands/log.ts')).verify,
    },
  ],
};
