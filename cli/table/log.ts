import type { Group } from '../command.ts';

export const LOG: Group = {
  name: 'log',
  summary: 'The database of the event log on this host.',
  commands: [
    {
      name: 'log verify',
      actsOn: 'this host',
      summary: 'Check that the event log is whole and was not altered.',
      description:
        "Reads the agent's database on this host, or another with --db. The agent may be running or stopped. " +
        "Without --full it makes the agent's start-up checks: the newest thousand events, the end of every " +
        'chain and the signed checkpoints. With --full it checks every event, link, signature and cosigned ' +
        'checkpoint, and the file itself, in constant memory. The first fault is reported with its position ' +
        'and remedy, and exit code 3.',
      flags: [
        {
          name: 'db',
          type: 'text',
          value: 'FILE',
          summary: "Database to check instead of this host's.",
          completes: 'file',
        },
        { name: 'full', type: 'boolean', summary: 'Every event, not only the newest.' },
      ],
      examples: [
        { line: 'arctic log verify', says: "the agent's start-up checks" },
        { line: 'arctic log verify --full --db /backup/arctic.db', says: 'every event of a copy' },
      ],
      standalone: true,
      json: { schema: async () => (await import('../json/history.ts')).LOG_VERIFIED },
      load: async () => (await import('../commands/log.ts')).verify,
    },
  ],
};
