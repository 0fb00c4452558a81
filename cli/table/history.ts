import { PROJECTION_NAMES } from '../../projections/projection-names.ts';
import type { Flag, Group } from '../command.ts';

export const DB: Flag = {
  name: 'db',
  type: 'text',
  value: 'FILE',
  summary:
    'Read this backup, or this copy of arctic.db with arctic.db-wal beside it, instead of asking an agent.',
  completes: 'file',
};

export const TIMES =
  'WHEN is a position in the log, or a time: 10m, 2h, yesterday, 08:31, 2026-03-01, 2026-03-01T12:00:00+01:00. ' +
  'A time without a zone is UTC. A day, minute or second is included whole.';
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
  summary: 'Select changes by when they took effect on the asked host, not by when they were made.',
};
export const ALL_MEMBERS: Flag = {
  name: 'all',
  type: 'boolean',
  summary: 'Ask every member. Exit code 4 if one gives no answer.',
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
      'Only events about this service, route (SERVICE/NUMBER), peer or credential; name or id. A service includes its routes and the loss of its peers.',
  },
];

export const EVENTS: Group = {
  name: 'events',
  aliases: ['event'],
  summary: 'The event log of a host.',
  commands: [
    {
      name: 'events list',
      aliases: ['events ls'],
      summary: 'List events, oldest first.',
      description:
        'Lists the events in the log of one host, in the order of their arrival. A time selects by when a change was made, and a ' +
        `note names the changes that took effect across it. ${TIMES}`,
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
            'Continue after the event recorded in FILE, and record the progress there. Once FILE has a cursor, --after and --lines have no effect.',
        },
        {
          name: 'without-license',
          type: 'boolean',
          summary: 'Withhold the data of events that contain the license.',
        },
        ...FILTERS,
      ],
      examples: [
        { line: 'arctic events tail -f', says: 'watch what happens' },
        { line: 'arctic events tail -f --after 4711', says: 'resume after the last line shown' },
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
  summary: 'The desired state at any time in the past.',
  commands: [
    {
      name: 'replay',
      summary: 'Show the desired state as it was at a position or time.',
      description:
        'Asks a running agent, or with --db reads a copy of its database, which needs no agent. A time selects the ' +
        'changes that were made by then, and a note names those that took effect later. Positions refer to the log ' +
        `that is read. ${TIMES}`,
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
          says: 'the routes back then',
        },
        { line: 'arctic replay --diff-with 10m', says: 'the changes of the last ten minutes' },
        { line: 'arctic replay --until 08:30 --effective', says: 'the state that this host had then' },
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
          { schema: async () => (await import('../json/history.ts')).FOLD_VERIFIED },
        ],
      },
      load: async () => (await import('../commands/replay.ts')).replay,
    },
  ],
};

export const DRIFT: Group = {
  name: 'drift',
  summary: 'Differences between the kernel and the desired state.',
  commands: [
    {
      name: 'drift',
      summary: 'Compare kernel and engines with the desired state; exit code 7 when they differ.',
      description:
        'Shows each difference, its start, its author if the kernel names one, and the last event of its route or ' +
        'service. Then lists the repairs of the last hour. With --at it reads from the log whether everything matched ' +
        `at a past time. ${TIMES}`,
      flags: [
        ALL_MEMBERS,
        RECENT,
        { name: 'watch', type: 'boolean', summary: 'Look again every two seconds until interrupted.' },
        {
          name: 'at',
          type: 'text',
          value: 'WHEN',
          summary: 'Whether kernel and engines matched at this position or time.',
        },
        DB,
      ],
      examples: [
        { line: 'arctic drift', says: 'look once' },
        {
          line: 'arctic drift --all',
          says: 'on every member; a difference outranks a silent member in the exit code',
        },
        {
          line: 'arctic drift --at 2026-03-01T12:00:00Z',
          says: 'did the kernel match back then, and who changed it',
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
        'Asks a running agent, which seals the export with its key, or with --db reads a copy of its database. Events ' +
        'that a filter excludes appear as hashes. The formats jsonl and csv contain the license unless you give ' +
        '--without-license or lack the scope admin; a report never contains it. A period also has the earlier changes ' +
        `that arrived in it. For a series in which each change appears exactly once, use --after. ${TIMES}`,
      flags: [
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
          summary: 'jsonl (default) and csv carry the proof; report is a CSV in sentences, for people.',
          choices: ['jsonl', 'csv', 'report'],
        },
        {
          name: 'annotate',
          type: 'boolean',
          summary:
            'Write a report that also has its period, unencrypted and refused traffic, and lost writes.',
        },
        {
          name: 'without-license',
          type: 'boolean',
          summary: 'Replace the events that contain the license by their hashes. The file still verifies.',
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
          summary: 'With --db: seal with this peer.key. A backup brings its own.',
          completes: 'file',
        },
      ],
      examples: [
        {
          line: 'arctic audit export --file march.jsonl --since 2026-03-01 --until 2026-03-31',
          says: 'all of March',
        },
        {
          line: 'arctic audit export --after march.jsonl --until 2026-04-30 --file april.jsonl',
          says: 'all that March lacks, up to the end of April',
        },
        {
          line: 'arctic audit export --annotate --since 2026-03-01 --until 2026-03-31 --file march.csv',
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
      summary: 'Check an export or a series, without an agent; names every bad line.',
      description:
        'Exit code 1 when a line is missing, added, moved, altered or forged. Without --root-key the key in the file is ' +
        'trusted: compare it with `arctic cluster identity` on the exporting host. With --root-key, an export without ' +
        'a seal is a fault too. Several files are a series, in any order: a gap or an overlap is a fault. A report is ' +
        'checked against a full export of the same host, for altered and for missing rows.',
      args: [
        {
          name: 'FILE',
          required: true,
          repeats: true,
          summary: 'The export, or several; - reads stdin.',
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
        { ...SINCE, summary: 'With --against: every event from this position or time on must have a row.' },
        { ...UNTIL, summary: 'With --against: every event up to this position or time must have a row.' },
      ],
      examples: [
        { line: 'arctic audit verify march.jsonl', says: 'check an export' },
        { line: 'arctic audit verify march.jsonl april.jsonl', says: 'check a series' },
        { line: 'arctic audit verify changes.csv --against all.jsonl', says: 'check a report' },
        {
          line: 'arctic audit verify march.jsonl --root-key identity.json',
          says: "against a key kept from 'arctic cluster identity --json'",
        },
      ],
      standalone: true,
      json: {
        anyOf: [
          { schema: async () => (await import('../json/history.ts')).AUDITED },
          { schema: async () => (await import('../json/history.ts')).AUDITED_SERIES },
        ],
      },
      load: async () => (await import('../commands/audit-verify.ts')).verifyExport,
    },
  ],
};
