import type { Group } from '../command.ts';

export const BACKUP: Group = {
  name: 'backup',
  summary: "Back up this host's event log and private key to a file.",
  commands: [
    {
      name: 'backup',
      actsOn: 'this host',
      summary: "Back up this host's event log and private key to a file.",
      description:
        'Writes a compressed archive that only its owner can read. The archive contains the event log, ' +
        "the host's private key, the trusted license keys, the settings and the API certificate. You do " +
        "not need to stop the agent. Run the command as root on the agent's host.",
      args: [{ name: 'FILE', required: true, summary: 'Archive to write.', completes: 'file' }],
      examples: [{ line: 'arctic backup /var/backups/arctic.tar.gz --yes', says: 'replace the last backup' }],
      json: { schema: 'BACKUP' },
      load: async () => (await import('../commands/backup.ts')).backup,
    },
  ],
};

export const RESTORE: Group = {
  name: 'restore',
  summary: 'Replace the event log of this host with a backup.',
  commands: [
    {
      name: 'restore',
      actsOn: 'this host',
      summary: 'Replace the event log of this host with a backup.',
      description:
        "Verifies a backup and restores it. The host's current event log and key are kept in a separate " +
        'directory. The command stops and restarts the agent with systemd. If the agent runs outside ' +
        'systemd, stop it first. On a new machine, the command also restores the settings and the API ' +
        'certificate, and creates a credential for you. After the restore, the agent is read-only until ' +
        'it has fetched its missing events from the other members. If some members are permanently lost, ' +
        "run 'arctic cluster resume'.",
      args: [
        { name: 'FILE', required: true, summary: "Archive written by 'arctic backup'.", completes: 'file' },
      ],
      flags: [
        {
          name: 'unit',
          negated: true,
          type: 'boolean',
          summary: 'Skip installing and starting the systemd unit (applies only to a new machine).',
        },
      ],
      examples: [
        {
          line: 'arctic restore /var/backups/arctic.tar.gz',
          says: 'recover from a damaged database, or move to a new machine',
        },
      ],
      json: { schema: 'RESTORED' },
      load: async () => (await import('../commands/restore.ts')).restore,
    },
  ],
};

export const DEBUG: Group = {
  name: 'debug',
  summary: 'Collect diagnostics for a support ticket.',
  commands: [
    {
      name: 'debug bundle',
      summary: 'Write an archive of diagnostics for a support ticket, without secrets.',
      description:
        "Collects versions, the systemd unit, the agent's log, addresses, kernel routes and tables, " +
        "peers, services, routes, events, metrics and the output of 'arctic doctor'. Works while the " +
        'agent is down.',
      flags: [
        {
          name: 'file',
          type: 'text',
          value: 'FILE',
          summary: 'Archive to write (default: arctic-debug-TIME.tar.gz in the current directory).',
          completes: 'file',
        },
        {
          name: 'for',
          type: 'text',
          value: 'TIME',
          summary:
            'Turn on detailed logging for this long, such as 5m, before the archive is written. Reproduce the problem during that time.',
        },
      ],
      examples: [
        { line: 'arctic debug bundle', says: 'now' },
        {
          line: 'arctic debug bundle --for 5m --file /tmp/ticket.tar.gz',
          says: 'with five minutes of detailed logs',
        },
      ],
      json: { schema: 'BUNDLE' },
      load: async () => (await import('../commands/debug.ts')).bundle,
    },
  ],
};
