import { isIP } from 'node:net';
import { isNarrowed } from '../../events/net/route-choice.ts';
import type { Facts } from '../../src/health/facts.ts';
import type { Client } from '../client/client.ts';
import { inspectFirewall } from '../commands/agent.ts';
import { toFailure } from '../failure.ts';
import { withNetworks } from '../text/route-sides.ts';
import { readListeners } from './sockets.ts';

type Options = Parameters<typeof inspectFirewall>[0];

/** The host's firewall against its peers and routes. An entry's routes are in its kernel; only the agent knows those of an exit. */
export async function firewallFacts(
  client: Client,
  { kernel, services = [], peers = [] }: Facts,
  ports: Options['ports'],
  gaps: string[],
): Promise<Partial<Facts>> {
  if (kernel?.nftables !== true) return {};
  const addresses = new Map(
    peers
      .map(({ id, address }) => [id, (address ?? '').replace(/^\[|\]?:\d+$/g, '')] as const)
      .filter(([, host]) => isIP(host) !== 0),
  );
  async function otherRoutes() {
    const ids = new Set(
      services
        .filter(({ fromHere, toHere, routes }) => (fromHere || toHere) && routes > 0)
        .map(({ id }) => id),
    );
    const all = ids.size === 0 ? [] : await client.list('/v1/services', 'services');
    const entering = new Set(services.filter(({ fromHere }) => fromHere).map(({ id }) => id));
    // The kernel's maps give the plain routes of an entry, but only pieces of the narrowed ones.
    const listed = all
      .filter(({ id }) => ids.has(id))
      .flatMap(({ id, routes, source_peer_id }) =>
        (entering.has(id) ? routes.filter(isNarrowed) : routes).flatMap(withNetworks).map((route) => ({
          ...route,
          side: entering.has(id) ? ('entry' as const) : ('exit' as const),
          entryAddress: addresses.get(source_peer_id),
        })),
      );
    // The interface of a service captures every destination.
    const interfaces = (['entry', 'exit'] as const)
      .filter((side) =>
        services.some((one) => one.requiresInterface && (side === 'entry' ? one.fromHere : one.toHere)),
      )
      .map((side) => ({ side, source_cidr: null, dest_cidr: '0.0.0.0/0' }));
    return [...interfaces, ...listed];
  }
  try {
    const { gaps: unchecked, ...found } = await inspectFirewall({
      ports,
      parentInterface: kernel.parentInterface,
      peers: [...addresses.values()],
      listening: readListeners().filter(({ loopback }) => !loopback),
      otherRoutes,
    });
    gaps.push(...unchecked);
    return { ...found, kernel: { ...kernel, ...found.kernel } };
  } catch (error) {
    gaps.push(`firewall: ${toFailure(error).message}`);
    return {};
  }
}
