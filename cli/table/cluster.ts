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
      summary: 'Show how far each peer has followed the log.',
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
      summary: 'Require an invitation from new hosts.',
      description:
        "The license alone no longer admits a host: it needs a token from 'arctic peers invite', or an operator adds it on " +
        'a member. Members and traffic are not affected. All members must run v1.5.0 or later.',
      examples: [{ line: 'arctic cluster close', says: 'before you hand out an audit export' }],
      json: { api: 'Admission' },
      load: async () => (await import('../commands/invitations.ts')).close,
    },
    {
      name: 'cluster open',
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
      summary: 'Break the cluster lock.',
      description:
        'Breaks the cluster lock. Use it only when the holder is gone: the lease expires by itself, and the ' +
        'further changes of a running holder are refused.',
      examples: [{ line: 'arctic cluster unlock --yes', says: 'break a stuck lock' }],
      json: { schema: async () => (await import('../json/deletions.ts')).UNLOCKED },
      load: async () => (await import('../commands/cluster.ts')).unlock,
    },
    {
      name: 'cluster resume',
      summary: 'Let a restored host accept changes when no member is left.',
      description:
        'A restored host refuses changes until a member has returned the events that it wrote after the backup. Use this ' +
        'command only when all other members are lost for good: if one returns with such events, the history forks.',
      examples: [{ line: 'arctic cluster resume', says: 'after restoring the last host of a cluster' }],
      json: { api: 'Resumed' },
      load: async () => (await import('../commands/cluster.ts')).resume,
    },
    {
      name: 'cluster init',
      summary: 'Initialise the cluster record.',
      flags: [{ name: 'force', type: 'boolean', summary: 'Initialise it even if it exists.' }],
      examples: [{ line: 'arctic cluster init --force', says: 'initialise it again' }],
      json: { api: 'InitAnswer' },
      load: async () => (await import('../commands/cluster.ts')).init,
    },
  ],
};
