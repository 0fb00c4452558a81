import type { Group } from '../command.ts';
import { ALL_MEMBERS, DB, RECENT, SINCE, TIMES, UNTIL } from './history.ts';

export const STATUS: Group = {
  name: 'status',
  summary: 'The problems and the last hour, on one screen.',
  commands: [
    {
      name: 'status',
      summary: 'Show problems, peers, services, recent changes and repaired drift.',
      description:
        'Run this first in an incident. It shows each fault once, with its site and the affected services, and then the peers, ' +
        'the services, and the changes and repairs of the last hour. A full member reports on the whole cluster, and a limited ' +
        "member on itself. At a terminal the output is cut to one screen. 'arctic doctor' adds checks of the host and " +
        `the remedies. ${TIMES}`,
      flags: [
        {
          ...ALL_MEMBERS,
          summary:
            'Also show the paths, repairs and version of every member. Exit code 4 if one gives no answer.',
        },
        {
          name: 'details',
          type: 'boolean',
          summary: 'Show the report of each host, the full reasons and all changes, on more than one screen.',
        },
        RECENT,
        {
          name: 'at',
          type: 'text',
          value: 'WHEN',
          summary:
            'Show the problems that the hosts recorded for this position, or within this day, minute or second.',
        },
        DB,
      ],
      examples: [
        { line: 'arctic status', says: 'the cluster, or on a limited member that host' },
        { line: 'arctic status --details', says: 'the report of each host' },
        { line: 'arctic status --peer london --since yesterday', says: 'another host, further back' },
        { line: 'arctic status --at 08:30', says: 'the problems of this morning' },
      ],
      json: {
        anyOf: [{ api: 'Status' }, { api: 'StatusOfAll' }, { api: 'Problems' }, { api: 'StatusThen' }],
      },
      load: async () => (await import('../commands/status.ts')).status,
    },
  ],
};

export const WHICH: Group = {
  name: 'which',
  summary: 'The service and route for an address.',
  commands: [
    {
      name: 'which',
      summary: 'Show the route for an address, its authors, and where the traffic goes now.',
      description:
        'Shows the service and route that match an address on this host, and their authors. It also shows where ' +
        `the traffic goes now, including hubs. Nothing is sent to the address. ${TIMES}`,
      args: [{ name: 'ADDRESS', required: true, summary: 'Destination, IPv4 or IPv6.' }],
      flags: [
        {
          name: 'from',
          type: 'text',
          value: 'ADDRESS',
          summary: 'Address of the client, for routes with a source.',
        },
        {
          name: 'protocol',
          type: 'text',
          value: 'NAME',
          choices: ['tcp', 'udp', 'icmp'],
          summary: 'Protocol, for narrowed routes (default with --port: tcp).',
        },
        { name: 'port', type: 'integer', value: 'N', summary: 'Destination port, for routes with ports.' },
        {
          name: 'at',
          type: 'text',
          value: 'WHEN',
          summary: 'Use the routes that the host had at this position or time.',
        },
        DB,
      ],
      examples: [
        { line: 'arctic which 10.2.0.10', says: 'where this traffic goes' },
        { line: 'arctic which 10.2.0.10 --protocol udp --port 53', says: 'where DNS to it goes' },
        { line: 'arctic which 10.2.0.10 --from 10.1.0.7 --at 08:30', says: 'where it went this morning' },
      ],
      json: { api: 'WhichThroughHubs' },
      load: async () => (await import('../commands/which.ts')).which,
    },
  ],
};

export const HISTORY: Group = {
  name: 'history',
  summary: 'The changes of a service, route, peer or network, and why it was slow.',
  commands: [
    {
      name: 'history',
      summary: 'Show who changed a service, route, peer, credential or network, and when.',
      description:
        'Lists the changes of one object, even a deleted one. For a network it first lists the clients that ' +
        'could reach it, and who allowed that. For a service or network it also queries the entry and exit ' +
        `hosts. They report when traffic was unencrypted, failed, refused or not observed. With a time in --at ` +
        `or --since, it also shows a service's past speed, its bottleneck and its largest clients. ${TIMES}`,
      args: [
        {
          name: 'THING',
          required: true,
          summary:
            'Name or id of a service, peer or credential; a route as SERVICE/NUMBER; a network or an address.',
          completes: 'service',
        },
      ],
      flags: [
        SINCE,
        UNTIL,
        { name: 'at', type: 'text', value: 'WHEN', summary: 'Only this day, minute, second or position.' },
        {
          name: 'limit',
          short: 'n',
          type: 'integer',
          value: 'N',
          summary: 'Only the newest N items (default 200).',
        },
        DB,
      ],
      examples: [
        { line: 'arctic history web', says: 'a service, its routes, and when it was not carried' },
        { line: 'arctic history web --at "yesterday 14:00"', says: 'why it was slow then' },
        {
          line: 'arctic history 10.1.0.0/16 --at 2026-12-03',
          says: 'who could reach a network that day, and who allowed it',
        },
      ],
      json: { api: 'ClusterHistory' },
      load: async () => (await import('../commands/history.ts')).history,
    },
  ],
};
