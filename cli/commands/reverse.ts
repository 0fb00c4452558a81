import { EXIT } from '../../events/errors.ts';
import type { Answer, BriefService } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { peerNames, serviceId } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { Failure, Refusal } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import { routeNotes } from '../text/local-networks.ts';
import { routeColumns } from './routes.ts';

type Reversed = Answer<'POST /v1/services/:id/reverse'>;

/** The table shows this many routes, and as many are compared with the networks of their entry. */
const MOST_ROUTES = 20;

const lacksClients = (error: unknown): boolean =>
  error instanceof Refusal && error.details.some(({ pointer }) => pointer === '/client_cidrs');

/** Only the entry knows its own networks, so a request that needs them is repeated there. */
export async function requestReverse(
  client: Client,
  { id, source_peer_id }: Pick<BriefService, 'id' | 'source_peer_id'>,
  body: { readonly name?: string | undefined; readonly client_cidrs?: readonly string[] | undefined } = {},
): Promise<Reversed> {
  const path = `/v1/services/${encodeURIComponent(id)}/reverse` as const;
  try {
    return await client.post(path, { body });
  } catch (error) {
    if (!lacksClients(error)) throw error;
    return client
      .post(path, { body, headers: { 'x-arctic-peer': source_peer_id } })
      .catch((second: unknown) => {
        // An entry that is down, too old or limited leaves the first advice standing.
        const isSilent = second instanceof Failure && second.exit === EXIT.connection;
        throw isSilent || (second instanceof Refusal && [403, 404].includes(second.status)) ? error : second;
      });
  }
}

export const reverse: Run = async (context, input) => {
  const { output, terminal } = context;
  const client = await context.client();
  const id = await serviceId(input.arg(0), client);
  const forward = await client.get(`/v1/services/${encodeURIComponent(id)}`, { query: { routes: false } });
  const body = { name: input.text('name'), client_cidrs: input.list('client-cidr') };
  const answer = await requestReverse(client, forward, body);
  const { service, created, routes_added } = answer;
  const added = service.routes.slice(service.routes.length - routes_added).slice(0, MOST_ROUTES);
  const names = output.format === 'table' ? await peerNames(client) : undefined;
  const [from, to] = [service.source_peer_id, service.target_peer_id].map((peer) => names?.get(peer) ?? peer);
  const headline = created
    ? `Created service ${service.name}, from ${from} to ${to}.`
    : routes_added > 0
      ? `Added the missing routes to service ${service.name}.`
      : `Service ${service.name} carries the other direction already. Nothing was changed.`;
  const more = routes_added - added.length;
  await output.either(answer, () =>
    [
      `${printable(headline)}\n`,
      added.length === 0 ? '' : output.renderTable(added, routeColumns),
      more === 0 ? '' : `${more} more in 'arctic routes list --service ${service.id}'\n`,
    ].join(''),
  );
  const numbers = added.map((route) => route.id);
  for (const note of numbers.length === 0 ? [] : await routeNotes(client, service.id, numbers))
    terminal.note(note);
  if (forward.on_failure === 'reject' && service.on_failure !== 'reject')
    terminal.note(
      printable(
        `Note: ${service.name} goes directly while its exit is down. To refuse that traffic too: arctic services update ${shellWord(service.name)} --on-failure reject`,
      ),
    );
  return EXIT.success;
};
