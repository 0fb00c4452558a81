import { PROJECTION_NAMES } from '../../projections/projection-names.ts';
import type { Flag, Group } from '../command.ts';

export const DB: Flag = {
  name: 'db',
  type: 'text',
  value: 'FILE',
  summary:
    'Read from a file instead of a running agent. The file can be an audit bundle, an audit export, a backup, or a copy of arctic.db (copy arctic.db-wal too).',
  completes: 'file',
};

export const TIMES =
  'WHEN is a position in the log, or a time: 10m, 2h, yesterday, 08:31, 2026-03-01, ' +
  '2026-03-01T12:00:00+01:00. A time without a zone is UTC. If a range ends at a date, it includes ' +
  'that whole day. If it ends at HH:MM, it includes that whole minute.';
export const SINCE: Flag = {
  name: 'since',
  type: 'text',
  value: 'WHEN',
  summary: 'Start at this log position or time.',
};
export const UNTIL: Flag = {
  name: 'until',
  type: 'text',
  value: 'WHEN',
  summary: 'End at this log position or time.',
};
export const EFFECTIVE: Flag = {
  name: 'effective',
  type: 'boolean',
  summary:
    'Select changes by the time when they reached the host that you query. By default, changes are selected by the time when they were made.',
};
export const ALL_MEMBERS: Flag = {
  name: 'all',
  type: 'boolean',
  summary: 'Query every member. The exit code is 4 if any member does not respond.',
};

export const RECENT: Flag = {
  ...SINCE,
  summary: 'Show changes since this time or log position (default: the last hour).',
};
export const ACTOR: Flag = {
  name: 'actor',
  type: 'text',
  value: 'NAME',
  summary:
    "Show only the events of one author. Give the name or ID of a credential or peer. Use 'system' " +
    "for Arctic's automatic actions, or 'recovery' for changes made with the recovery token.",
};

const FILTERS: readonly Flag[] = [
  { name: 'type', type: 'text', value: 'TYPE', summary: 'Only this type, e.g. service.created.' },
  ACTOR,
  {
    name: 'origin',
    type: 'text',
    value: 'PEER',
    summary: 'Only events that this peer wrote.',
    completes: 'peer',
  },
  {
    name: 'entity',
    type: 'text',
    value: 'NAME',
    summary:
      'Show only the events about one object. Give the name or ID of a service, peer or credential, or ' +
      'give a route as SERVICE/NUMBER. For a service, the events of its routes are included.',
  },
];

export const EVENTS: Group = {
  name: 'events',
  aliases: ['event'],
  summary: "Read a host's event log.",
  commands: [
    {
      name: 'events list',
      aliases: ['events ls'],
      summary: 'List events, oldest first.',
      description:
        'Lists the events in the log of one host, in the order of their arrival. Times in --since and ' +
        `--until refer to when a change was made. ${TIMES}`,
      flags: [
        { name: 'after', type: 'integer', value: 'POSITION', summary: 'Only events after this position.' },
        SINCE,
        UNTIL,
        EFFECTIVE,
        ...FILTERS,
        {
          name: 'limit',
          short: 'n',
          type: 'integer',
          value: 'N',
          summary: 'Maximum number of events to show (default: all).',
        },
        DB,
      ],
      examples: [
        { line: 'arctic events list --entity web --since 2h', says: 'recent events of a service' },
        { line: 'arctic events list --type peer.removed --json', says: 'who removed a peer, and when' },
      ],
      json: { api: 'ListedEvent', list: true },
      load: async () => (await import('../commands/events.ts')).list,
    },
    {
      name: 'events get',
      aliases: ['events show'],
      summary: 'Show one event in full.',
      args: [{ name: 'EVENT', required: true, summary: 'Position in the log, or event id (evt_...).' }],
      flags: [DB],
      examples: [
        { line: 'arctic events get 4711', says: "the event at a position of 'arctic events list'" },
        {
          line: 'arctic events get evt_01JD0000000000000000000000',
          says: 'its data, actor, hash and signature',
        },
      ],
      json: { api: 'EventWithOutcome' },
      load: async () => (await import('../commands/events.ts')).get,
    },
    {
      name: 'events tail',
      summary: 'Show the newest events, and follow them with -f.',
      flags: [
        {
          name: 'follow',
          short: 'f',
          type: 'boolean',
          summary: 'Print new events as they arrive, until interrupted.',
        },
        {
          name: 'lines',
          short: 'n',
          type: 'integer',
          value: 'N',
          summary: 'Number of past events to show (default 20).',
        },
        {
          name: 'after',
          type: 'integer',
          value: 'POSITION',
          summary: 'Start after this log position, for example to continue where an earlier run stopped.',
        },
        SINCE,
        {
          name: 'cursor-file',
          type: 'text',
          value: 'FILE',
          completes: 'file',
          summary:
            'Record the position of the last printed event in FILE, so that the next run continues from that ' +
            'position. If FILE already has a position, the flags --after and --lines are ignored.',
        },
        {
          name: 'without-license',
          type: 'boolean',
          summary: 'For events that contain the license, omit the event data.',
        },
        ...FILTERS,
      ],
      examples: [
        { line: 'arctic events tail -f', says: 'watch what happens' },
        { line: 'arctic events tail -f --after 4711', says: 'resume after the last event shown' },
        { line: 'arctic events tail -n 5 --type reconcile.failed', says: 'the last five failures' },
        {
          line: 'arctic events tail -f --json --without-license --cursor-file cursor',
          says: 'feed a log system without a gap',
        },
      ],
      json: { lines: { api: 'ListedEvent' } },
      load: async () => (await import('../commands/events.ts')).tail,
    },
  ],
};

