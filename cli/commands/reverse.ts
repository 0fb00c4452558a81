import { clientNetworks } from '../../projections/desired/segments.ts';
import { isPrivate } from '../../projections/desired/site-networks.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isCidr } from '../../src/vocabulary/net/cidr.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import type { BriefService, Peer } from '../answers.ts';
import type { CallOptions, Client } from '../client/client.ts';
import { peerNames, serviceId } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { mayChange } from '../effect/preview.ts';
import { Failure, Refusal } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import { askNetworks, routeNotes } from '../text/local-networks.ts';
import { withNetworks } from '../text/route-sides.ts';
import { routeColumns } from './routes.ts';

type Forward = Pick<BriefService, 'id' | 'source_peer_id' | 'target_peer_id'>;
type Body = { readonly name?: string | undefined; readonly client_cidrs?: readonly string[] | undefined };

/** The table shows this many routes, and as many are compared with the networks of their entry. */
const MOST_ROUTES = 20;

const lacksClients = (error: unknown): boolean =>
  error instanceof Refusal && error.details.some(({ pointer }) => pointer === '/client_cidrs');

/**
 * The networks that a limited entry reports for its clients. It must not draw other traffic to itself, so they count only if they
 * are private, and neither the exit's own nor routed to another peer.
 */
async function reportedClients(client: Client, entry: Peer, exitId: string): Promise<readonly string[]> {
  const exit = await client.get(`/v1/peers/${exitId}`);
  const [theirs, exits] = await Promise.all([askNetworks(client, entry.id), askNetworks(client, exitId)]);
  if (typeof theirs !== 'object' || typeof exits !== 'object') return [];
  const taken = [
    ...exits.map(({ cidr }) => cidr),
    ...(await client.list('/v1/services', 'services'))
      .filter(({ target_peer_id }) => target_peer_id !== entry.id && target_peer_id !== exitId)
      .flatMap(({ routes }) => routes.flatMap(withNetworks).flatMap(({ dest_cidr }) => dest_cidr ?? [])),
  ];
  const isFree = (cidr: string) =>
    isCidr(cidr) && isPrivate(cidr) && !taken.some((other) => isWithin(cidr, other) || isWithin(other, cidr));
  const clients = clientNetworks(theirs, exit);
  return clients.every(isFree) ? clients : [];
}

/** Only the entry knows its own networks, so a request that needs them is repeated there. A limited entry is asked for them. */
async function requestReverse<Result>(
  client: Client,
  { id, source_peer_id, target_peer_id }: Forward,
  body: Body,
  post: (path: `/v1/services/${string}/reverse`, options: CallOptions) => Promise<Result>,
): Promise<Result> {
  const path = `/v1/services/${encodeURIComponent(id)}/reverse` as const;
  try {
    return await post(path, { body });
  } catch (error) {
    if (!lacksClients(error)) throw error;
    const entry = await client.get(`/v1/peers/${source_peer_id}`).catch(() => undefined);
    if (entry?.role === 'limited') {
      const client_cidrs = await reportedClients(client, entry, target_peer_id);
      if (client_cidrs.length === 0) throw error;
      return post(path, { body: { ...body, client_cidrs } });
    }
    return post(path, { body, headers: { 'x-arctic-peer': source_peer_id } }).catch((second: unknown) => {
      // An entry that is down leaves the first advice standing.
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
  const answer = await requestReverse(client, forward, body, async (path, options) =>
    (await mayChange(context, input, client, { method: 'POST', path, ...options }))
      ? client.post(path, options)
      : undefined,
  );
  if (answer === undefined) return EXIT.success;
  const { service, created, routes_added } = answer;
  const added = service.routes.slice(service.routes.length - routes_added).slice(0, MOST_ROUTES);
  const names = output.format === 'table' ? await peerNames(client) : undefined;
  const [from, to] = [service.source_peer_id, service.target_peer_id].map((peer) => names?.get(peer) ?? peer);
  const headline = created
    ? `Created service ${service.name}, from ${from} to ${to}.`
    : routes_added > 0
      ? `Added the missing routes to service ${service.name}.`
      : `Service ${service.name} already carries the other direction. Nothing was changed.`;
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
        `Note: traffic of ${service.name} is bypassed, NOT encrypted, while its exit is down. To reject that traffic too: arctic services update ${shellWord(service.name)} --on-failure reject`,
      ),
    );
  return EXIT.success;
};
