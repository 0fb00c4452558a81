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
  side('from', 'The clients: sites, networks, addresses, all, branches or internet.'),
  side('to', 'The servers, in the same form.'),
  { name: 'protocol', type: 'text', value: 'NAME', choices: PROTOCOLS, summary: 'Match only this protocol.' },
  {
    name: 'ports',
    type: 'list',
    value: 'PORT,...',
    summary: 'Match only these destination ports of TCP and UDP, such as 22,8000-8100.',
  },
  DRY_RUN,
];

const EVALUATION =
  'A connection passes unless a deny rule matches it and no allow rule does. Rules have no order. They apply to the traffic ' +
  'that a route takes, and not within a site.';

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
      flags: TERMS,
      examples: [
        {
          line: 'arctic access deny --from 10.1.9.0/24 --to all --reason guests',
          says: 'guests reach nothing',
        },
        { line: 'arctic access deny --from all --to all --dry-run', says: 'preview denying by default' },
      ],
      json: orDryRun({ api: 'AccessRule' }),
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
      name: 'access delete',
      changes: true,
      aliases: ['access rm', 'access remove'],
      summary: 'Delete an access rule.',
      args: [{ name: 'RULE', required: true, summary: "The rule's number, or its full ID (rule_...)." }],
      flags: [DRY_RUN],
      examples: [{ line: 'arctic access delete 2', says: 'delete rule 2' }],
      json: orDryRun({ schema: 'DELETED_ACCESS_RULE' }),
      load: async () => (await commands()).remove,
    },
  ],
};
