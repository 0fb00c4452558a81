import { BOUNDS } from '../../events/line-test.ts';
import { SETTINGS } from '../../events/service-settings.ts';
import type { Argument, Group } from '../command.ts';
import { flagOf } from '../parse/setting-flags.ts';
import { DRY_RUN, orDryRun } from './dry-run.ts';
import { RESET_FLOWS } from './routes.ts';

const SERVICE: Argument = {
  name: 'SERVICE',
  required: true,
  summary: 'Id or name of a service.',
  completes: 'service',
};

const SETTING_FLAGS = SETTINGS.map(flagOf);

const rangeText = ({ minimum, maximum, default: usual }: (typeof BOUNDS)[keyof typeof BOUNDS]): string =>
  `${minimum} to ${maximum} (default ${usual})`;

export const SERVICES: Group = {
  name: 'services',
  aliases: ['service'],
  summary: 'Manage services, which carry traffic between two peers.',
  commands: [
    {
      name: 'services list',
      aliases: ['services ls'],
      summary: 'List the services.',
      description:
        'Lists the services. The FLAGS column shows F (fallback exits), I (own interface), K (keep ' +
        'source), L (locked), T (fully transparent) and Q (bandwidth limit). The STATUS column comes from ' +
        "the service's entry. 'applied', 'pending' and 'failed' show whether the configuration is in " +
        "effect. 'fallback' means that a fallback exit is in use. 'tcp-only' means that the tunnel is " +
        "down. 'direct' (bypassed, NOT encrypted) and 'refused' (rejected) mean that the service is " +
        "stopped or cannot reach an exit. 'unencrypted', 'dropped' and 'failing' indicate traffic " +
        "problems. The prefix 'hub-' marks the status of the next service, which forwards the traffic at " +
        "a hub. 'unknown' means that the entry does not respond. To see the reason for a status, run " +
        "'arctic services get'.",
      flags: [
        {
          name: 'source-peer',
          type: 'text',
          value: 'PEER',
          summary: 'Only services from this peer.',
          completes: 'peer',
        },
        {
          name: 'target-peer',
          type: 'text',
          value: 'PEER',
          summary: 'Only services to this peer.',
          completes: 'peer',
        },
        {
          name: 'requires-interface',
          type: 'boolean',
          summary: 'Only services with their own interface.',
        },
      ],
      examples: [
        { line: 'arctic services list', says: 'all services' },
        {
          line: 'arctic services list --source-peer london --json',
          says: 'the services that start in London',
        },
      ],
      json: { api: 'CheckedService', list: true },
      load: async () => (await import('../commands/services.ts')).list,
    },
    {
      name: 'services get',
      aliases: ['services show'],
      summary: 'Show a service, its routes and the status that its entry reports.',
      args: [SERVICE],
      examples: [{ line: 'arctic services get web', says: 'settings, routes and status of one service' }],
      json: { api: 'CheckedService' },
      load: async () => (await import('../commands/services.ts')).get,
    },
    {
      name: 'services create',
      changes: true,
      aliases: ['services add'],
      summary: 'Create a service.',
      description:
        'Creates a service. It carries traffic once it has a route (see arctic routes add). Without ' +
        '--source-peer, the entry is the agent that the CLI connects to.',
      flags: [
        ...SETTING_FLAGS.map((flag) => (flag.name === 'target-peer' ? { ...flag, required: true } : flag)),
        DRY_RUN,
      ],
      examples: [
        { line: 'arctic services create --target-peer paris --name web', says: 'from this peer to Paris' },
        {
          line: 'arctic services create --target-peer paris --transport kcp --bandwidth-limit 100',
          says: 'over KCP, at most 100 Mbit/s',
        },
        {
          line: 'arctic services create --target-peer paris --requires-interface --desired-ipv4 10.1.0.5/24',
          says: 'with an interface and address of its own',
        },
      ],
      json: orDryRun({ api: 'Service' }),
      load: async () => (await import('../commands/services.ts')).create,
    },
    {
      name: 'services update',
      changes: true,
      summary: 'Change settings of a service.',
      description:
        'Changes only the given settings. To turn a setting off, use --no-NAME, as in --no-locked. To ' +
        "remove an address, give an empty value, as in --desired-ipv4 ''. Established connections " +
        'continue by default. They are reset if you change the source or target peer, or turn ' +
        'transparency off.',
      args: [SERVICE],
      flags: [...SETTING_FLAGS, RESET_FLOWS, DRY_RUN],
      examples: [
        { line: 'arctic services update web --bandwidth-limit 0', says: 'remove the bandwidth limit' },
        { line: 'arctic services update web --transport kcp', says: 'switch to KCP' },
        {
          line: 'arctic services update web --locked',
          says: 'let only full members change the service',
        },
      ],
      json: orDryRun({ api: 'Service' }),
      load: async () => (await import('../commands/services.ts')).update,
    },
    {
      name: 'services reverse',
      changes: true,
      summary: 'Create the service for the other direction.',
      description:
        "A service carries connections that start at its entry's site. The reverse service carries " +
        "connections that start at the exit's site, such as incoming VoIP. The command copies the " +
        'transport, bandwidth limit, transparency, keep_source and on_failure settings. It also copies ' +
        'each route without its ports, and swaps source and destination. Run the command again after ' +
        'adding routes: it adds only the missing ones.',
      args: [SERVICE],
      flags: [
        {
          name: 'client-cidr',
          type: 'networks',
          value: 'CIDR',
          summary:
            "The clients' networks (default: each route's source network, or the entry's local networks if the route has none).",
        },
        {
          name: 'name',
          type: 'text',
          value: 'NAME',
          summary: 'Name of the new service (default: SERVICE-reverse, or B-A for a service A-B).',
        },
        DRY_RUN,
      ],
      examples: [
        {
          line: 'arctic services reverse voice',
          says: 'also carry connections that start at the other site',
        },
        {
          line: 'arctic services reverse voice --client-cidr 10.1.0.0/16,fd01::/48',
          says: "name the clients' networks if they are behind a router",
        },
      ],
      json: orDryRun({ api: 'ReversedService' }),
      load: async () => (await import('../commands/reverse.ts')).reverse,
    },
    {
      name: 'services top',
      summary: 'Show the services and clients that use the most bandwidth now.',
      description:
        "Shows the connections, rates and bandwidth limits of an agent's services, busiest first. Below " +
        "them it lists the busiest clients at each service's entry. Rates count all protocols. CONNECT " +
        'TIME is the mean time until a new connection reached its server. HELD BY LIMIT counts how often ' +
        'the bandwidth limit delayed traffic. The display refreshes on a terminal and prints once ' +
        'otherwise.',
      args: [{ ...SERVICE, required: false }],
      flags: [
        {
          name: 'interval',
          type: 'integer',
          value: 'SECONDS',
          summary: 'Seconds between samples, 1 to 60 (default 2).',
        },
        { name: 'once', type: 'boolean', summary: 'Measure one interval and exit, also on a terminal.' },
      ],
      examples: [
        { line: 'arctic services top', says: 'watch until interrupted' },
        { line: 'arctic services top web', says: 'one service and its clients' },
        { line: 'arctic services top --once --json', says: 'one two-second sample, for a script' },
      ],
      json: { api: 'TrafficByClient' },
      load: async () => (await import('../commands/top.ts')).top,
    },
    {
      name: 'services flows',
      summary: 'List the connections of a service.',
      description:
        "Lists a service's TCP connections, starting with the client that has the most traffic. The list " +
        "is limited to the 1,000 connections that have transferred the most bytes. If the agent does not carry the service, it gets the list from the service's entry. " +
        'OPEN is the time to connect to the destination. RTT and LOSS apply to the data that this agent ' +
        'sends. Over KCP they are measured per peer, not per connection. STATE shows whether a connection ' +
        'is waiting for a new carrier connection, or has resumed. RETAINED is the amount of data buffered ' +
        "so that the connection can resume, or '-' if it cannot resume.",
      args: [SERVICE],
      examples: [
        { line: 'arctic services flows web', says: 'clients, destinations and link quality' },
        { line: 'arctic services flows web --json', says: 'with every counter' },
      ],
      json: { api: 'FlowNow', list: true },
      load: async () => (await import('../commands/flows.ts')).flows,
    },
    {
      name: 'services test',
      summary: "Run a link test: a service's speed with and without Arctic.",
      description:
        'Measures RTT and packet loss between the entry and the exit in use. Then it runs a download and ' +
        'an upload, each with ordinary TCP and through the service. Ordinary TCP is one direct connection ' +
        "with cubic and default buffers. The test needs no additional software or open port. 'arctic " +
        "history SERVICE' lists the results. The exit code is 6 if a transfer failed.",
      args: [SERVICE],
      flags: [
        {
          name: 'seconds',
          type: 'integer',
          value: 'N',
          summary: `Duration of each transfer, ${rangeText(BOUNDS.seconds)}.`,
        },
        {
          name: 'megabytes',
          type: 'integer',
          value: 'N',
          summary: `Total data limit for all transfers, ${rangeText(BOUNDS.megabytes)}.`,
        },
      ],
      examples: [
        { line: 'arctic services test web', says: 'about 45 s and at most 500 MB' },
        { line: 'arctic services test web --megabytes 5000', says: 'for a 1 Gbit/s link' },
        {
          line: 'arctic services test web --seconds 3 --megabytes 20 --json',
          says: 'a short test of a metered link',
        },
      ],
      json: { api: 'LineTest' },
      load: async () => (await import('../commands/line-test.ts')).test,
    },
    {
      name: 'services delete',
      changes: true,
      aliases: ['services rm', 'services remove'],
      summary: 'Delete a service and its routes.',
      description:
        'Deletes a service with its routes and resets its connections. To drain it first, delete its routes ' +
        "and wait until 'arctic services flows SERVICE' lists no connection.",
      args: [SERVICE],
      flags: [
        {
          ...RESET_FLOWS,
          summary: 'No effect: the connections of a deleted service always end.',
        },
        DRY_RUN,
      ],
      examples: [{ line: 'arctic services delete web --yes', says: 'delete without a prompt' }],
      json: orDryRun({ schema: 'DELETED_SERVICE' }),
      load: async () => (await import('../commands/services.ts')).remove,
    },
  ],
};
