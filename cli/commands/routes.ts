import { EXIT } from '../../events/errors.ts';
import type { Route } from '../answers.ts';
import type { Run } from '../command.ts';
import { usageFailure } from '../failure.ts';
import { show } from '../fields.ts';
import type { Input } from '../input.ts';
import { rememberNames } from '../known-names.ts';
import { routeNotes } from '../local-networks.ts';
import type { Column } from '../output.ts';
import { serviceId } from '../resolve.ts';

export const routeColumns: readonly Column<Route>[] = [
  { title: 'ID', value: (row) => show(row, 'id'), align: 'right' },
  { title: 'PRIORITY', value: (row) => show(row, 'priority'), align: 'right' },
  { title: 'SOURCE', value: (row) => show(row, 'source_cidr') },
  {
    title: 'DESTINATION',
    value: (row) => `${show(row, 'dest_cidr')}${row.include_local ? ' (include-local)' : ''}`,
  },
];

const routesPath = (service: string) => `/v1/services/${encodeURIComponent(service)}/routes` as const;

function routeNumber(text: string): string {
  if (!/^[1-9]\d{0,15}$/.test(text))
    throw usageFailure(`ROUTE is the number that 'arctic routes list' shows under ID, not '${text}'.`);
  return text;
}

/** What becomes of connections that are established already. */
export const flowEffect = (input: Input) => (input.flag('reset-flows') ? { reset_flows: true } : {});

/** An empty value takes a CIDR away. */
const orNull = (text: string): string | null => (text === '' ? null : text);

function ruleOf(input: Input): Record<string, unknown> {
  const source = input.text('source-cidr');
  const dest = input.text('dest-cidr');
  const priority = input.number('priority');
  const local = input.toggle('include-local');
  return {
    ...(local === undefined ? {} : { include_local: local }),
    ...(priority === undefined ? {} : { priority }),
    ...(source === undefined ? {} : { source_cidr: orNull(source) }),
    ...(dest === undefined ? {} : { dest_cidr: orNull(dest) }),
  };
}

export const list: Run = async (context, input) => {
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
    await context.output.table(
      services.flatMap(({ routes }) => routes),
      [service, ...routeColumns],
      'No routes.',
    );
    return EXIT.success;
  }
  // One answer shows one moment; pages would not.
  const { routes: rows } = await client.get(
    `/v1/services/${encodeURIComponent(await serviceId(wanted, client))}`,
  );
  rememberNames(
    context.configPath,
    `route:${wanted}`,
    rows.map((row) => show(row, 'id')),
  );
  await context.output.table(rows, routeColumns, 'No routes.');
  return EXIT.success;
};

export const add: Run = async (context, input) => {
  const rule = ruleOf(input);
  if (!rule.source_cidr && !rule.dest_cidr)
    throw usageFailure('a route needs --source-cidr, --dest-cidr, or both.');
  const client = await context.client();
  const service = await serviceId(input.requiredText('service'), client);
  const answer = await client.post(routesPath(service), { body: { routes: [rule] } });
  await context.output.either(
    answer,
    () => `Route ${show(answer, 'route_ids')} added to service ${input.requiredText('service')}.\n`,
  );
  for (const note of await routeNotes(client, service, answer.route_ids[0])) context.terminal.note(note);
  return EXIT.success;
};

export const update: Run = async (context, input) => {
  const route = routeNumber(input.arg(0));
  const body = ruleOf(input);
  if (Object.keys(body).length === 0)
    throw usageFailure('nothing to change: give --priority, --source-cidr, --dest-cidr or --include-local.');
  const client = await context.client();
  const service = await serviceId(input.requiredText('service'), client);
  const row = await client.put(`${routesPath(service)}/${route}`, { body, query: flowEffect(input) });
  await context.output.either(row, () => context.output.renderTable([row], routeColumns));
  if ('dest_cidr' in body || 'include_local' in body)
    for (const note of await routeNotes(client, service, row.id)) context.terminal.note(note);
  return EXIT.success;
};

export const remove: Run = async (context, input) => {
  const route = routeNumber(input.arg(0));
  const client = await context.client();
  const service = await serviceId(input.requiredText('service'), client);
  await context.confirm(`Delete route ${route} of service ${input.requiredText('service')}?`);
  await client.delete(`${routesPath(service)}/${route}`, { query: flowEffect(input) });
  await context.output.either(
    { deleted: Number(route), service_id: service },
    () => `Route ${route} of service ${input.requiredText('service')} deleted.\n`,
  );
  return EXIT.success;
};
