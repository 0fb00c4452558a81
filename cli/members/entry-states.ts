/** Only the entry of a service knows whether its traffic is carried. */

import type { Static } from 'typebox';
import { namedExits } from '../../projections/desired/relevant.ts';
import { throughHubs } from '../../projections/verdict/hubs.ts';
import { joinVerdicts } from '../../projections/verdict/verdict.ts';
import type { CheckedService } from '../../src/api/schemas/members.ts';
import type { Verdict } from '../../src/vocabulary/verdict.ts';
import type { BriefService, Immutable } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { peerNames } from '../client/resolve.ts';
import { connectedSites } from '../client/site-support.ts';
import type { Context } from '../context.ts';
import { Failure } from '../failure.ts';
import { askHubsNow, type HubReplies, throughHubsOf } from './hubs.ts';
import { askMembers, noteSilent, type Reply } from './members.ts';

export type Checked<Row> = Omit<Row, 'verdict'> &
  Immutable<Pick<Static<typeof CheckedService>, 'entry'>> & { readonly verdict: Verdict };

/**
 * Adds the state at its entry to each service, and joins the verdicts of all hosts that answered.
 * @param rows the asked host's
 */
function joinEntries<Row extends BriefService>(
  rows: readonly Row[],
  replies: readonly Reply<readonly BriefService[]>[],
): readonly Checked<Row>[] {
  const byEntry = new Map(
    replies.map((reply) => [
      reply.peer_id,
      { ...reply, rows: new Map(reply.answer?.map((one) => [one.id, one])) },
    ]),
  );
  return rows.map((row) => {
    const reply = byEntry.get(row.source_peer_id);
    const { name = row.source_peer_id, is_local = false } = reply ?? {};
    const there = reply?.rows.get(row.id);
    const farExits = namedExits(row).flatMap((exit) => {
      const other = byEntry.get(exit);
      return (other?.is_local === false && other.rows.get(row.id)) || [];
    });
    const others = farExits.map(({ verdict }) => verdict);
    if (there?.source_peer_id !== row.source_peer_id) {
      const error = reply ? (reply.error ?? 'it has not received the service yet') : 'it is not a member';
      const verdict = joinVerdicts(row.verdict, others);
      return { ...row, verdict, entry: { name, is_local, error, state: null } };
    }
    const { on_failure, status, carried_by, tunnel, unreachable, deviations } = there;
    const state = { on_failure, status, carried_by, tunnel, unreachable, ...(deviations && { deviations }) };
    const verdict = joinVerdicts(there.verdict, is_local ? others : [row.verdict, ...others]);
    return { ...row, verdict, entry: { name, is_local, error: null, state } };
  });
}

/**
 * Adds the faults at hubs to the verdicts that a host gave. `host` speaks to that host.
 * @param only see `askHubsNow`
 */
async function withHubs<Row extends BriefService>(
  client: Client,
  host: Client,
  rows: readonly Row[],
  known: HubReplies,
  only?: (row: Row) => boolean,
): Promise<readonly Row[]> {
  const hubs = await askHubsNow(client, host, rows, known, only);
  return rows.map((row) =>
    row.verdict.exits ? { ...row, verdict: throughHubs(row.verdict, row.id, hubs) } : row,
  );
}

/** Asks the entries, and notes those that cannot answer. */
export async function askEntries<Row extends BriefService>(
  context: Context,
  client: Client,
  rows: readonly Row[],
): Promise<{ readonly rows: readonly Checked<Row>[]; readonly names: ReadonlyMap<string, string> }> {
  if (rows.length === 0) return { rows: [], names: new Map() };
  const [sites, names, asked] = await Promise.all([
    context.output.format === 'table' ? connectedSites(client) : undefined,
    peerNames(client),
    client.get('/v1/cluster/identity').catch((error: unknown) => {
      if (!(error instanceof Failure)) throw error;
    }),
  ]);
  const entries = [...new Set(rows.map((row) => row.source_peer_id))].map((peer_id) => ({
    peer_id,
    name: names.get(peer_id) ?? peer_id,
    is_local: peer_id === asked?.peer_id,
  }));
  const hubs: HubReplies = new Map();
  // In a table, a site that is down shows only on the services to that site.
  const only = throughHubsOf(sites);
  const replies = await askMembers<readonly BriefService[]>(
    client,
    entries,
    async (far, { peer_id, is_local }) =>
      withHubs(
        client,
        far,
        is_local ? rows : await briefServices(far, { source_peer_id: peer_id }),
        hubs,
        only,
      ),
  );
  noteSilent(context, replies, 'the state of the services that enter at');
  return { rows: joinEntries(rows, replies), names };
}
