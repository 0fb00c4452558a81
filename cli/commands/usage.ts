import type { Static } from 'typebox';
import { EXIT } from '../../events/errors.ts';
import type { UsageOfAll } from '../../src/api/schemas/members.ts';
import type { Immutable } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { peerId, peerNames, serviceId } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { Failure } from '../failure.ts';
import { measured } from '../members/measured.ts';
import { askMembers, membersAmong, noteSilent, type Reply } from '../members/members.ts';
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

export const usage: Run = async (context, input) => {
  const { output, terminal, clock } = context;
  const zone = readZone(input.text('zone'));
  const period = readPeriod(input, clock.now(), zone);
  const client = await context.hostClient();
  const [service, peer, all] = [input.text('service'), input.text('with'), input.flag('all')];
  const query = {
    by: input.text('by') ?? 'service',
    ...period,
    zone: input.text('zone'),
    service: service === undefined ? undefined : await serviceEver(service, client),
    peer: peer === undefined ? undefined : await peerId(peer, client),
    limit: input.number('limit'),
  };
  const ask = (host: Client) => measured(host.get('/v1/usage', { query }));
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
    terminal.data(usageCsv(hosts, query.by));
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
