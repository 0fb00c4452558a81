/** The parts of an effect that only each entry knows: its own networks, and the use of its routes. Neither fails a command. */

import type { Networks } from '../../projections/effect/effect.ts';
import type { Effect, Named, RouteUsage } from '../../src/vocabulary/effect.ts';
import type { Client } from '../client/client.ts';
import { Failure } from '../failure.ts';
import { askMembers, membersAmong, type Reply } from '../members/members.ts';

/** A change at a hub concerns all its branches. Those with changes come first. */
const MAX_ASKED = 16;

export type Entries = ReturnType<typeof entriesOf>;

export function entriesOf(client: Client) {
  const listPeers = () =>
    client.list('/v1/peers', 'peers').catch((error: unknown) => {
      if (error instanceof Failure) return [];
      throw error;
    });
  let listed: ReturnType<typeof listPeers> | undefined;

  /** Does not wait for a peer that is known to be silent. A credential that may not list the peers asks them all. */
  async function ask<T>(
    hosts: readonly Named[],
    question: (client: Client, id: string) => Promise<T>,
  ): Promise<readonly Reply<T>[]> {
    if (hosts.length === 0) return [];
    listed ??= listPeers();
    const peers = await listed;
    const heard = membersAmong(
      peers.filter((peer) => peer.state === 'active' || peer.reached_by || peer.is_local),
    );
    const members = hosts.map(({ id, name }) => ({
      known: heard.find(({ peer_id }) => peer_id === id),
      guess: { peer_id: id, name: peers.find((peer) => peer.id === id)?.name ?? name, is_local: false },
    }));
    const asked = members.flatMap(({ known, guess }) => known ?? (peers.length === 0 ? guess : []));
    const silent = members.flatMap(({ known, guess }) =>
      known || peers.length === 0 ? [] : { ...guess, answer: null, error: 'not reachable' },
    );
    return [...(await askMembers(client, asked, (far, { peer_id }) => question(far, peer_id))), ...silent];
  }

  /** By `SERVICE_ID/NUMBER`. `queries` gives those for one entry. */
  async function usage(
    hosts: readonly Named[],
    queries: (id: string) => readonly { readonly service?: string; readonly routes?: string }[],
  ) {
    const replies = await ask(hosts, async (far, id) => {
      const answers = [];
      for (const query of queries(id)) answers.push((await far.get('/v1/usage/routes', { query })).routes);
      return answers.flat();
    });
    const byEntry = new Map(
      replies.map(({ peer_id, answer }) => [
        peer_id,
        new Map(answer?.map(({ service_id, id, ...used }) => [`${service_id}/${id}`, used])),
      ]),
    );
    return {
      replies,
      /** Only a service's own entry is believed. */
      of: (entry: string, service: string, route: number | null): RouteUsage | null =>
        byEntry.get(entry)?.get(`${service}/${route}`) ?? null,
    };
  }

  return {
    usage,

    /** Works the effect out again if it lacked networks that their hosts tell. */
    async withNetworks<Found extends { readonly effect?: Effect }>(
      workOut: (networks: Networks) => Found | Promise<Found>,
    ): Promise<Found> {
      const first = await workOut(new Map());
      const hosts = first.effect?.unknown_networks.slice(0, MAX_ASKED) ?? [];
      const replies = await ask(hosts, (far) => far.get('/v1/networks'));
      const networks = replies.flatMap(({ peer_id, answer }) =>
        answer ? [[peer_id, answer.networks] as const] : [],
      );
      return networks.length === 0 ? first : workOut(new Map(networks));
    },

    async withUsage(effect: Effect): Promise<Effect> {
      const used = effect.changes.flatMap(({ entry, before: { hops } }) =>
        hops[0] ? { entry, ...hops[0] } : [],
      );
      const byEntry = Map.groupBy(used, ({ entry }) => entry.id);
      const { of } = await usage(
        [...byEntry.values()].flatMap(([first]) => first?.entry ?? []),
        (id) =>
          [...Map.groupBy(byEntry.get(id) ?? [], ({ service }) => service.id)].map(([service, hops]) => ({
            service,
            routes: [...new Set(hops.map(({ route }) => route))].join(),
          })),
      );
      const changes = effect.changes.map((change) => {
        const [hop] = change.before.hops;
        return hop ? { ...change, usage: of(change.entry.id, hop.service.id, hop.route) } : change;
      });
      return { ...effect, changes };
    },
  };
}
