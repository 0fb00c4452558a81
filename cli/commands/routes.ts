import { EXIT } from '../../src/vocabulary/errors.ts';
import { checkNetwork } from '../../src/vocabulary/net/cidr.ts';
import {
  CHOICE_FIELDS,
  choiceSuffix,
  destinationOf,
  isNarrowed,
  isWithin,
} from '../../src/vocabulary/net/route-choice.ts';
import { addedTexts, DEFAULT_PRIORITY, ROUTE_SETTINGS } from '../../src/vocabulary/route-settings.ts';
import type { Route } from '../answers.ts';
import { serviceId } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { rememberNames } from '../config/known-names.ts';
import { mayChange } from '../effect/preview.ts';
import { listWithUsage, unusedSeconds } from '../effect/route-usage.ts';
import { usageFailure } from '../failure.ts';
import { show } from '../fields.ts';
import type { Column } from '../output/output.ts';
import type { Input } from '../parse/input.ts';
import { flagValues, nothingToChange } from '../parse/setting-flags.ts';
import { routeNotes } from '../text/local-networks.ts';
import { hasSite, sideText } from '../text/route-sides.ts';
import { noteShortcutByHand } from './site-links.ts';

export const routeColumns: readonly Column<Route>[] = [
  { title: 'ID', value: (row) => show(row, 'id'), align: 'right' },
  { title: 'PRIORITY', value: (row) => show(row, 'priority'), align: 'right' },
  { title: 'SOURCE', value: (row) => sideText(row, 'source') ?? show(row, 'source_cidr') },
  {
    title: 'DESTINATION',
    value: (row) =>
      `${sideText(row, 'dest') ?? show(row, 'dest_cidr')}${choiceSuffix(row)}${addedTexts(row, 'flag')
        .map((text) => ` (${text})`)
        .join('')}`,
  },
];

const SIDES = ['source', 'dest'] as const;

const routesPath = (service: string) => `/v1/services/${encodeURIComponent(service)}/routes` as const;

/** An id names a route whose number is ambiguous. */
function routeNumber(text: string): string {
  if (!/^([1-9]\d{0,15}|rte_\w{26})$/.test(text))
    throw usageFailure(`ROUTE must be a number from the ID column of 'arctic routes list', not '${text}'.`);
  return text;
}

/** What becomes of connections that are established already. */
export const flowEffect = (input: Input) => (input.flag('reset-flows') ? { reset_flows: true } : {});

const namesSite = (input: Input): boolean => SIDES.some((side) => input.text(`${side}-site`) !== undefined);

/** Without the networks, whose flags may be repeated. */
function settingsOf(input: Input): Record<string, unknown> {
  const { source_cidr: _source, dest_cidr: _dest, ports, ...settings } = flagValues(ROUTE_SETTINGS, input);
  for (const side of SIDES)
    if (input.text(`${side}-site`) && input.list(`${side}-cidr`)?.length)
      throw usageFailure(`a route takes --${side}-site or --${side}-cidr, but not both.`);
  return { ...settings, ...(ports !== undefined && { ports: String(ports) || null }) };
}

/** Each source with each destination of its family. A network without such a partner is paired too, so that the agent refuses it. */
function pairsOf(sources: readonly string[], dests: readonly string[]) {
  if (sources.length === 0) return dests.map((dest_cidr) => ({ dest_cidr }));
  if (dests.length === 0) return sources.map((source_cidr) => ({ source_cidr }));
  const fits = (cidr: string, others: readonly string[]) =>
    others.some((other) => other.includes(':') === cidr.includes(':'));
  return sources.flatMap((source_cidr) =>
    dests
      .filter((dest) => fits(dest, [source_cidr]) || !fits(dest, sources) || !fits(source_cidr, dests))
      .map((dest_cidr) => ({ source_cidr, dest_cidr })),
  );
}

/** Each route gets the exceptions inside its destination. All get one that fits none, so that the agent refuses it. */
function shareExceptions(pairs: readonly Parameters<typeof destinationOf>[0][], except: readonly string[]) {
  const canonical = (text: string) => {
    const checked = checkNetwork(text);
    return 'cidr' in checked ? checked.cidr : undefined;
  };
  const fits = (text: string, pair: (typeof pairs)[number]): boolean => {
    const [inner, outer] = [canonical(text), canonical(destinationOf(pair))];
    return inner !== undefined && outer !== undefined && isWithin(inner, outer);
  };
  const stray = except.filter((cidr) => !pairs.some((pair) => fits(cidr, pair)));
  return pairs.map((pair) => ({
    ...pair,
    except_cidrs: except.filter((cidr) => stray.includes(cidr) || fits(cidr, pair)),
  }));
}

/** An empty value takes the CIDR away. */
function changeOfSide(input: Input, side: 'source' | 'dest'): Record<string, unknown> {
  const networks = input.list(`${side}-cidr`);
  if (networks === undefined) return {};
  if (networks.length > 1)
    throw usageFailure(
      `a route can have only one --${side}-cidr, but you gave ${networks.length}. To add routes for the other networks, use 'arctic routes add'.`,
    );
  return { [`${side}_cidr`]: networks[0] ?? null };
}

