import { PROJECTION_NAMES } from '../../projections/projection-names.ts';
import type { Flag, Group } from '../command.ts';

export const DB: Flag = {
  name: 'db',
  type: 'text',
  value: 'FILE',
  summary:
    'Read from a file instead of an agent: an audit bundle, an audit export, a backup, or a copy of arctic.db with its -wal file.',
  completes: 'file',
};

export const TIMES =
  'WHEN is a position in the log, or a time: 10m, 2h, yesterday, 08:31, 2026-03-01, ' +
  '2026-03-01T12:00:00+01:00. A time without a zone is UTC. A range includes the whole day or minute that ' +
  'you name.';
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
    'Use the time when a change took effect on the host that you query, instead of the time when it was made.',
};
export const ALL_MEMBERS: Flag = {
  name: 'all',
  type: 'boolean',
  summary: 'Query every member. Exit code 4 if one does not respond.',
};

export const RECENT: Flag = { ...SINCE, summary: 'Look back to this position or time (default 1h).' };
const ACTOR: Flag = {
  name: 'actor',
  type: 'text',
  value: 'NAME',
  summary: "Only events by this author: the name or ID of a credential or peer, 'system', or 'recovery'.",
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
      "Only events about this service, peer, credential (name or ID) or route (SERVICE/NUMBER). A service's events include those of its routes.",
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
          summary: 'At most this many (default: all).',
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
          summary: 'Start after this position, to resume an earlier tail.',
        },
        SINCE,
        {
          name: 'cursor-file',
          type: 'text',
          value: 'FILE',
          completes: 'file',
          summary:
            'Save the last printed event in FILE, and resume after it on the next run. When resuming, --after ' +
            'and --lines are ignored.',
        },
        {
          name: 'without-license',
          type: 'boolean',
          summary: 'Omit the data of events that contain the license.',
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
  summary: 'Show the desired state at any time in the past.',
  commands: [
    {
      name: 'replay',
      summary: 'Show the desired state as it was at a position or time.',
      description:
        'Shows a past desired state from a running agent, or from a copy of its database with --db. If ' +
        'you give a time, the state includes all changes made up to that time. Positions refer to that ' +
        `agent's event log. ${TIMES}`,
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
          summary: 'Only this view or part of the desired state.',
          choices: PROJECTION_NAMES,
        },
        {
          name: 'diff-with',
          type: 'text',
          value: 'WHEN',
          summary: 'Show the changes between WHEN and --until, and the event that caused each one.',
        },
        EFFECTIVE,
        DB,
        {
          name: 'verify',
          type: 'boolean',
          summary:
            'Replay the whole log and check that it produces the same state digests. Exit code 7 if it does not.',
        },
        {
          name: 'rebuild',
          type: 'boolean',
          summary: 'Replace the live state with a full replay, while the agent keeps serving.',
        },
      ],
      examples: [
        {
          line: 'arctic replay --until 2026-03-01T12:00:00Z --projection routes',
          says: 'the routes at that time',
        },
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
        ],
      },
      load: async () => (await import('../commands/replay.ts')).replay,
    },
  ],
};

export const DRIFT: Group = {
  name: 'drift',
  summary: 'Compare the kernel with the desired state.',
  commands: [
    {
      name: 'drift',
      summary: 'Compare kernel and engines with the desired state; exit code 7 when they differ.',
      description:
        'Shows each difference, when it began, and which program caused it, if known. Then it lists the repairs ' +
        `of the last hour. With --at it reads the differences at a past time from the log. ${TIMES}`,
      flags: [
        ALL_MEMBERS,
        RECENT,
        { name: 'watch', type: 'boolean', summary: 'Check again every two seconds until interrupted.' },
        {
          name: 'at',
          type: 'text',
          value: 'WHEN',
          summary: 'Show the differences at this position or time.',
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
      summary: 'Export each change with its author, address, old and new values, and signature.',
      description:
        'Exports the history from a running agent, which seals (signs) the export with its key. Events ' +
        "that a filter excludes appear only as hashes. The 'jsonl' and 'csv' formats contain the license, " +
        "unless you use --without-license or lack the 'admin' scope. The 'report' format never contains " +
        'the license. With --since, the export also includes older changes that reached the host late. To ' +
        'get each change exactly once across consecutive exports, use --after. With --all, the command ' +
        "writes one bundle for the whole cluster. A bundle always contains each member's full history, so " +
        `--since and --until apply only to its report. ${TIMES}`,
      flags: [
        {
          ...ALL_MEMBERS,
          summary:
            "Write a .tar.gz with every member's history and a merged report. Exit code 4 if one is missing.",
        },
        SINCE,
        {
          name: 'after',
          type: 'text',
          value: 'FILE',
          summary:
            'Continue from the end of FILE, with the same filter. FILE is an earlier export, or a report written with --annotate.',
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
            "'jsonl' (default) and 'csv' include hashes and signatures. 'report' is a human-readable CSV.",
          choices: ['jsonl', 'csv', 'report'],
        },
        {
          name: 'annotate',
          type: 'boolean',
          summary:
            'Write a report that also shows the time range covered, traffic that Arctic did not carry, and conflicting changes.',
        },
        {
          name: 'concise',
          type: 'boolean',
          summary:
            'Like --annotate, but omit routine events. Verifying this report requires Arctic 1.9 or later.',
        },
        {
          name: 'without-license',
          type: 'boolean',
          summary: 'Replace the events that contain the license with their hashes. The file still verifies.',
        },
        {
          name: 'with-witnesses',
          type: 'boolean',
          summary:
            "Add the other hosts' countersignatures of this host's history, for 'audit verify --witnesses'.",
        },
        {
          name: 'file',
          type: 'text',
          value: 'FILE',
          summary: 'Write here (mode 0600) instead of stdout.',
          completes: 'file',
        },
        DB,
        {
          name: 'key',
          type: 'text',
          value: 'FILE',
          summary: 'With --db, sign the export with this peer.key file. A backup already contains the key.',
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
      summary: 'Verify a bundle or exports without an agent, and list each error.',
      description:
        'Verifies audit files. The exit code is 1 if a record is missing, added, moved, altered or ' +
        'forged. It is also 1 if the host lost local events in the exported time range and no restore ' +
        'explains the loss. With --root-key, the export must be sealed (signed by the exporting host). ' +
        'Without --root-key, the command trusts the key in the file, so compare that key with the output ' +
        "of 'arctic cluster identity' on the exporting host. Several exports from one host must be " +
        'consecutive, without gaps or overlaps. You can list them in any order. To check a report, give a ' +
        'full export of the same host with --against.',
      args: [
        {
          name: 'FILE',
          required: true,
          repeats: true,
          summary: 'A bundle, or one or more exports; - reads stdin.',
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
          value: 'EXPORT',
          summary:
            'Check the report in FILE against this full export. An export made with --without-license also works.',
          completes: 'file',
        },
        {
          name: 'witnesses',
          type: 'integer',
          value: 'N',
          summary:
            'Require countersignatures of the whole history from N other hosts. Pass the public key of each of these hosts with --root-key.',
        },
        {
          ...SINCE,
          summary: 'With --against, require the report to list every event since this position or time.',
        },
        {
          ...UNTIL,
          summary:
            'With --against, require the report to list every event up to this position or time. With --witnesses, require countersignatures up to this time.',
        },
      ],
      examples: [
        { line: 'arctic audit verify audit.tar.gz --root-key hq.json', says: 'check a bundle' },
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
