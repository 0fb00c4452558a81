/** The present rates of clients. Only the entry of a service knows them. */
import type { Static } from 'typebox';
import type { TrafficByClient } from '../../src/api/schemas/members.ts';
import type { Clock } from '../../src/vocabulary/clock.ts';
import type { Answer, BriefService, Immutable } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { Refusal } from '../failure.ts';
import { WITHOUT_CLIENTS } from './measured.ts';
import { askMembers, type Member, type Reply } from './members.ts';

export type EntryClients = Immutable<Pick<Static<typeof TrafficByClient>, 'clients' | 'entries'>>;
type ClientsNow = Answer<'GET /v1/traffic/clients'>;
type Service = Pick<BriefService, 'id' | 'name' | 'source_peer_id'>;

/** A silent entry delays a round by seconds, and the list of services may be long. Both are asked again after this time. */
const RENEW_MS = 30_000;
/** Of one entry. */
const MOST_CLIENTS = 100;

function ratesAt({ peer_id, name, answer }: Reply<ClientsNow>, services: ReadonlyMap<string, Service>) {
  if (answer === null) return [];
  const named = new Set(answer.clients.map(({ service_id }) => service_id));
  const sums = answer.services
    .filter(({ service_id, side }) => side === 'entry' && !named.has(service_id))
    .map(({ side: _side, ...rates }) => ({ address: null, ...rates }));
  return [...answer.clients, ...sums].flatMap((rate) => {
    const service = services.get(rate.service_id);
    return service?.source_peer_id === peer_id ? { ...rate, service: service.name, entry: name } : [];
  });
}

/** Each call of the result asks the entries once. */
export function watchClients(
  client: Client,
  { names, only }: { readonly names: ReadonlyMap<string, string>; readonly only: string | undefined },
  clock: Clock,
): () => Promise<EntryClients> {
  let services = new Map<string, Service>();
  let answering: readonly Member[] = [];
  let silent: readonly Reply<ClientsNow>[] = [];
  let renewAt = Number.NEGATIVE_INFINITY;

  async function renew(): Promise<void> {
    const [all, asked] = await Promise.all([briefServices(client), client.get('/v1/cluster/identity')]);
    const wanted = all.filter(({ id }) => only === undefined || id === only);
    services = new Map(wanted.map((one) => [one.id, one]));
    answering = [...new Set(wanted.map((one) => one.source_peer_id))].map((peer_id) => ({
      peer_id,
      name: names.get(peer_id) ?? peer_id,
      is_local: peer_id === asked.peer_id,
    }));
    silent = [];
    renewAt = clock.monotonic() + RENEW_MS;
  }

  return async () => {
    if (clock.monotonic() >= renewAt)
      await renew().catch((error: unknown) => {
        if (!(error instanceof Refusal)) throw error;
      });
    const fresh = await askMembers(client, answering, (far) =>
      far.get('/v1/traffic/clients', { query: { limit: MOST_CLIENTS } }),
    );
    const replies = [...fresh, ...silent];
    answering = replies.filter(({ error }) => error === null);
    silent = replies.filter(({ error }) => error !== null);
    return {
      clients: replies
        .flatMap((reply) => ratesAt(reply, services))
        .sort((a, b) => b.download_mbps + b.upload_mbps - a.download_mbps - a.upload_mbps),
      entries: replies.map(({ answer, ...member }) => ({
        ...member,
        clients_kept: answer?.clients_kept ?? null,
      })),
    };
  };
}

/** One sentence for each reason why clients are missing. */
export function clientNotes({ entries }: EntryClients): readonly string[] {
  const hosts = new Map<string, readonly string[]>();
  for (const { name, error, clients_kept } of entries) {
    const why = error ?? WITHOUT_CLIENTS[clients_kept ?? 'kept'];
    if (why !== undefined) hosts.set(why, [...(hosts.get(why) ?? []), name]);
  }
  return [...hosts].map(([why, all]) => `the clients at ${all.join(', ')} are unknown: ${why}.`);
}
