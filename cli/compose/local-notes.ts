import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { ipv6Notes, takesAllIpv4 } from '../text/ipv6-note.ts';
import { localNotes } from '../text/local-networks.ts';
import type { MemberState } from './cluster-state.ts';
import type { Plan } from './plan.ts';
import { matchesIn, viewOf } from './sites/spec.ts';
import type { ServiceSpec } from './spec.ts';

function withMatches({ sites }: Plan, services: readonly ServiceSpec[]): readonly ServiceSpec[] {
  const view = viewOf(sites?.after ?? []);
  return services.map((service) => ({
    ...service,
    routes: matchesIn(view, service.source_peer, service.routes),
  }));
}

/** The services of a plan, with only their new and changed routes. */
const touchedRoutes = (plan: Plan) =>
  withMatches(
    plan,
    plan.changes.flatMap((change) => {
      if (change.kind !== 'service' || change.action === 'remove') return [];
      if (change.action === 'add') return change.service;
      const { added, changed } = change.routes;
      return { ...change.after, routes: [...added, ...changed.map(({ after }) => after)] };
    }),
  );

export function noteDirectIpv6(context: Context, plan: Plan, services: readonly ServiceSpec[]): void {
  for (const service of touchedRoutes(plan)) {
    const wide = service.routes.find(takesAllIpv4);
    if (wide === undefined) continue;
    const own = [service, ...services.filter(({ source_peer }) => source_peer === service.source_peer)];
    const field = wide.source_cidr === null ? 'dest_cidr: ::/0' : 'source_cidr: IPV6_NETWORK';
    for (const note of ipv6Notes(service.name, withMatches(plan, own), `add a route with '${field}'`))
      context.terminal.note(note);
  }
}

/** Names the local networks that the plan's new and changed routes cover. `skipped`: entries that were noted before. */
export async function noteLocalNetworks(
  context: Context,
  client: Client,
  plan: Plan,
  members: readonly MemberState[],
  skipped: readonly MemberState[] = [],
): Promise<void> {
  const routes = touchedRoutes(plan).flatMap((service) => {
    const exits = members
      .filter(({ name }) => [service.target_peer, ...(service.fallback_peers ?? [])].includes(name))
      .map(({ id }) => id);
    return service.routes.map((route) => ({
      ...route,
      exits,
      on_failure: service.on_failure,
      entry: service.source_peer,
    }));
  });
  const notes = members.map((entry) => {
    const own = routes.filter((route) => route.entry === entry.name);
    const asks = own.length > 0 && !entry.unreachable && !skipped.some(({ id }) => id === entry.id);
    return asks ? localNotes(client, entry, own, "'include_local: true'") : [];
  });
  for (const note of (await Promise.all(notes)).flat()) context.terminal.note(note);
}
