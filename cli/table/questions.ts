import type { Group } from '../command.ts';
import { ALL_MEMBERS, DB, RECENT, SINCE, TIMES, UNTIL } from './history.ts';

export const STATUS: Group = {
  name: 'status',
  summary: 'This host, its problems and the last hour, on one screen.',
  commands: [
    {
      name: 'status',
      summary: 'Show problems, peers, services, recent changes and repaired drift.',
      description:
        'The first command of an incident: problems, peers, services, the changes of the last hour with their authors, ' +
        "and repaired drift. At a terminal the answer fits one screen; a pipe gets more. 'arctic doctor' adds checks " +
        `of the host and the remedies. ${TIMES}`,
      flags: [
        ALL_MEMBERS,
        RECENT,
        {
          name: 'at',
          type: 'text',
          value: 'WHEN',
          summary: 'Show the problems that the host recorded for this position or time.',
        },
        DB,
      ],
      examples: [
        { line: 'arctic status', says: 'this host' },
        { line: 'arctic status --all', says: 'the whole cluster' },
        { line: 'arctic status --peer london --since yesterday', says: 'another host, further back' },
        { line: 'arctic status --all --at 08:30', says: 'the problems of this morning' },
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
  summary: 'The service and route that take an address.',
  commands: [
    {
      name: 'which',
      summary: 'Show the route for an address, its authors, and where the traffic goes now.',
      description:
        'Shows the service and route that take traffic to an address on this host, who made them and when, and where ' +
        `the traffic goes now, also through hubs. Nothing is sent to the address. ${TIMES}`,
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
          summary: 'Protocol, for routes that choose by it. Default with --port: tcp.',
        },
        { name: 'port', type: 'integer', value: 'N', summary: 'Destination port, for routes with ports.' },
        {
          name: 'at',
          type: 'text',
          value: 'WHEN',
          summary: 'Use the routes that were in force on the host at this position or time.',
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
  summary: 'The life of a service, route, peer or network.',
  commands: [
    {
      name: 'history',
      summary: 'Tell who changed a service, route, peer, credential or network, and when.',
      description:
        'Tells the changes of one thing in sentences, also after its deletion. For a network it first lists who could ' +
        'reach it through Arctic, and who allowed that. For a service or network it asks the entries and exits, and lists each ' +
        `period in which traffic went unencrypted, failed, was refused or was not observed. ${TIMES}`,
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
          summary: 'Only the newest N entries (default 200).',
        },
        DB,
      ],
      examples: [
        { line: 'arctic history web', says: 'a service, its routes, and when it was not carried' },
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