export const list: Run = async (context, input) => {
  const unused = unusedSeconds(input);
  const isMeasured = unused !== undefined || input.flag('usage');
  const client = await context.client();
  const wanted = input.text('service');
  if (wanted === undefined) {
    const services = await client.list('/v1/services', 'services');
    const names = new Map(services.map(({ id, name }) => [id, name]));
    const service: Column<Route> = {
      title: 'SERVICE',
      value: (row) => names.get(row.service_id) ?? row.service_id,
      shrinkTo: 12,
    };
    const columns = [service, ...routeColumns];
    if (isMeasured) await listWithUsage(context, client, services, columns, unused);
    else
      await context.output.table(
        services.flatMap(({ routes }) => routes),
        columns,
        'No routes.',
      );
    return EXIT.success;
  }
  // One answer shows one moment; pages would not.
  const service = await client.get(`/v1/services/${encodeURIComponent(await serviceId(wanted, client))}`);
  rememberNames(
    context.configPath,
    `route:${wanted}`,
    service.routes.map((row) => show(row, 'id')),
  );
  if (isMeasured) await listWithUsage(context, client, [service], routeColumns, unused);
  else await context.output.table(service.routes, routeColumns, 'No routes.');
  return EXIT.success;
};

export const add: Run = async (context, input) => {
  const networks = pairsOf(input.list('source-cidr') ?? [], input.list('dest-cidr') ?? []);
  const pairs = networks.length === 0 && namesSite(input) ? [{}] : networks;
  // An unset variable must not give a wider route than was meant.
  for (const flag of ['ports', 'except', 'source-site', 'dest-site'])
    if ((input.list(flag) ?? input.text(flag))?.length === 0)
      throw usageFailure(`--${flag} is empty. Give a value, or leave the flag out.`);
  const except = input.list('except');
  const routes = (except ? shareExceptions(pairs, except) : pairs).map((pair) => ({
    priority: DEFAULT_PRIORITY,
    ...settingsOf(input),
    ...pair,
  }));
  if (routes.length === 0)
    throw usageFailure(
      'a route needs --source-cidr, --dest-cidr, or both. To name a site, use --source-site or --dest-site.',
    );
  const client = await context.client();
  const service = await serviceId(input.requiredText('service'), client);
  const change = { method: 'POST', path: routesPath(service), body: { routes } } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const answer = await client.post(change.path, change);
  await context.output.either(
    answer,
    () =>
      `${answer.route_ids.length > 1 ? 'Routes' : 'Route'} ${answer.route_ids.join(', ')} added to service ${input.requiredText('service')}.\n`,
  );
  for (const note of await routeNotes(client, service, answer.route_ids)) context.terminal.note(note);
  if (input.text('dest-site')) await noteShortcutByHand(context, client, service);
  return EXIT.success;
};

export const update: Run = async (context, input) => {
  const route = routeNumber(input.arg(0));
  const body = { ...settingsOf(input), ...changeOfSide(input, 'source'), ...changeOfSide(input, 'dest') };
  if (Object.keys(body).length === 0) throw usageFailure(nothingToChange(ROUTE_SETTINGS));
  const client = await context.client();
  const service = await serviceId(input.requiredText('service'), client);
  const change = {
    method: 'PUT',
    path: `${routesPath(service)}/${route}`,
    body,
    query: flowEffect(input),
  } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const row = await client.put(change.path, change);
  await context.output.either(row, () => context.output.renderTable([row], routeColumns));
  const why = hasSite(row)
    ? 'a route that names a site is replaced when it matches other traffic'
    : namesSite(input) || !CHOICE_FIELDS.some((field) => field in body)
      ? 'the route no longer names a site'
      : `the route is ${isNarrowed(row) ? 'now' : 'no longer'} narrowed by protocol, port or excluded networks`;
  if (!route.startsWith('rte_') && row.id !== Number(route))
    context.terminal.note(`Note: the route's ID changed from ${route} to ${row.id}, because ${why}.`);
  if (['dest_cidr', 'dest_site', 'except_cidrs', 'include_local'].some((field) => field in body))
    for (const note of await routeNotes(client, service, [row.id])) context.terminal.note(note);
  return EXIT.success;
};

export const remove: Run = async (context, input) => {
  const route = routeNumber(input.arg(0));
  const client = await context.client();
  const service = await serviceId(input.requiredText('service'), client);
  const number = route.startsWith('rte_')
    ? (await client.get(`${routesPath(service)}/${route}`)).id
    : Number(route);
  const question = `Delete route ${route} of service ${input.requiredText('service')}?`;
  const change = {
    method: 'DELETE',
    path: `${routesPath(service)}/${route}`,
    query: flowEffect(input),
    question,
  } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  await client.delete(change.path, change);
  await context.output.either(
    { deleted: number, service_id: service },
    () => `Route ${route} of service ${input.requiredText('service')} deleted.\n`,
  );
  return EXIT.success;
};
