/** The part of `which` that concerns hubs: this host's decision as one, and whether the exit is one. */

import { addressesOf } from '../../../projections/desired/route-table.ts';
import { type Lookup, lookUpRoute } from '../../../projections/lookup.ts';
import type { Cidr, PeerId } from '../../vocabulary/brand.ts';
import { familyOf } from '../../vocabulary/net/cidr.ts';
import { protocolNumber } from '../../vocabulary/net/route-choice.ts';
import type { ApiContext } from '../context.ts';
import { servicesNow } from '../verdicts.ts';

type Traffic = Parameters<typeof lookUpRoute>[2];

/** Only a route for every protocol takes it. */
const UNNAMED_PROTOCOL = 255;

const hexOf = (address: Cidr): string => addressesOf({ source_cidr: null, dest_cidr: address });

export function* chainOf(context: ApiContext, traffic: Traffic, { winner }: Lookup, via: string | undefined) {
  const { views, identity } = context;
  const destination = hexOf(traffic.destination);
  // A question without a source is about the clients of the asking site.
  const networks = (views.peers.get(via as PeerId)?.client_networks ?? []) as readonly Cidr[];
  const isKept = winner?.service.keep_source === true;
  const source =
    traffic.source ?? networks.find((cidr) => isKept && familyOf(cidr) === familyOf(traffic.destination));
  const client = source ? hexOf(source) : '0'.repeat(destination.length);
  const protocol = traffic.protocol
    ? protocolNumber(traffic.protocol, familyOf(traffic.destination))
    : UNNAMED_PROTOCOL;
  const onward =
    via === undefined
      ? null
      : (context.hub?.()?.onward(via, client, destination, { protocol, port: traffic.port }).way ??
        'delivered');
  if (winner === undefined) return { onward, next: null };
  const path = servicesNow(context)(winner.service).paths?.tcp;
  const exit = path && !path.fault ? views.peers.get(path.exit) : undefined;
  if (exit === undefined) return { onward, next: null };
  const hasRoute =
    views.services.list().some(({ source_peer_id }) => source_peer_id === exit.id) &&
    (yield* lookUpRoute(views, exit.id, traffic)).winner !== undefined;
  return { onward, next: hasRoute ? { hub: exit.name, hub_id: exit.id, via: identity.peerId } : null };
}
