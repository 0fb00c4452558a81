import type { Group } from '../command.ts';
import { ALL_MEMBERS, DB, RECENT, SINCE, TIMES, UNTIL } from './history.ts';

export const STATUS: Group = {
  name: 'status',
  summary: "Show current problems and the last hour's changes.",
  commands: [
    {
      name: 'status',
      summary: 'Show problems, peers, services, recent changes and repaired drift.',
      description:
        'Run this first in an incident. It shows each fault once, with its site and the affected services, and then the peers, ' +
        'the services, and the changes and repairs of the last hour. A full member reports on the whole cluster, and a limited ' +
        "member on itself. At a terminal the output is cut to one screen. 'arctic doctor' adds checks of the host and " +
        `suggests fixes. ${TIMES}`,
      flags: [
        {
          ...ALL_MEMBERS,
          summary:
            'Show the paths, repaired drift and version of every member. Exits with code 4 if a member does not respond.',
        },
        {
          name: 'details',
          type: 'boolean',
          summary:
            "Show each host's report, the full reasons and all changes, even if they exceed one screen.",
        },
        RECENT,
        {
          name: 'at',
          type: 'text',
          value: 'WHEN',
          summary:
            'Show the problems at a log position or time. A date covers the whole day, and HH:MM the whole minute.',
        },
        DB,
      ],
      examples: [
        { line: 'arctic status', says: "show the cluster's status (on a limited member, that host's)" },
        { line: 'arctic status --details', says: "show each host's report" },
        {
          line: 'arctic status --peer london --since yesterday',
          says: 'query another host, over a longer period',
        },
        { line: 'arctic status --at 08:30', says: "show this morning's problems" },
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
  summary: 'Find the service and route for an address.',
  commands: [
    {
      name: 'which',
      summary: 'Show the route for an address, who changed it, and where the traffic goes now.',
      description:
        'Shows the service and route that match an address on this host, and who changed them. It also shows where ' +
        `the traffic goes now, including hubs. Nothing is sent to the address. ${TIMES}`,
      args: [{ name: 'ADDRESS', required: true, summary: 'Destination, IPv4 or IPv6.' }],
      flags: [
        {
          name: 'from',
          type: 'text',
          value: 'ADDRESS',
          summary: 'Client address, to match routes that have a source network.',
        },
        {
          name: 'protocol',
          type: 'text',
          value: 'NAME',
          choices: ['tcp', 'udp', 'icmp'],
          summary: 'Protocol of the traffic (default: tcp if you give --port).',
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
        {
          line: 'arctic which 10.2.0.10 --protocol udp --port 53',
          says: 'where DNS queries to this address go',
        },
        { line: 'arctic which 10.2.0.10 --from 10.1.0.7 --at 08:30', says: 'where it went this morning' },
      ],
      json: { api: 'WhichThroughHubs' },
      load: async () => (await import('../commands/which.ts')).which,
    },
  ],
};

export const HISTORY: Group = {
  name: 'history',
  summary: 'Show past changes, incidents and performance.',
  commands: [
    {
      name: 'history',
      summary: 'Show who changed a service, route, peer, credential or network, and when.',
      description:
        'Lists the changes of one object, even a deleted one. For a network, the output starts with the ' +
        'clients that could reach the network and who gave them access. For a service or network, the ' +
        'entry and exit hosts also report when traffic was bypassed, was rejected or failed, and when its ' +
        "state is unknown. If you give a time with --at or --since, the output includes a service's past " +
        `speed, bottleneck and busiest clients. ${TIMES}`,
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
        {
          name: 'at',
          type: 'text',
          value: 'WHEN',
          summary:
            'Show only one log position or time. A date covers the whole day, and HH:MM the whole minute.',
        },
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
        { line: 'arctic history web', says: "show a service's changes, routes and incidents" },
        {
          line: 'arctic history web --at "yesterday 14:00"',
          says: 'see why the service was slow at that time',
        },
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
