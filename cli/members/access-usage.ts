/** Gathers the counts and the log of the access rules. Each host counts the connections that it allows at their entry, and those that it denies. */
import type { Answer, ItemOf } from '../answers.ts';
import type { AccessRule } from '../client/access-support.ts';
import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { printable } from '../output/terminal.ts';
import { askMembers, membersAmong } from './members.ts';

export interface RuleWithUsage extends AccessRule {
  readonly connections: number;
  readonly last_used_at: string | null;
  readonly hosts_without_counts: readonly string[];
}

const MAX_NAMED = 5;

/** Asks every member that responds, and names the others in a note. */
async function askAll<Found>(
  context: Context,
  client: Client,
  what: string,
  ask: (far: Client) => Promise<Found>,
) {
  const peers = await client.list('/v1/peers', 'peers');
  // A limited member may not ask the others, and `--peer` asks for the view of one host.
  const asksAll =
    client.forwardedTo === undefined && peers.some((one) => one.is_local && one.role !== 'limited');
  const answering = peers.filter(
    (one) => one.is_local || (asksAll && (one.state === 'active' || one.reached_by)),
  );
  const replies = await askMembers(client, membersAmong(answering), ask);
  const heard = new Set(replies.flatMap(({ peer_id, answer }) => (answer ? peer_id : [])));
  const lacking = membersAmong(peers).flatMap(({ peer_id, name }) => (heard.has(peer_id) ? [] : name));
  if (lacking.length > 0) {
    const names = lacking.length > MAX_NAMED ? `${lacking.length} hosts` : lacking.join(', ');
    context.terminal.note(printable(`Note: ${what} the connections of ${names}.`));
  }
  return { replies, lacking };
}

export type LogEntry = ItemOf<Answer<'GET /v1/access-log'>['entries']>;

/** The logs of all hosts, the newest entry first. */
export async function readAccessLog(
  context: Context,
  client: Client,
  since?: string,
): Promise<readonly LogEntry[]> {
  const ask = (far: Client) => far.get('/v1/access-log', { query: { since } });
  // A refusal by the host at hand ends the command.
  const own = await ask(client);
  const { replies } = await askAll(context, client, 'the log lacks', async (far) =>
    far === client ? own : ask(far),
  );
  const entries = replies
    .flatMap(({ answer }) => answer?.entries ?? [])
    .sort((a, b) => b.last_at.localeCompare(a.last_at));
  // A hub refuses the last packets of a flow whose entry has refused the others.
  const equal = Map.groupBy(entries, (one) =>
    [one.rule_key, one.client, one.server, one.protocol, one.port].join(),
  );
  return [...equal.values()].map((all) => ({
    ...(all[0] as LogEntry),
    connections: all.reduce((sum, { connections }) => sum + connections, 0),
    first_at: all.map(({ first_at }) => first_at).sort()[0] as string,
  }));
}

export async function withUsage(
  context: Context,
  client: Client,
  rules: readonly AccessRule[],
): Promise<readonly RuleWithUsage[]> {
  if (rules.length === 0) return [];
  const { replies, lacking } = await askAll(context, client, 'the counts lack', (far) =>
    far.get('/v1/usage/access-rules'),
  );
  const uses = Map.groupBy(
    replies.flatMap(({ answer }) => answer?.rules ?? []),
    ({ key }) => key,
  );
  return rules.map((rule) => {
    const own = uses.get(rule.key) ?? [];
    return {
      ...rule,
      connections: own.reduce((sum, { connections }) => sum + connections, 0),
      last_used_at:
        own
          .flatMap(({ last_used_at }) => last_used_at ?? [])
          .sort()
          .at(-1) ?? null,
      hosts_without_counts: lacking,
    };
  });
}
