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
        "Checks the event log in this host's database, whether or not the agent is running. To check a " +
        'different database, use --db. By default, the command checks the newest 1,000 events, the ' +
        'latest signature of each peer, and the signed checkpoints. To check every event, every ' +
        'signature and the database file itself, use --full. If the command finds an error, it prints ' +
        'the log position and a fix, and exits with code 3.',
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