export const REPLAY: Group = {
  name: 'replay',
  summary: 'Show the configuration at any time in the past.',
  commands: [
    {
      name: 'replay',
      summary: 'Show the configuration as it was at an earlier time or log position.',
      description:
        'Shows the configuration as it was at an earlier time or log position. The command reads the ' +
        'event log of a running agent, or a copy of the log that you give with --db. The result includes ' +
        `all changes that were made up to that point. ${TIMES}`,
      flags: [
        {
          name: 'until',
          type: 'text',
          value: 'WHEN',
          summary: 'Position in the log, or a time (default: now).',
        },
        {
          name: 'projection',
          type: 'text',
          value: 'NAME',
          summary: 'Show only this part of the configuration.',
          choices: PROJECTION_NAMES,
        },
        {
          name: 'diff-with',
          type: 'text',
          value: 'WHEN',
          summary:
            'Show what has changed since WHEN, and the event that caused each change. The comparison ends now, or at the time given with --until.',
        },
        {
          name: 'compose',
          type: 'boolean',
          summary: "Print the configuration as a cluster.yaml, in the form of 'arctic compose export'.",
        },
        EFFECTIVE,
        DB,
        {
          name: 'verify',
          type: 'boolean',
          summary:
            'Recompute the configuration from the whole event log, and check that the result matches the stored state. The exit code is 7 if they differ.',
        },
        {
          name: 'rebuild',
          type: 'boolean',
          summary:
            'Recompute the configuration from the whole event log, and make the running agent use the result. The agent does not restart.',
        },
      ],
      examples: [
        {
          line: 'arctic replay --until 2026-03-01T12:00:00Z --projection routes',
          says: 'the routes at that time',
        },
        { line: 'arctic replay --until 7d --compose', says: 'the cluster.yaml of a week ago' },
        { line: 'arctic replay --diff-with 10m', says: 'the changes of the last ten minutes' },
        { line: 'arctic replay --until 08:30 --effective', says: 'the state of this host at that time' },
        {
          line: 'arctic replay --db arctic.db --verify',
          says: 'check a copy of a database, without an agent',
        },
      ],
      json: {
        anyOf: [
          { api: 'Replayed' },
          { api: 'StateCompared' },
          { api: 'ReplayVerified' },
          { schema: 'FOLD_VERIFIED' },
          { schema: 'EXPORTED' },
        ],
      },
      load: async () => (await import('../commands/replay.ts')).replay,
    },
  ],
};

