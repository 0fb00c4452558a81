import type { Group } from '../command.ts';

export const CLUSTER: Group = {
  name: 'cluster',
  summary: 'Inspect and manage the cluster.',
  commands: [
    {
      name: 'cluster identity',
      summary: 'Show which cluster an agent belongs to (needs no credentials).',
      examples: [{ line: 'arctic cluster identity --url http://10.0.0.2:8080', says: 'query another agent' }],
      json: { api: 'ClusterIdentity' },
      load: async () => (await import('../commands/cluster.ts')).identity,
    },
    {
      name: 'cluster status',
      summary: 'Show the replication state of each peer.',
      examples: [
        { line: 'arctic cluster status', says: 'show the state, lag, log head and digest of every peer' },
      ],
      json: { api: 'ClusterStatus' },
      load: async () => (await import('../commands/cluster.ts')).status,
    },
    {
      name: 'cluster sync',
      summary: 'Sync with the other peers and reapply the desired state now.',
      examples: [{ line: 'arctic cluster sync', says: 'sync without waiting for the next heartbeat' }],
      json: { api: 'Triggered' },
      load: async () => (await import('../commands/cluster.ts')).sync,
    },
    {
      name: 'cluster close',
      changes: true,
      summary: 'Require new hosts to have an invitation.',
      description:
        "A new host then needs a token from 'arctic peers invite', unless an operator adds it by running " +
        "'arctic peers add' on a member. Members and traffic are not affected. All members must run " +
        'v1.5.0 or later.',
      examples: [
        { line: 'arctic cluster close', says: 'close the cluster before you share an audit export' },
      ],
      json: { api: 'Admission' },
      load: async () => (await import('../commands/invitations.ts')).close,
    },
    {
      name: 'cluster open',
      changes: true,
      summary: 'Let any host that has the license join.',
      examples: [{ line: 'arctic cluster open --yes', says: "undo 'cluster close'" }],
      json: { api: 'Admission' },
      load: async () => (await import('../commands/invitations.ts')).open,
    },
    {
      name: 'cluster lock',
      summary: 'Show who holds the cluster lock.',
      examples: [{ line: 'arctic cluster lock', says: "show the lock that 'compose apply' holds, if any" }],
      json: { api: 'LockAnswer' },
      load: async () => (await import('../commands/cluster.ts')).lock,
    },
    {
      name: 'cluster unlock',
      changes: true,
      summary: 'Break the cluster lock.',
      description:
        'Breaks the cluster lock. Use this command only if the process that holds the lock has stopped. ' +
        'If that process is still running, its remaining changes are refused. The lock also expires by ' +
        'itself.',
      examples: [{ line: 'arctic cluster unlock --yes', says: 'break a stuck lock' }],
      json: { schema: 'UNLOCKED' },
      load: async () => (await import('../commands/cluster.ts')).unlock,
    },
    {
      name: 'cluster resume',
      changes: true,
      summary: 'Let a restored host accept changes without waiting for lost members.',
      description:
        "A restored host is read-only until the other members have responded; 'arctic status' lists those " +
        'that have not. Use this command only if those members are permanently lost. If one of them ' +
        "returns with events that this host wrote after the backup, this host's history forks into two " +
        'conflicting versions.',
      examples: [{ line: 'arctic cluster resume', says: 'after a branch is permanently lost' }],
      json: { api: 'Resumed' },
      load: async () => (await import('../commands/cluster.ts')).resume,
    },
    {
      name: 'cluster rewind',
      changes: true,
      summary: "Resolve a fork in this host's history.",
      description:
        'If a host is reverted to a snapshot and then changed, its history forks. This command lists the ' +
        'changes made since the revert, discards them, and restarts the agent. The agent then fetches its ' +
        'history from the other members. Discarded peer removals, role restrictions and credential ' +
        'revocations are applied again. All members keep a record of the rewind, and the old event log ' +
        'stays in DATA_DIR. Limited members that received the discarded changes rewind automatically. A ' +
        'rewind resets open connections.',
      flags: [
        {
          name: 'members',
          type: 'boolean',
          summary:
            "Keep this host's version of the history, and discard the other members' version. This host must be the only full member.",
        },
        {
          name: 'dry-run',
          type: 'boolean',
          summary: 'List the changes that would be discarded, and change nothing.',
        },
        {
          name: 'repeat',
          negated: true,
          type: 'boolean',
          summary:
            'Do not repeat the peer removals, role restrictions and credential revocations from the discarded history.',
        },
      ],
      examples: [
        { line: 'arctic cluster rewind', says: 'resolve the condition own-history-forked' },
        {
          line: 'arctic cluster rewind --members --dry-run',
          says: 'list the changes that the members would lose',
        },
      ],
      json: { anyOf: [{ api: 'Rewound' }, { api: 'RewindPlan' }] },
      load: async () => (await import('../commands/rewind.ts')).rewind,
    },
    {
      name: 'cluster init',
      changes: true,
      summary: 'Initialize the cluster record.',
      flags: [{ name: 'force', type: 'boolean', summary: 'Initialize it even if it exists.' }],
      examples: [{ line: 'arctic cluster init --force', says: 'initialize it again' }],
      json: { api: 'InitAnswer' },
      load: async () => (await import('../commands/cluster.ts')).init,
    },
  ],
};
