import type { Argument, Flag, Group } from '../command.ts';
import { EFFECTIVE } from './history.ts';

const FILE: Argument = {
  name: 'FILE',
  required: false,
  summary: "Compose file (default cluster.yaml). Use '-' to read from stdin.",
  completes: 'file',
};
const FILE_FLAG: Flag = {
  name: 'file',
  short: 'f',
  type: 'text',
  value: 'FILE',
  summary: 'Compose file, as an alternative to the FILE argument.',
  completes: 'file',
};
const ENV_FILE: Flag = {
  name: 'env-file',
  type: 'text',
  value: 'FILE',
  summary:
    'Read values for the variables in the compose file from this file of NAME=value pairs. Environment variables override these values.',
  completes: 'file',
};
const PRUNE: Flag = {
  name: 'prune',
  type: 'boolean',
  summary:
    'Delete services that are not in the file, and sites and deny rules too if the file lists them. Peers are never deleted.',
};
const IGNORE: Flag = {
  name: 'ignore-unreachable',
  type: 'boolean',
  summary: 'Continue without the new peers that are unreachable, and skip their services.',
};
const STRICT: Flag = { name: 'strict', type: 'boolean', summary: 'Treat warnings as errors.' };
const CREDENTIALS: Flag = {
  name: 'credentials-file',
  type: 'text',
  value: 'FILE',
  summary:
    "Use the client_id and client_secret in this JSON file. If the command creates a new cluster, it writes the cluster's first credential to this file instead.",
  completes: 'file',
};
const DRY_RUN: Flag = { name: 'dry-run', type: 'boolean', summary: 'Show the plan and change nothing.' };

