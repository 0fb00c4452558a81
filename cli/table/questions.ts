import type { Group } from '../command.ts';
import { ACTOR, ALL_MEMBERS, DB, RECENT, SINCE, TIMES, UNTIL } from './history.ts';

export const STATUS: Group = {
  name: 'status',
  summary: "Show current problems and the last hour's changes.",
  commands: [
    {
      name: 'status',
      summary: 'Show sites, problems and recent changes.',
      description:
        'Run this command first when something is wrong. It shows the state of each connected site, and each ' +
        'problem once. It then lists the other peers and services, and what changed in the last hour. On ' +
        'a full member, the output covers the whole cluster. A limited member reports its own problems, ' +
        'and those of its hub that affect it. In a terminal, the output is shortened to fit one screen. For checks of the host and ' +
        `suggested fixes, run 'arctic doctor'. For the past, run 'arctic history'. ${TIMES}`,
      flags: [
        {
          ...ALL_MEMBERS,
          summary:
            "Also show every member's version and network paths. The exit code is 4 if any member does not respond.",
        },
        {
          name: 'details',
          type: 'boolean',
          summary:
            "Show everything, even if it exceeds one screen: every site, peer and service, each host's own report, the full reason for each problem, and all recent changes.",
        },
        RECENT,
        {
          name: 'at',
          type: 'text',
          value: 'WHEN',
          summary:
            'Show the problems at an earlier time or log position. If you give only a date, the output covers that whole day.',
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
      summary: 'Show which route matches an address, and where that traffic goes now.',
      description:
        'Shows which site an address belongs to, or else which service and route this host uses for it and who last changed ' +
        'them. The output also shows where that traffic goes now, including any hubs on the way. The ' +
        `command sends no packets to the address. ${TIMES}`,
      args: [{ name: 'ADDRESS', required: true, summary: 'Destination, IPv4 or IPv6.' }],
      flags: [
        {
          name: 'from',
          type: 'text',
          value: 'ADDRESS',
          summary: "Address of the client. The result is then that of the gateway of the client's site.",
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
          summary: 'Use the routes that the host had at this earlier time or log position.',
        },
        { ...SINCE, summary: 'List when this traffic was allowed, denied or down since this time.' },
        UNTIL,
        {
          name: 'details',
          type: 'boolean',
          summary: 'For traffic between sites, also show the services and routes.',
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
        {
          line: 'arctic which 10.0.0.9 --from 10.1.5.7 --port 22 --since 7d',
          says: 'when that was possible, and who changed it',
        },
      ],
      json: { anyOf: [{ api: 'WhichThroughHubs' }, { api: 'FlowHistory' }] },
      load: async () => (await import('../commands/which.ts')).which,
    },
  ],
};

export const HISTORY: Group = {
  name: 'history',
  summary: 'Show past changes, incidents, drift and repairs.',
  commands: [
    {
      name: 'history',
      summary: 'Show what happened in the cluster, or the past of one object.',
      description:
        'Without THING, shows the timeline of the cluster: changes with their author and reason, incidents, ' +
        'drift and repairs. It covers the last 24 hours, unless you give --since or --at. ' +
        'With THING, lists the changes to one object, even if the object was deleted. For a network, the output ' +
        'first shows which clients could reach the network, and who gave them access. For a service or ' +
        'network, the output also lists incidents: periods in which traffic was bypassed, rejected, ' +
        "failed or in an unknown state. To also see a service's past speed, bottleneck and busiest " +
        `clients, give a time with --at or --since. ${TIMES}`,
      args: [
        {
          name: 'THING',
          required: false,
          summary:
            'The object to look up. Give the name or ID of a service, peer or credential. You can also give a network, an IP address, or a route as SERVICE/NUMBER.',
          completes: 'service',
        },
      ],
      flags: [
        {
          name: 'service',
          type: 'text',
          value: 'SERVICE',
          summary: 'Narrow the timeline to this service.',
          completes: 'service',
        },
        {
          name: 'site',
          type: 'text',
          value: 'NAME',
          summary: 'Narrow the timeline to this site or peer, and its services.',
          completes: 'peer',
        },
        {
          name: 'network',
          type: 'text',
          value: 'CIDR',
          summary: 'Narrow the timeline to this network or IP address.',
        },
        {
          ...ACTOR,
          summary:
            "Narrow the timeline to the changes of one author: a credential, a peer on which they were made, 'system' or 'recovery'.",
        },
        {
          name: 'details',
          type: 'boolean',
          summary: "Show the events of each change, and each host's report of an incident.",
        },
        SINCE,
        UNTIL,
        {
          name: 'at',
          type: 'text',
          value: 'WHEN',
          summary:
            'Show only what happened at this time or log position. If you give only a date, the output covers that whole day.',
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
        { line: 'arctic history', says: 'show what happened in the last 24 hours' },
        { line: 'arctic history --site paris --since 7d', says: 'show a week of one site' },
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
      json: { anyOf: [{ api: 'ClusterHistory' }, { api: 'ClusterTimeline' }] },
      load: async () => (await import('../commands/history.ts')).history,
    },
  ],
};
