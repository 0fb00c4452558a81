import { BOUNDS } from '../../events/line-test.ts';
import { SETTINGS } from '../../src/vocabulary/service-settings.ts';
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
        "Lists the services that operators have made, each with the status that its entry reports. To see the reason for a status, run 'arctic services get SERVICE'.",
      legends: [
        {
          title: 'STATUS column',
          rows: [
            ['applied', 'The configuration is in effect, and traffic is carried.'],
            ['fallback', 'Traffic is carried through a fallback exit.'],
            ['pending', 'The agent is starting or applying a change.'],
            [
              'bypassed',
              'The service is stopped or has no reachable exit, so its traffic is sent outside Arctic, NOT encrypted.',
            ],
            [
              'rejected',
              'The service is stopped or has no reachable exit, and it is set to block its traffic in that case.',
            ],
            ['tcp-only', 'TCP is carried, but the tunnel for other protocols is down.'],
            [
              'unencrypted',
              "Some traffic leaves the host NOT encrypted, usually because of another program's firewall or routing rule.",
            ],
            [
              'overlap',
              'An attached network of the entry takes part of a route. That traffic is NOT encrypted.',
            ],
            ['dropped', 'A firewall on the entry or the exit drops the traffic.'],
            ['failing', 'Carried connections fail to open, or are reset.'],
            ['failed', 'The agent could not apply the configuration.'],
            ['unknown', "The service's entry has not reported a status."],
            [
              'hub-STATUS',
              "The service's exit is a hub. STATUS is the status of the next service, which leads from the hub to the next site.",
            ],
          ],
        },
        {
          title: 'FLAGS column',
          rows: [
            ['C+', 'The service has the class high.'],
            ['C-', 'The service has the class low.'],
            ['F', 'The service has fallback exits.'],
            ['I', 'The service has its own network interface.'],
            ['K', "Servers see each client's own address (--keep-source)."],
            ['L', 'The service is locked, so only full members can change it.'],
            ['N', 'The service never uses a standby uplink (--no-standby).'],
            ['T', "Servers see each client's own address, for TCP only (--fully-transparent)."],
            ['Q', 'The service has a bandwidth limit.'],
          ],
        },
      ],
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
        { name: 'all', type: 'boolean', summary: 'Also the connections between sites, such as paris-hq.' },
      ],
      examples: [
        { line: 'arctic services list', says: 'the services that operators have made' },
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
        "Creates a service. The service carries no traffic until you add a route with 'arctic routes " +
        "add'. By default, traffic enters the service at the agent that the CLI connects to. To choose a " +
        'different entry, use --source-peer.',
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
        "Changes only the given settings. To turn off a setting, put 'no-' before its name, as in " +
        "--no-locked. To remove an address, give an empty value, as in --desired-ipv4 ''. Open " +
        "connections normally continue. They are reset if you change the service's entry or exit, or if " +
        'you turn off --keep-source or --fully-transparent.',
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
      summary: 'Create a service that carries the opposite direction of an existing service.',
      description:
        "A service carries connections that start at its entry's site. The reverse service carries " +
        "connections that start at the exit's site, such as incoming VoIP. The reverse service gets the " +
        'same transport, bandwidth limit, class, standby rule, client address settings and failure policy as the original ' +
        'service. Each route is copied with its source and destination swapped, and without its port ' +
        'filter. If you add routes to the original service later, run the command again to copy them.',
      args: [SERVICE],
      flags: [
        {
          name: 'client-cidr',
          type: 'networks',
          value: 'CIDR',
          summary:
            "Networks of the clients at the original service's entry. By default, the command uses the " +
            "source network of each route. For a route without a source network, it uses the entry's local " +
            'networks.',
        },
        {
          name: 'name',
          type: 'text',
          value: 'NAME',
          summary:
            "Name of the new service. By default, the reverse of 'web' is named 'web-reverse', and the reverse of 'paris-london' is named 'london-paris'.",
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
        'Shows the connections and throughput of each service on an agent, with the busiest service ' +
        'first. The busiest clients are listed below the services. The throughput includes all ' +
        'protocols. In a terminal, the display refreshes until you stop it. In a script, it is printed ' +
        'once.',
      legends: [
        {
          title: 'Columns',
          rows: [
            ['CONNECT TIME', 'The average time that a new connection took to reach its server.'],
            ['HELD BY LIMIT', "How many times the service's bandwidth limit delayed traffic."],
            ['ERRORS', 'The number of connections that were refused or failed.'],
          ],
        },
      ],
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
        "Lists a service's open TCP connections, grouped by client, with the busiest client first. " +
        'If there are more than 1,000 connections, the list shows the 1,000 that have transferred the most bytes. ' +
        "If the agent that you query is not the service's entry or exit, the list comes from the entry.",
      legends: [
        {
          title: 'Columns',
          rows: [
            [
              'STATE',
              'The state of the connection, including whether it is waiting for an outage to end or has resumed after one.',
            ],
            ['OPEN', 'The time that the connection took to reach its server.'],
            [
              'RTT, LOSS',
              'The round-trip time and packet loss of the data that this agent sends to its peer. With the KCP transport, all connections to one peer show the same values.',
            ],
            [
              'RETAINED',
              'The amount of data that the agent buffers so that the connection can resume after an outage. A dash means that the connection cannot resume.',
            ],
          ],
        },
      ],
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
      summary: "Compare the speed of a service's link with and without Arctic.",
      description:
        "Measures the RTT and packet loss between a service's entry and its current exit. The test then " +
        'runs a download and an upload twice: once through the service, and once over a plain TCP ' +
        'connection that uses CUBIC and default buffers. You do not need to install software or open ' +
        "ports. To see earlier results, run 'arctic history SERVICE'. The exit code is 6 if a transfer " +
        'fails.',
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
        'Deletes a service with its routes and resets its connections. To let open connections finish ' +
        "first, delete only the routes, and wait until 'arctic services flows SERVICE' lists no " +
        'connection.',
      args: [SERVICE],
      flags: [
        {
          ...RESET_FLOWS,
          summary: 'This flag has no effect here, because deleting a service always resets its connections.',
        },
        DRY_RUN,
      ],
      examples: [{ line: 'arctic services delete web --yes', says: 'delete without a prompt' }],
      json: orDryRun({ schema: 'DELETED_SERVICE' }),
      load: async () => (await import('../commands/services.ts')).remove,
    },
  ],
};