export const COMPOSE: Group = {
  name: 'compose',
  summary: 'Manage the cluster from a file: plan, apply and roll back.',
  commands: [
    {
      name: 'compose init',
      actsOn: 'files',
      summary: 'Write an example cluster.yaml.',
      description:
        'Writes a compose file with an example of every key. The command never overwrites an existing file.',
      args: [{ ...FILE, summary: 'File to write (default cluster.yaml).' }],
      flags: [FILE_FLAG],
      examples: [{ line: 'arctic compose init', says: 'write cluster.yaml here' }],
      standalone: true,
      json: { schema: 'WRITTEN' },
      load: async () => (await import('../commands/compose.ts')).init,
    },
    {
      name: 'compose export',
      summary: 'Print the cluster as a compose file.',
      description:
        'Prints the cluster as a compose file. Services with neither a route nor an interface are omitted, with a warning. A service that connects sites is listed only if you have changed it.',
      flags: [
        {
          name: 'file',
          short: 'f',
          type: 'text',
          value: 'FILE',
          summary: 'Write to this file instead of stdout.',
          completes: 'file',
        },
      ],
      examples: [
        { line: 'arctic compose export > cluster.yaml', says: 'save the current cluster as a file' },
        { line: 'arctic compose export --json', says: 'export for a script' },
      ],
      json: { schema: 'EXPORTED' },
      load: async () => (await import('../commands/compose.ts')).exportCluster,
    },
    {
      name: 'compose fmt',
      actsOn: 'files',
      summary: 'Reformat a compose file.',
      description:
        'Reformats a compose file with an indentation of two spaces. Comments and vertical spacing are preserved, and long values are not wrapped.',
      args: [FILE],
      flags: [
        FILE_FLAG,
        {
          name: 'check',
          type: 'boolean',
          summary: 'Change nothing; exit code 7 if the file needs reformatting.',
        },
      ],
      examples: [
        { line: 'arctic compose fmt', says: 'reformat cluster.yaml in place' },
        { line: 'arctic compose fmt --check', says: 'for CI or a script' },
      ],
      standalone: true,
      json: { schema: 'FORMATTED' },
      load: async () => (await import('../commands/compose.ts')).fmt,
    },
    {
      name: 'compose validate',
      actsOn: 'files',
      summary: 'Check a compose file without contacting an agent.',
      description:
        'Checks the structure, names, references and CIDRs of a compose file. Shows each error with its ' +
        'position. Exit code 3 if the file has an error.',
      args: [FILE],
      flags: [FILE_FLAG, ENV_FILE],
      examples: [
        { line: 'arctic compose validate', says: 'check cluster.yaml' },
        {
          line: 'arctic compose validate prod.yaml --env-file prod.env --json',
          says: 'print errors as JSON, for an editor',
        },
      ],
      standalone: true,
      json: { schema: 'VALIDATED' },
      load: async () => (await import('../commands/compose.ts')).validate,
    },
    {
      name: 'compose diff',
      refuses: ['peer'],
      aliases: ['compose plan'],
      summary: "Show what 'arctic compose apply' would change.",
      description:
        "Shows what 'arctic compose apply' would change. In the output, '+' marks an addition, '~' a " +
        "change, and '-' a removal. The exit code is 7 if the file differs from the cluster, and 0 if it " +
        'matches.',
      args: [FILE],
      flags: [FILE_FLAG, PRUNE, IGNORE, CREDENTIALS, ENV_FILE, STRICT],
      examples: [
        { line: 'arctic compose diff', says: 'show the plan' },
        { line: 'arctic compose diff --prune', says: 'include the services that would be deleted' },
      ],
      json: { schema: 'PLAN' },
      load: async () => (await import('../commands/compose.ts')).diff,
    },
    {
      name: 'compose apply',
      changes: true,
      refuses: ['peer'],
      aliases: ['compose up'],
      summary: 'Make the cluster match a compose file.',
      description:
        'Shows the planned changes and asks for confirmation. The command then locks the cluster, adds ' +
        'new peers, and changes sites, services and routes. It waits until every affected peer has applied the ' +
        'changes. If the command is interrupted, run it again to finish. Applying the same file twice ' +
        'changes nothing.',
      args: [FILE],
      flags: [
        FILE_FLAG,
        DRY_RUN,
        PRUNE,
        IGNORE,
        {
          name: 'license-file',
          type: 'text',
          value: 'FILE',
          summary: 'License for new peers (default: the one in the compose file).',
          completes: 'file',
        },
        CREDENTIALS,
        ENV_FILE,
        {
          name: 'save-config',
          type: 'boolean',
          summary:
            'Save the cluster and its credentials in the CLI configuration, and use this cluster by default.',
        },
        STRICT,
      ],
      examples: [
        { line: 'arctic compose apply', says: 'show the plan, confirm, and apply' },
        { line: 'arctic compose apply --dry-run', says: 'show only the plan' },
        { line: 'arctic compose apply prod.yaml --yes --json', says: 'for CI or a script' },
        {
          line: 'arctic compose apply --credentials-file ci.json --env-file prod.env --prune --yes',
          says: 'use separate credentials, and delete services that are not in the file',
        },
      ],
      json: { schema: 'RUN' },
      load: async () => (await import('../commands/compose.ts')).apply,
    },
    {
      name: 'compose rollback',
      changes: true,
      summary: 'Undo the last change, or restore the configuration of an earlier time.',
      description:
        'Restores an earlier state of the sites, services, routes and peer settings. By default, the command ' +
        'undoes the most recent change by an operator, so a second rollback undoes the first. To go back ' +
        "further, use --to with a time or a log position from 'arctic events list'. Each host numbers " +
        'its log positions differently. The command uses the positions of the agent that the CLI ' +
        'connects to, unless you select another member with --peer. A rollback never adds or removes a ' +
        'peer.',
      flags: [
        {
          name: 'to',
          type: 'text',
          value: 'POSITION',
          summary: 'Log position or time to return to.',
        },
        EFFECTIVE,
        DRY_RUN,
        IGNORE,
        CREDENTIALS,
        STRICT,
      ],
      examples: [
        { line: 'arctic compose rollback', says: 'undo the last change' },
        {
          line: 'arctic compose rollback --to 120 --dry-run',
          says: 'show the plan for a return to position 120',
        },
        {
          line: 'arctic compose rollback --to 08:30 --effective --peer sydney',
          says: 'restore the state that sydney had at 08:30',
        },
      ],
      json: { schema: 'RUN' },
      load: async () => (await import('../commands/compose.ts')).rollback,
    },
  ],
};
