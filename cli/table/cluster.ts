import type { Group } from '../command.ts';

export const CLUSTER: Group = {
  name: 'cluster',
  summary: 'The cluster as a whole.',
  commands: [
    {
      name: 'cluster identity',
      summary: 'Show which cluster an agent belongs to (needs no credentials).',
      examples: [{ line: 'arctic cluster identity --url http://10.0.0.2:8080', says: 'of another agent' }],
      json: { api: 'ClusterIdentity' },
      load: async () => (await import('../commands/cluster.ts')).identity,
    },
    {
      name: 'cluster status',
      summary: 'Show the replication state of each peer.',
      examples: [{ line: 'arctic cluster status', says: 'state, lag, log head and digest of every peer' }],
      json: { api: 'ClusterStatus' },
      load: async () => (await import('../commands/cluster.ts')).status,
    },
    {
      name: 'cluster sync',
      summary: 'Run a gossip round and a full pass of every reconciler now.',
      examples: [{ line: 'arctic cluster sync', says: 'instead of waiting for the next heartbeat' }],
      json: { api: 'Triggered' },
      load: async () => (await import('../commands/cluster.ts')).sync,
    },
    {
      name: 'cluster close',
      changes: true,
      summary: 'Require an invitation from new hosts.',
      description:
        "A new host then needs a token from 'arctic peers invite', or an operator must add it on a member. " +
        'Members and traffic are not affected. All members must run v1.5.0 or later.',
      examples: [{ line: 'arctic cluster close', says: 'before you hand out an audit export' }],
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
      examples: [{ line: 'arctic cluster lock', says: "the lease that 'compose apply' holds, if any" }],
      json: { api: 'LockAnswer' },
      load: async () => (await import('../commands/cluster.ts')).lock,
    },
    {
      name: 'cluster unlock',
      changes: true,
      summary: 'Break the cluster lock.',
      description:
        'Breaks the cluster lock. Use it only when the holder has stopped. If the holder still runs, its further ' +
        'changes are refused. The lock also expires by itself.',
      examples: [{ line: 'arctic cluster unlock --yes', says: 'break a stuck lock' }],
      json: { schema: 'UNLOCKED' },
      load: async () => (await import('../commands/cluster.ts')).unlock,
    },
    {
      name: 'cluster resume',
      changes: true,
      summary: 'Let a restored host accept changes without the members that are gone.',
      description:
        "A restored host refuses changes until its members have answered, and 'arctic status' names the silent ones. Use this " +
        'command only if those are permanently lost. If one returns with newer events of this host, the history forks.',
      examples: [{ line: 'arctic cluster resume', says: 'a branch is gone for good' }],
      json: { api: 'Resumed' },
      load: async () => (await import('../commands/cluster.ts')).resume,
    },
    {
      name: 'cluster rewind',
      changes: true,
      summary: "End a fork of this host's own history.",
      description:
        'A host that was changed after its return to a snapshot has two histories. This command lists the changes made since ' +
        'that return, drops them, and restarts the agent, which then fetches the history that the members hold. Dropped removals, ' +
        'limits and revocations are made again. All members keep a record of the rewind, and the former log stays in DATA_DIR. ' +
        'Limited members that hold the dropped changes rewind by themselves. A rewind resets open connections.',
      flags: [
        {
          name: 'members',
          type: 'boolean',
          summary: "Keep this host's history, and drop that of the members. Only on the only full member.",
        },
        {
          name: 'dry-run',
          type: 'boolean',
          summary: 'List the changes that would be dropped, and change nothing.',
        },
        {
          name: 'repeat',
          negated: true,
          type: 'boolean',
          summary: 'Do not make the dropped removals, limits and revocations again.',
        },
      ],
      examples: [
        { line: 'arctic cluster rewind', says: "when 'arctic doctor' reports own-history-forked" },
        { line: 'arctic cluster rewind --members --dry-run', says: 'see the changes of the other history' },
      ],
      json: { anyOf: [{ api: 'Rewound' }, { api: 'RewindPlan' }] },
      load: async () => (await import('../commands/rewind.ts')).rewind,
    },
    {
      name: 'cluster init',
      changes: true,
      summary: 'Initialise the cluster record.',
      flags: [{ name: 'force', type: 'boolean', summary: 'Initialise it even if it exists.' }],
      examples: [{ line: 'arctic cluster init --force', says: 'initialise it again' }],
      json: { api: 'InitAnswer' },
      load: async () => (await import('../commands/cluster.ts')).init,
    },
  ],
};