export const DRIFT: Group = {
  name: 'drift',
  summary: "Check whether the host's actual state matches the configuration.",
  commands: [
    {
      name: 'drift',
      summary: "Check whether the host's actual state matches the configuration (exit code 7 if not).",
      description:
        "Shows drift: each difference between the configuration and the host's actual state, such as a " +
        'deleted firewall rule. The output says when each difference began and, if known, which program ' +
        'caused it. It also lists the differences that the agent corrected in the last hour. To see the ' +
        `drift at an earlier time, use --at. ${TIMES}`,
      flags: [
        ALL_MEMBERS,
        RECENT,
        { name: 'watch', type: 'boolean', summary: 'Check again every two seconds until interrupted.' },
        {
          name: 'at',
          type: 'text',
          value: 'WHEN',
          summary: 'Show the drift that existed at this log position or time.',
        },
        DB,
      ],
      examples: [
        { line: 'arctic drift', says: 'check once' },
        {
          line: 'arctic drift --all',
          says: 'on every member; any difference gives exit code 7',
        },
        {
          line: 'arctic drift --at 2026-03-01T12:00:00Z',
          says: 'the differences at that time, and what caused them',
        },
        { line: 'arctic drift --json', says: 'for a monitoring script' },
      ],
      json: {
        anyOf: [{ api: 'Drift' }, { api: 'DriftThen' }, { api: 'DriftOfAll' }, { lines: { api: 'Drift' } }],
      },
      load: async () => (await import('../commands/drift.ts')).drift,
    },
  ],
};

