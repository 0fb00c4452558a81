import { isIP } from 'node:net';
import { namedExits } from '../../projections/desired/relevant.ts';
import type { Facts } from '../../src/health/facts.ts';
import { isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { servicesAround } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { inspectFirewall } from '../commands/agent.ts';
import { toFailure } from '../failure.ts';
import { withNetworks } from '../text/route-sides.ts';
import { readListeners } from './sockets.ts';

type Options = Parameters<typeof inspectFirewall>[0];

/** By the id of the peer. A host name is left out. */
export const ipAddresses = (peers: readonly { readonly id: string; readonly address?: string | null }[]) =>
  new Map(
    peers
      .map(({ id, address }) => [id, (address ?? '').replace(/^\[|\]?:\d+$/g, '')] as const)
      .filter(([, host]) => isIP(host) !== 0),
  );

/** An entry's plain routes are in its kernel. Only the agent knows the narrowed ones, and those of an exit. */
export async function askConfiguration(client: Client): ReturnType<NonNullable<Options['configuration']>> {
  const peers = await client.list('/v1/peers', 'peers');
  const self = peers.find(({ is_local }) => is_local);
  const addresses = ipAddresses(peers);
  const routes = (await servicesAround(client, self?.id)).flatMap((service) => {
    const side = service.source_peer_id === self?.id ? ('entry' as const) : ('exit' as const);
    if (side === 'exit' && !namedExits(service).some((exit) => exit === self?.id)) return [];
    const listed = (side === 'entry' ? service.routes.filter(isNarrowed) : service.routes).flatMap(
      withNetworks,
    );
    // The interface of a service captures every destination.
    const all = service.requires_interface ? [{ source_cidr: null, dest_cidr: '0.0.0.0/0' }] : [];
    return [...all, ...listed].map((route) => ({
      ...route,
      side,
      entryAddress: addresses.get(service.source_peer_id),
    }));
  });
  const gateways = peers.filter(
    ({ site_id, state }) => site_id && site_id === self?.site_id && state !== 'left' && state !== 'removed',
  );
  return {
    name: self?.name,
    appliesForwardRules: self?.forward_rules === 'apply',
    // The two gateways of a site must reach each other while their hub is away.
    onlyDials: self?.role === 'limited' && gateways.length < 2,
    siteNetworks: self?.site_id === undefined ? undefined : (self.client_networks ?? []),
    routes,
  };
}

/** The host's firewall against its peers and routes. */
export async function firewallFacts(
  client: Client,
  { kernel, services, peers = [] }: Facts,
  ports: Options['ports'],
  gaps: string[],
): Promise<Partial<Facts>> {
  if (kernel?.nftables !== true) return {};
  try {
    const {
      gaps: unchecked,
      closed,
      undecidedLans: _lans,
      isolatedLans: _isolated,
      ...found
    } = await inspectFirewall({
      ports,
      parentInterface: kernel.parentInterface,
      peers: [...ipAddresses(peers).values()],
      listening: readListeners().filter(({ loopback }) => !loopback),
      // Without an agent the setting is unknown, so only the forward chain is judged, which both values need.
      configuration: async () =>
        services ? askConfiguration(client) : { appliesForwardRules: true, routes: [] },
    });
    gaps.push(...unchecked);
    return { ...found, kernel: { ...kernel, ...found.kernel, closed } };
  } catch (error) {
    gaps.push(`firewall: ${toFailure(error).message}`);
    return {};
  }
}
