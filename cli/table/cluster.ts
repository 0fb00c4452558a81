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
      summary: 'Exchange changes with the other peers now, and reapply the configuration.',
      examples: [{ line: 'arctic cluster sync', says: 'sync without waiting for the next heartbeat' }],
      json: { api: 'Triggered' },
      load: async () => (await import('../commands/cluster.ts')).sync,
    },
    {
      name: 'cluster close',
      changes: true,
      summary: 'Stop other clusters from adding this new host.',
      description:
        'For 24 hours after its bootstrap, a host without peers, invitations, services or sites is unclaimed: any ' +
        "cluster with the same license can add it with 'arctic peers add'. This command ends that time " +
        'early. Every other cluster is always closed.',
      examples: [{ line: 'arctic cluster close', says: 'on a first host whose license others have' }],
      json: { api: 'Admission' },
      load: async () => (await import('../commands/invitations.ts')).close,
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
        "Releases the lock that 'arctic compose apply' holds while it changes the cluster. Use this " +
        'command only if the apply was interrupted. If the apply is still running, its remaining changes ' +
        'are refused. An abandoned lock also expires automatically.',
      examples: [{ line: 'arctic cluster unlock --yes', says: 'break a stuck lock' }],
      json: { schema: 'UNLOCKED' },
      load: async () => (await import('../commands/cluster.ts')).unlock,
    },
    {
      name: 'cluster resume',
      changes: true,
      summary: 'After a restore from a backup, stop waiting for members that are permanently offline.',
      description:
        'After you restore a host from a backup, the host is read-only until every other member has ' +
        'reconnected. This command ends the wait, so that the host accepts changes again. Use it only if ' +
        "the missing members are permanently gone ('arctic status' lists them). If a missing member " +
        'returns later with changes that are newer than the backup, the host ends up with two ' +
        'conflicting histories, called a fork. The command also gives up an unfinished join, if the ' +
        'inviting host is unreachable.',
      examples: [{ line: 'arctic cluster resume', says: 'after a branch is permanently lost' }],
      json: { api: 'Resumed' },
      load: async () => (await import('../commands/cluster.ts')).resume,
    },
    {
      name: 'cluster rewind',
      changes: true,
      summary: "Resolve two conflicting versions of this host's history (a fork).",
      description:
        "Resolves a fork: two conflicting versions of one host's history. A fork happens when you revert " +
        'a host to a snapshot and then change the configuration on that host. The command lists the ' +
        'changes that you made after the revert, and discards them. The agent then restarts, which ' +
        'resets open connections, and fetches its history from the other members. If a discarded change ' +
        'restricted access, that change is applied again. Examples are a removed peer, a revoked ' +
        "credential, a deleted route, and a service that was set to 'reject'. " +
        'Limited members that received the discarded changes also discard them. Every member records the ' +
        'rewind, and the old event log stays in DATA_DIR.',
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
            "Also discard the changes that restricted access, such as a removed peer, a revoked credential, a deleted route or 'reject'. By default, the rewind applies those changes again.",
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
      summary: "Add a 'cluster.initialised' event to the log (does not create or reset a cluster).",
      description:
        "Adds a 'cluster.initialised' event to the log, and changes nothing else. The cluster keeps its ID, " +
        "members, services and credentials. You do not normally need this command. To create a cluster, run 'arctic setup'.",
      flags: [
        {
          name: 'force',
          type: 'boolean',
          summary:
            'Add the event. Without this flag, the command only reports that the cluster is already initialized.',
        },
      ],
      examples: [{ line: 'arctic cluster init --force', says: 'add the event to the log' }],
      json: { api: 'InitAnswer' },
      load: async () => (await import('../commands/cluster.ts')).init,
    },
  ],
};
