import type { Group } from '../command.ts';
import { ALL_MEMBERS, SINCE, UNTIL } from './history.ts';

export const USAGE: Group = {
  name: 'usage',
  summary: 'Show traffic totals by site, service, peer, client, day or uplink.',
  commands: [
    {
      name: 'usage',
      summary: 'Show traffic totals for a period, by site, service, peer, client, day or uplink.',
      description:
        'Shows how much data a host sent to its peers and received from them. The default period is the ' +
        "last 30 days. The 'Payload' figures count the data of clients and servers. The 'On the wire' " +
        "figures add Arctic's overhead, so use them to check a provider's bill. With --all, each host is " +
        'listed separately. Do not add up the hosts, because both ends of a path count the same bytes. ' +
        'WHEN is a time such as 7d, yesterday, 2026-03-01 or 2026-03-01T12:00:00+01:00. If a period ends ' +
        'at a date, it includes that whole day.',
      flags: [
        {
          name: 'by',
          type: 'text',
          value: 'WHAT',
          choices: ['site', 'service', 'peer', 'client', 'day', 'uplink'],
          summary:
            'Group the totals by this column (default service, and site in the table of a cluster with sites).',
        },
        { name: 'month', type: 'text', value: 'MONTH', summary: 'A calendar month: this, last or 2026-03.' },
        { ...SINCE, summary: 'Start of the period.' },
        { ...UNTIL, summary: 'End of the period.' },
        {
          name: 'zone',
          type: 'text',
          value: 'ZONE',
          summary: 'Time zone of months, days and times, e.g. Europe/Berlin (default UTC).',
        },
        {
          name: 'service',
          type: 'text',
          value: 'SERVICE',
          summary: 'Only this service.',
          completes: 'service',
        },
        {
          name: 'with',
          type: 'text',
          value: 'PEER',
          summary: 'Only the traffic to and from this peer or site.',
          completes: 'peer',
        },
        {
          name: 'limit',
          short: 'n',
          type: 'integer',
          value: 'N',
          summary: 'Show the N largest rows (default 100), and the sum of the rest.',
        },
        ALL_MEMBERS,
        {
          name: 'output',
          short: 'o',
          type: 'text',
          value: 'FORMAT',
          summary: 'Output format.',
          choices: ['table', 'json', 'yaml', 'csv'],
        },
      ],
      examples: [
        { line: 'arctic usage --month last --by peer', says: "last month's traffic with each peer" },
        { line: 'arctic usage --month this --by uplink', says: 'the cost of a metered uplink' },
        { line: 'arctic usage --since 7d --by client --service web', says: 'the largest clients of a week' },
        { line: 'arctic usage --all --month 2026-03 --by day -o csv', says: 'every host, for a spreadsheet' },
      ],
      json: { anyOf: [{ api: 'Usage' }, { api: 'UsageOfAll' }] },
      load: async () => (await import('../commands/usage.ts')).usage,
    },
  ],
};