export const AUDIT: Group = {
  name: 'audit',
  summary: 'Export the signed history, and verify exports.',
  commands: [
    {
      name: 'audit export',
      retiredFlags: ['without-license'],
      summary: 'Export each change with its author, address, old and new values, and signature.',
      description:
        'Exports the history from a running agent. The agent seals the export by signing it. If you ' +
        'filter the export, each omitted event is replaced with its hash, so that the file can still be ' +
        'verified. The events that contain the license are omitted in this way, too. An export with --since also ' +
        'includes older changes that reached the host late, so two exports can overlap. To get each ' +
        'change exactly once, use --after instead. To export the whole cluster as one archive, called a ' +
        "bundle, use --all. A bundle always contains every member's full history, and the flags --since " +
        `and --until limit only the report inside the bundle. ${TIMES}`,
      flags: [
        {
          ...ALL_MEMBERS,
          summary:
            "Write a .tar.gz bundle that contains every member's history and a report on the whole cluster. The exit code is 4 if any member's history is missing.",
        },
        SINCE,
        {
          name: 'after',
          type: 'text',
          value: 'FILE',
          summary:
            'Start where an earlier export ended, and use the same filter. FILE is the earlier export or report.',
          completes: 'file',
        },
        UNTIL,
        { name: 'type', type: 'list', value: 'TYPE', summary: 'Only these types, e.g. service.created.' },
        ACTOR,
        {
          name: 'format',
          type: 'text',
          value: 'FORMAT',
          summary:
            "'jsonl' (default) and 'csv' include hashes and signatures. 'report' is a human-readable CSV, which also lists the periods in which Arctic did not carry traffic, and conflicting changes.",
          choices: ['jsonl', 'csv', 'report'],
        },
        {
          name: 'annotate',
          type: 'boolean',
          summary: 'The same as --format report.',
        },
        {
          name: 'concise',
          type: 'boolean',
          summary: 'Write a CSV report without routine events.',
        },
        {
          name: 'with-license',
          type: 'boolean',
          summary:
            "Include the license, so that 'audit verify' can also recompute the old and new values. Needs the 'admin' scope.",
        },
        {
          name: 'with-witnesses',
          type: 'boolean',
          summary:
            "Include other members' countersignatures, which confirm this host's history. You can check them with 'arctic audit verify --witnesses'.",
        },
        {
          name: 'file',
          type: 'text',
          value: 'FILE',
          summary: 'Write to this file instead of stdout. Only you can read the file (mode 0600).',
          completes: 'file',
        },
        DB,
        {
          name: 'key',
          type: 'text',
          value: 'FILE',
          summary:
            "When you export with --db, sign the export with this private key (the host's peer.key file). " +
            'You do not need this flag if the --db file is a backup, because a backup contains the key.',
          completes: 'file',
        },
      ],
      examples: [
        { line: 'arctic audit export --all --file audit.tar.gz', says: 'the whole cluster, for an auditor' },
        {
          line: 'arctic audit export --file march.jsonl --since 2026-03-01 --until 2026-03-31',
          says: 'all of March',
        },
        {
          line: 'arctic audit export --after march.jsonl --until 2026-04-30 --file april.jsonl',
          says: 'the next file of the series, up to 30 April',
        },
        {
          line: 'arctic audit export --concise --since 2026-03-01 --until 2026-03-31 --file march.csv',
          says: 'the report for an auditor',
        },
        {
          line: 'arctic audit export --format report --actor network-team --file changes.csv',
          says: 'the changes by one credential, for a spreadsheet',
        },
      ],
      json: { none: 'the export itself, as JSON Lines or CSV (see audit verify)' },
      load: async () => (await import('../commands/audit.ts')).exportHistory,
    },
    {
      name: 'audit verify',
      actsOn: 'files',
      summary: 'Verify audit files offline, and list each error.',
      description:
        'Verifies audit files, and exits with code 1 if a record is missing, added, moved, altered or ' +
        'forged. Verification also fails if the exporting host lost some of its own events in the ' +
        'exported period, unless a restore from a backup explains the loss. For a bundle, it also computes ' +
        'the report again, and names every former member and every gap. To prove who made the ' +
        "export, pass the exporting host's public key with --root-key. Otherwise, the command trusts the " +
        "key inside the file, and you should compare that key with the output of 'arctic cluster " +
        "identity' on the exporting host. If you give several exports from one host, in any order, they " +
        'must have no gaps or overlaps. To verify a CSV report, also pass a full export from the same ' +
        'host with --against. To check that a bundle continues an earlier one, pass that bundle with --against.',
      args: [
        {
          name: 'FILE',
          required: true,
          repeats: true,
          summary:
            "Files written by 'arctic audit export': one bundle, or one or more exports. Use '-' to read from stdin.",
          completes: 'file',
        },
      ],
      flags: [
        {
          name: 'root-key',
          type: 'list',
          value: 'KEY',
          summary: 'Public key (base64) of a trusted peer, or a file that contains the key; may be repeated.',
        },
        {
          name: 'against',
          type: 'text',
          value: 'FILE',
          summary:
            'For a bundle, an earlier bundle whose histories it must continue. For a CSV report, an unfiltered export from the same host, with or without the license.',
          completes: 'file',
        },
        {
          name: 'witnesses',
          type: 'integer',
          value: 'N',
          summary:
            'Fail unless N other members have countersigned the exported history. You must also pass the public keys of those members, using --root-key.',
        },
        {
          ...SINCE,
          summary:
            'Start of the period to verify, as a time or log position. If you use --against, the report must list every event after this point.',
        },
        {
          ...UNTIL,
          summary:
            'End of the period to verify, as a time or log position. If you use --against, the report must ' +
            'list every event up to this point. If you use --witnesses, the countersignatures must cover the ' +
            'history up to this time.',
        },
      ],
      examples: [
        { line: 'arctic audit verify audit.tar.gz --root-key hq.json', says: 'check a bundle' },
        {
          line: 'arctic audit verify april.tar.gz --against march.tar.gz',
          says: "check that it continues last month's",
        },
        { line: 'arctic audit verify march.jsonl', says: 'check an export' },
        { line: 'arctic audit verify march.jsonl april.jsonl', says: 'check a series' },
        { line: 'arctic audit verify changes.csv --against all.jsonl', says: 'check a report' },
        {
          line: 'arctic audit verify march.jsonl --root-key identity.json',
          says: "check an export against a key saved from 'arctic cluster identity --json'",
        },
        {
          line: 'arctic audit verify march.jsonl --root-key hq.json,paris.json,rome.json --witnesses 2',
          says: 'require countersignatures from two other hosts',
        },
      ],
      standalone: true,
      json: {
        anyOf: [{ schema: 'AUDITED' }, { schema: 'AUDITED_SERIES' }, { schema: 'AUDITED_BUNDLE' }],
      },
      load: async () => (await import('../commands/audit-verify.ts')).verifyExport,
    },
  ],
};
