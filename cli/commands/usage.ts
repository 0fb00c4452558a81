import type { Static } from 'typebox';
import type { SiteList } from '../../projections/verdict/roster.ts';
import type { UsageOfAll } from '../../src/api/schemas/members.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Immutable } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { peerId, peerNames, serviceId } from '../client/resolve.ts';
import { connectedSites } from '../client/site-support.ts';
import type { Run } from '../command.ts';
import { Failure, usageFailure } from '../failure.ts';
import { askMembers, membersAmong, noteSilent, type Reply } from '../members/members.ts';
import { bySite, withAll } from '../members/site-usage.ts';
import { printable } from '../output/terminal.ts';
import { findOn } from '../parse/filters.ts';
import { readPeriod, readZone } from '../parse/usage-period.ts';
import { entry } from '../text/story.ts';
import { gapsOf, type HostUsage, usageCsv, usageText } from '../text/usage.ts';

/** A deleted service has usage too. Only a credential that reads history can look its name up. */
const serviceEver = (name: string, client: Client): Promise<string> =>
  serviceId(name, client).catch(async (error: unknown) => {
    if (!(error instanceof Failure) || error.exit !== EXIT.general) throw error;
    const found = await findOn(client)(name, 'entity').catch(() => undefined);
    return found?.matches.find(({ kind }) => kind === 'service')?.id ?? Promise.reject(error);
  });

/** The default and the maximum of the API's `limit`. */
const [DEFAULT_ROWS, MAX_ROWS] = [100, 1_000];

/** A gateway often has the name of its site. For a script that name still means the one peer. */
async function peersNamed(
  name: string,
  client: Client,
  list: SiteList | undefined,
  prefersSite: boolean,
): Promise<readonly string[]> {
  const gateways = list?.sites.find((site) => site.name === name || site.id === name)?.gateways ?? [];
  const isPeer = list?.sites.some((site) => site.gateways.some((one) => one.name === name));
  return gateways.length > 0 && (prefersSite || !isPeer)
    ? gateways.map(({ id }) => id)
    : [await peerId(name, client)];
}

export const usage: Run = async (context, input) => {
  const { output, terminal, clock } = context;
  const zone = readZone(input.text('zone'));
  const period = readPeriod(input, clock.now(), zone);
  const client = await context.hostClient();
  const [service, peer, all] = [input.text('service'), input.text('with'), input.flag('all')];
  const list = await connectedSites(client);
  // Scripts keep their rows by service.
  const isForPeople = output.format === 'table' && input.text('output') !== 'csv';
  const by = input.text('by') ?? (list && isForPeople && service === undefined ? 'site' : 'service');
  if (by === 'site' && list === undefined)
    throw usageFailure(
      'this cluster has no connected sites, or this credential cannot read them. Use --by peer.',
    );
  const limit = input.number('limit');
  const query = {
    by: by === 'site' ? 'peer' : by,
    ...period,
    zone: input.text('zone'),
    service: service === undefined ? undefined : await serviceEver(service, client),
    limit: by === 'site' ? MAX_ROWS : limit,
  };
  const [first, ...others] = peer === undefined ? [] : await peersNamed(peer, client, list, isForPeople);
  async function ask(host: Client): Promise<HostUsage['answer']> {
    const askFor = (id: string | undefined) => host.get('/v1/usage', { query: { ...query, peer: id } });
    const answer = withAll([await askFor(first), ...(await Promise.all(others.map(askFor)))]);
    return by === 'site' ? bySite(answer, list?.sites ?? [], limit ?? DEFAULT_ROWS) : answer;
  }
  async function askOne(): Promise<Reply<HostUsage['answer']>> {
    const answer = await ask(client);
    const names = await peerNames(client);
    const { peer_id } = answer;
    return { peer_id, name: names.get(peer_id) ?? peer_id, is_local: true, answer, error: null };
  }
  const members = all
    ? await askMembers(client, membersAmong((await client.get('/v1/cluster/status')).peers), ask)
    : [await askOne()];
  const hosts = members.flatMap(({ name, answer }) => (answer === null ? [] : { name, answer }));
  const complete = hosts.length === members.length;

  if (input.text('output') === 'csv') {
    terminal.data(usageCsv(hosts, by));
    noteSilent(context, members, 'the usage of');
    for (const host of hosts)
      for (const gap of gapsOf(host)) terminal.note(printable(`Note: on ${host.name}, ${gap}.`));
  } else {
    const joined: Immutable<Static<typeof UsageOfAll>> = { complete, members };
    await output.either(all ? joined : hosts[0]?.answer, () =>
      members
        .map(({ name, answer, error }) =>
          answer === null
            ? `${entry(`Usage of ${name} is unknown: ${error}.`, output.columns, '')}\n`
            : usageText({ name, answer }, zone, context),
        )
        .join('\n'),
    );
  }
  if (hosts.length > 1)
    terminal.note("Note: both ends count the same bytes, so do not sum the hosts' totals.");
  if (!all && service !== undefined && hosts[0]?.answer.rows.length === 0)
    terminal.note('Note: a host counts only the traffic that it carries. To see every host, add --all.');
  return complete ? EXIT.success : EXIT.connection;
};
