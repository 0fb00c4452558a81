/** Adds up the counts of the access rules. Each host counts the connections that it allows at their entry, and those that it denies. */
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

export async function withUsage(
  context: Context,
  client: Client,
  rules: readonly AccessRule[],
): Promise<readonly RuleWithUsage[]> {
  if (rules.length === 0) return [];
  const peers = await client.list('/v1/peers', 'peers');
  // A limited member may not ask the others, and `--peer` asks for the view of one host.
  const asksAll =
    client.forwardedTo === undefined && peers.some((one) => one.is_local && one.role !== 'limited');
  const answering = peers.filter(
    (one) => one.is_local || (asksAll && (one.state === 'active' || one.reached_by)),
  );
  const replies = await askMembers(client, membersAmong(answering), (far) =>
    far.get('/v1/usage/access-rules'),
  );
  const heard = new Set(replies.flatMap(({ peer_id, answer }) => (answer ? peer_id : [])));
  const lacking = membersAmong(peers).flatMap(({ peer_id, name }) => (heard.has(peer_id) ? [] : name));
  if (lacking.length > 0) {
    const names = lacking.length > MAX_NAMED ? `${lacking.length} hosts` : lacking.join(', ');
    context.terminal.note(printable(`Note: the counts lack the connections of ${names}.`));
  }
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
