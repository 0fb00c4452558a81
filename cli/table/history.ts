import { PROJECTION_NAMES } from '../../projections/projection-names.ts';
import type { Flag, Group } from '../command.ts';

export const DB: Flag = {
  name: 'db',
  type: 'text',
  value: 'FILE',
  summary:
    'Read an audit bundle or export, a backup, or a copy of arctic.db (with its -wal). Needs no agent.',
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
  summary: 'Only from this position or time on.',
};
export const UNTIL: Flag = {
  name: 'until',
  type: 'text',
  value: 'WHEN',
  summary: 'Only up to this position or time.',
};
export const EFFECTIVE: Flag = {
  name: 'effective',
  type: 'boolean',
  summary: 'Use the time when a change took effect on the queried host, not when it was made.',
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
  summary: 'Only events by this credential or peer (name or id), or by system or recovery.',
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
      'Only events about this service, route (SERVICE/NUMBER), peer or credential; name or id. A service includes its routes.',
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
        'Lists the events in the log of one host, in the order of their arrival. --since and --until use the ' +
        `time when a change was made. ${TIMES}`,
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
            'Continue after the event recorded in FILE, and record the progress there. A recorded event overrides ' +
            '--after and --lines.',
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
        'Asks a running agent, or reads a copy of its database with --db. With a time, it shows the result of ' +
        `all changes made up to that time. Positions refer to that host's log. ${TIMES}`,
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
          summary: 'Show the changes between this moment and --until, each with its event.',
        },
        EFFECTIVE,
        DB,
        {
          name: 'verify',
          type: 'boolean',
          summary: 'Replay the whole log and compare the digests; exit code 7 when they differ.',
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
  summary: 'Export the history with its proof, and verify it.',
  commands: [
    {
      name: 'audit export',
      summary: 'Write the history with actor, address, before, after and proof.',
      description:
        'Asks a running agent, which seals the export with its key. Filtered events appear as hashes. The ' +
        'formats jsonl and csv contain the license, unless you give --without-license or lack the scope admin. A ' +
        'report never contains it. --since also includes older changes that arrived late. Use --after for a ' +
        'series that contains each change exactly once. --all writes one bundle for the whole cluster; --since ' +
        `and --until then limit its report, but not its histories. ${TIMES}`,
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
          summary: 'Begin where this export or annotated report ended, and keep its filter.',
          completes: 'file',
        },
        UNTIL,
        { name: 'type', type: 'list', value: 'TYPE', summary: 'Only these types, e.g. service.created.' },
        ACTOR,
        {
          name: 'format',
          type: 'text',
          value: 'FORMAT',
          summary: 'jsonl (default) and csv include the proof; report is a human-readable CSV.',
          choices: ['jsonl', 'csv', 'report'],
        },
        {
          name: 'annotate',
          type: 'boolean',
          summary: 'Write a report that also lists its period, traffic that was not carried, and conflicts.',
        },
        {
          name: 'concise',
          type: 'boolean',
          summary: 'Like --annotate, without routine events. Verifying it needs Arctic 1.9 or later.',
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
          summary: 'With --db: seal with this peer.key. A backup contains the key.',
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
      summary: 'Check a bundle, an export or a series, without an agent; lists each error.',
      description:
        'Exit code 1 if a record is missing, added, moved, altered or forged, or if the host lost local events of the period without a restore. With --root-key, the export must be ' +
        "sealed. Without it, the command trusts the key in the file: compare that key with 'arctic cluster " +
        "identity' on the exporting host. The files of one host must form a series without gaps or overlaps, in any " +
        'order. To check a report, give a full export of the same host with --against.',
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
          summary: 'Public key (base64) of a trusted peer, or a file with it; may be repeated.',
        },
        {
          name: 'against',
          type: 'text',
          value: 'EXPORT',
          summary: 'FILE is a report: check it against this full export, which may lack the license.',
          completes: 'file',
        },
        {
          name: 'witnesses',
          type: 'integer',
          value: 'N',
          summary: 'Number of other hosts in --root-key that must have countersigned the whole history.',
        },
        { ...SINCE, summary: 'With --against: every event from this position or time on must have a row.' },
        {
          ...UNTIL,
          summary:
            'With --against: every event up to this position or time must have a row. With --witnesses: the history must be countersigned up to this time.',
        },
      ],
      examples: [
        { line: 'arctic audit verify audit.tar.gz --root-key hq.json', says: 'check a bundle' },
        { line: 'arctic audit verify march.jsonl', says: 'check an export' },
        { line: 'arctic audit verify march.jsonl april.jsonl', says: 'check a series' },
        { line: 'arctic audit verify changes.csv --against all.jsonl', says: 'check a report' },
        {
          line: 'arctic audit verify march.jsonl --root-key identity.json',
          says: "against a key kept from 'arctic cluster identity --json'",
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
