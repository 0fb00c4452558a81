import { PROTOCOLS } from '../../src/vocabulary/net/route-choice.ts';
import type { Flag, Group } from '../command.ts';
import { DRY_RUN, orDryRun } from './dry-run.ts';

const side = (name: string, summary: string): Flag => ({
  name,
  type: 'list',
  value: 'LIST',
  required: true,
  summary,
  completes: 'site',
});

const TERMS: readonly Flag[] = [
  side('from', 'The clients: sites, groups, networks, addresses, all, branches or internet.'),
  side('to', 'The servers, in the same form.'),
  { name: 'protocol', type: 'text', value: 'NAME', choices: PROTOCOLS, summary: 'Match only this protocol.' },
  {
    name: 'ports',
    type: 'list',
    value: 'PORT,...',
    summary: 'Match only these destination ports of TCP and UDP, such as 22,8000-8100.',
  },
  {
    name: 'expires',
    type: 'text',
    value: 'WHEN',
    summary: 'End the rule after a duration such as 2h, or at a time such as 2027-01-31T18:00Z.',
  },
  { name: 'replaces', type: 'text', value: 'RULE', summary: 'Delete this rule in the same step.' },
  DRY_RUN,
];

const LOG_ONLY: Flag = {
  name: 'log-only',
  type: 'boolean',
  summary: "Refuse nothing, and show in 'arctic access log' what the rule would refuse.",
};
const RULE = {
  name: 'RULE',
  required: true,
  summary: "The rule's number, or its full ID (rule_...).",
} as const;

const EVALUATION =
  'A block rule beats an allow rule, and that beats a deny rule. A connection that matches no rule passes. Rules apply to the ' +
  "traffic that a route takes, and not within a site. One that names 'internet' also holds on a site's own uplink.";

const commands = () => import('../commands/access.ts');

export const ACCESS: Group = {
  name: 'access',
  summary: 'Who may reach what.',
  commands: [
    {
      name: 'access list',
      aliases: ['access ls'],
      summary: 'List the access rules, with their use.',
      description: `${EVALUATION} The count is that of new connections, on all hosts that respond.`,
      examples: [{ line: 'arctic access list', says: 'all rules' }],
      json: { api: 'AccessRuleWithUsage', list: true },
      load: async () => (await commands()).list,
    },
    {
      name: 'access deny',
      changes: true,
      summary: 'Refuse connections, and end the running ones.',
      description: `${EVALUATION} The rule keeps its --reason.`,
      flags: [LOG_ONLY, ...TERMS],
      examples: [
        {
          line: 'arctic access deny --from 10.1.9.0/24 --to all --reason guests',
          says: 'guests reach nothing',
        },
        { line: 'arctic access deny --from all --to all --log-only', says: 'try denying by default' },
      ],
      json: orDryRun({ api: 'AddedAccessRule' }),
      load: async () => (await commands()).deny,
    },
    {
      name: 'access allow',
      changes: true,
      summary: 'Make an exception to the deny rules.',
      description: `${EVALUATION} The rule keeps its --reason.`,
      flags: TERMS,
      examples: [
        {
          line: 'arctic access allow --from 10.1.5.0/24 --to 10.2.0.9 --protocol tcp --ports 443',
          says: 'the tills reach the payment server',
        },
      ],
      json: orDryRun({ api: 'AccessRule' }),
      load: async () => (await commands()).allow,
    },
    {
      name: 'access block',
      changes: true,
      summary: 'Refuse connections in spite of every allow rule, and end the running ones.',
      description: `${EVALUATION} The rule keeps its --reason.`,
      flags: [LOG_ONLY, ...TERMS],
      examples: [
        {
          line: 'arctic access block --from 10.1.0.2 --to all,internet --reason infected',
          says: 'cut off one host',
        },
      ],
      json: orDryRun({ api: 'AccessRule' }),
      load: async () => (await commands()).block,
    },
    {
      name: 'access log',
      summary: 'Show who was refused, or would be by a log-only rule.',
      description:
        'Lists each client, server and kind of traffic once, the newest first. A full member asks every gateway. The count is that of all attempts since the entry began.',
      flags: [
        {
          name: 'since',
          type: 'text',
          value: 'WHEN',
          summary: 'Only entries with an attempt since this time (default: 7d).',
        },
        { name: 'rule', type: 'text', value: 'RULE', summary: 'Only the entries of this rule.' },
        { name: 'all', type: 'boolean', summary: 'Also show the traffic that the rules now allow.' },
      ],
      examples: [{ line: 'arctic access log --since 1h', says: 'the last hour' }],
      json: { api: 'AccessLogEntry', list: true },
      load: async () => (await import('../commands/access-log.ts')).log,
    },
    {
      name: 'access enforce',
      changes: true,
      summary: 'Replace a log-only rule with one that refuses.',
      description:
        'The new rule has a new number. With --dry-run, the command lists the logged traffic that it would refuse.',
      args: [RULE],
      flags: [DRY_RUN],
      examples: [{ line: 'arctic access enforce 4 --dry-run', says: 'see who would be refused' }],
      json: orDryRun({ api: 'AccessRule' }),
      load: async () => (await commands()).enforce,
    },
    {
      name: 'access delete',
      changes: true,
      aliases: ['access rm', 'access remove'],
      summary: 'Delete an access rule.',
      args: [RULE],
      flags: [DRY_RUN],
      examples: [{ line: 'arctic access delete 2', says: 'delete rule 2' }],
      json: orDryRun({ schema: 'DELETED_ACCESS_RULE' }),
      load: async () => (await commands()).remove,
    },
  ],
};
