import { ROUTE_SETTINGS } from '../../src/vocabulary/route-settings.ts';
import type { Argument, Flag, Group } from '../command.ts';
import { flagOf } from '../parse/setting-flags.ts';
import { DRY_RUN, orDryRun } from './dry-run.ts';

const SERVICE: Flag = {
  name: 'service',
  type: 'text',
  value: 'SERVICE',
  required: true,
  summary: 'Id or name of the service.',
  completes: 'service',
};
const ROUTE: Argument = {
  name: 'ROUTE',
  required: true,
  summary: "The route's number within its service, or the route's full ID (rte_...).",
};

export const RESET_FLOWS: Flag = {
  name: 'reset-flows',
  type: 'boolean',
  summary: 'Also reset the open connections that use the route. By default, they continue.',
};

export const ROUTES: Group = {
  name: 'routes',
  aliases: ['route'],
  summary: 'Rules that select the traffic of a service.',
  commands: [
    {
      name: 'routes list',
      aliases: ['routes ls'],
      summary: 'List the routes of all services, or of one.',
      description:
        'Lists routes. To see how much each route is used, add --usage or --unused. The usage data comes ' +
        "from each service's entry. If an entry does not respond, the usage of " +
        'its routes is shown as unknown, and those routes are not counted as unused.',
      flags: [
        { ...SERVICE, required: false },
        {
          name: 'usage',
          type: 'boolean',
          summary: "Show each route's traffic in the last week, and when the route was last used.",
        },
        {
          name: 'unused',
          type: 'text',
          value: 'TIME',
          summary: 'Only the routes that have carried nothing for this long, such as 90d.',
        },
      ],
      examples: [
        { line: 'arctic routes list', says: 'all routes' },
        { line: 'arctic routes list --service web', says: 'the routes of one service' },
        { line: 'arctic routes list --unused 90d', says: 'the routes that nobody has used for 90 days' },
      ],
      json: { api: 'RouteWithUsage', list: true },
      load: async () => (await import('../commands/routes.ts')).list,
    },
    {
      name: 'routes add',
      changes: true,
      aliases: ['routes create'],
      summary: 'Add a route to a service.',
      description:
        'Adds a route with a source, a destination, or both. Each is a network or a site. A route that ' +
        "names a site follows that site's networks. To add several routes at " +
        'once, separate the networks with commas. To match only part of the traffic, use --protocol, ' +
        '--ports or --except. Traffic that matches no route is bypassed, NOT encrypted. By default, a ' +
        "route does not apply to the networks that are attached to the service's entry. The " +
        'command lists any such networks. To carry traffic to them too, use --include-local.',
      flags: [SERVICE, ...ROUTE_SETTINGS.map(flagOf), DRY_RUN],
      examples: [
        {
          line: 'arctic routes add --service web --dest-cidr 192.168.7.0/24',
          says: 'everything to one network',
        },
        {
          line: 'arctic routes add --service backup --dest-site hq --ports 873',
          says: 'rsync to every network of a site',
        },
        {
          line: 'arctic routes add --service web --priority 200 --source-cidr 10.0.0.0/8 --dest-cidr 2.2.2.2/32',
          says: 'from one network to one host',
        },
        {
          line: 'arctic routes add --service web --dest-cidr 10.2.0.0/16 --except 10.2.9.0/24',
          says: 'a network except one subnet',
        },
        {
          line: 'arctic routes add --service web --dest-cidr 10.3.0.0/16 --protocol tcp --ports 445,22',
          says: 'only file shares and SSH',
        },
      ],
      json: orDryRun({ api: 'RoutesAdded' }),
      load: async () => (await import('../commands/routes.ts')).add,
    },
    {
      name: 'routes update',
      changes: true,
      summary: 'Change a route.',
      description:
        'Changes only the given fields. To remove a CIDR, a site, the ports or the exceptions, give an empty ' +
        "value, as in --source-cidr ''. To exclude the entry's attached networks, use " +
        '--no-include-local. A new value for --ports or --except replaces the whole existing list. The ' +
        'route gets a new number if you add its first filter (a protocol, ports or exceptions) or remove ' +
        'its last filter. A route that names a site gets a new number whenever it matches other traffic.',
      args: [ROUTE],
      flags: [SERVICE, ...ROUTE_SETTINGS.map(flagOf), RESET_FLOWS, DRY_RUN],
      examples: [
        { line: 'arctic routes update 1 --service web --priority 300', says: 'change the priority' },
      ],
      json: orDryRun({ api: 'Route' }),
      load: async () => (await import('../commands/routes.ts')).update,
    },
    {
      name: 'routes delete',
      changes: true,
      aliases: ['routes rm', 'routes remove'],
      summary: 'Delete a route.',
      args: [ROUTE],
      flags: [SERVICE, RESET_FLOWS, DRY_RUN],
      examples: [
        { line: 'arctic routes delete 1 --service web --yes', says: 'delete without a prompt' },
        { line: 'arctic routes delete 1 --service web --dry-run', says: 'show where its traffic would go' },
      ],
      json: orDryRun({ schema: 'DELETED_ROUTE' }),
      load: async () => (await import('../commands/routes.ts')).remove,
    },
  ],
};
