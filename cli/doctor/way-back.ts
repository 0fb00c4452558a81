/** Has the exits of services with `keep_source` check that the servers route the clients' networks back to them. */
import { namedExits } from '../../projections/desired/relevant.ts';
import type { Facts, WayBackFacts } from '../../src/health/facts.ts';
import type { Client } from '../client/client.ts';
import { peerNames } from '../client/resolve.ts';
import { toFailure } from '../failure.ts';

/** A check may take seven seconds, and they run side by side. */
const MAX_SERVICES = 20;

/** `exits`: those to ask, each with its place in the service's order. The reasons for unanswered checks go into `gaps`. */
export async function askWaysBack(
  client: Client,
  service: { readonly id: string; readonly name: string },
  exits: readonly { readonly id: string; readonly isFallback: boolean }[],
  gaps: string[],
  known?: ReadonlyMap<string, string>,
): Promise<readonly WayBackFacts[]> {
  const names = known ?? (await peerNames(client));
  const answers = exits.map(async ({ id, isFallback }) => {
    const exit = names.get(id) ?? id;
    const gap = (why: string) => gaps.push(`the return route of service ${service.name} at ${exit}: ${why}`);
    try {
      const { checks, shares_address } = await client.get(`/v1/services/${service.id}/way-back`, {
        headers: { 'x-arctic-peer': id },
      });
      if (checks.length === 0 && !shares_address) gap('that host has not seen a server yet');
      return [{ service: service.name, exit, isFallback: isFallback && !shares_address, checks }];
    } catch (error) {
      gap(toFailure(error).message);
      return [];
    }
  });
  return (await Promise.all(answers)).flat();
}

/** @param gapsOf the list for the unanswered checks of a service */
export async function wayBackFacts(
  client: Client,
  { services }: Facts,
  gapsOf: (service: string) => string[],
): Promise<Partial<Facts>> {
  if (services === undefined) return {};
  const keeping = services.filter(({ keepingExits }) => keepingExits?.length);
  for (const gaps of new Set(keeping.slice(MAX_SERVICES).map(({ id }) => gapsOf(id))))
    gaps.push(`return routes: only the first ${MAX_SERVICES} services were checked`);
  const names = keeping.length > 0 ? await peerNames(client) : undefined;
  const answers = keeping
    .slice(0, MAX_SERVICES)
    .map((one) => askWaysBack(client, one, one.keepingExits ?? [], gapsOf(one.id), names));
  return { waysBack: (await Promise.all(answers)).flat() };
}

/** The exits of a service that keeps addresses. */
export const keepingExitsOf = (service: {
  readonly keep_source?: boolean;
  readonly target_peer_id: string;
  readonly fallback_peer_ids?: readonly string[];
}) => (service.keep_source ? namedExits(service).map((id, at) => ({ id, isFallback: at > 0 })) : []);
