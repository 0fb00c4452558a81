import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { localNotes } from '../text/local-networks.ts';
import type { MemberState } from './cluster-state.ts';
import type { Plan } from './plan.ts';

/** Names the local networks that the plan's new and changed routes cover. `skipped`: entries that were noted before. */
export async function noteLocalNetworks(
  context: Context,
  client: Client,
  plan: Plan,
  members: readonly MemberState[],
  skipped: readonly MemberState[] = [],
): Promise<void> {
  const routes = plan.changes.flatMap((change) => {
    if (change.kind !== 'service' || change.action === 'remove') return [];
    const [service, touched] =
      change.action === 'add'
        ? [change.service, change.service.routes]
        : [change.after, [...change.routes.added, ...change.routes.changed.map(({ after }) => after)]];
    const exits = members
      .filter(({ name }) => [service.target_peer, ...(service.fallback_peers ?? [])].includes(name))
      .map(({ id }) => id);
    return touched.map((route) => ({ ...route, exits, entry: service.source_peer }));
  });
  const notes = members.map((entry) => {
    const own = routes.filter((route) => route.entry === entry.name);
    const asks = own.length > 0 && !entry.unreachable && !skipped.some(({ id }) => id === entry.id);
    return asks ? localNotes(client, entry, own, "'include_local: true'") : [];
  });
  for (const note of (await Promise.all(notes)).flat()) context.terminal.note(note);
}
