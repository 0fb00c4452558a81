/** Asks other members a question through the agent at hand, which forwards it. */
import { EXIT, FORWARDING_POINTER } from '../../src/vocabulary/errors.ts';
import type { Client } from '../client/client.ts';
import { Unreachable } from '../client/exchange.ts';
import type { Context } from '../context.ts';
import { Failure } from '../failure.ts';
import { printable } from '../output/terminal.ts';

export interface Member {
  readonly peer_id: string;
  readonly name: string;
  /** The client already speaks to this one. */
  readonly is_local: boolean;
}

export type Reply<T> = Member &
  ({ readonly answer: T; readonly error: null } | { readonly answer: null; readonly error: string });

/** A TLS connection and one request over a satellite link take 2.4 s. Between two such sites, through their hub, they take 4.2 s. */
const SILENT_MS = 4_000;
export const SILENT_THROUGH_MS = 8_000;
/** Kept beside the members, which are part of the JSON output. */
const indirect = new WeakSet<Member>();
/** Bounds the connections of the forwarding agent. */
const AT_ONCE = 64;

function reasonOf({ cause, message, details, exit }: Failure): string {
  if (cause instanceof Unreachable) return cause.reason;
  const forwarding =
    exit === EXIT.connection ? details.find(({ pointer }) => pointer === FORWARDING_POINTER) : undefined;
  return forwarding ? `not reachable ${forwarding.message}` : message.replace(/\.$/, '');
}

/**
 * A cheap request finds a silent member within seconds. The question itself has the usual timeout, because a long log is no silence.
 * The replies are in the order of `members`.
 */
export async function askMembers<T>(
  client: Client,
  members: readonly Member[],
  ask: (client: Client, member: Member) => Promise<T>,
  requestMs?: number,
): Promise<readonly Reply<T>[]> {
  async function replyOf(member: Member): Promise<Reply<T>> {
    try {
      const far = member.is_local ? client : client.member(member.peer_id, requestMs);
      const timeoutMs = indirect.has(member) ? SILENT_THROUGH_MS : SILENT_MS;
      if (!member.is_local) await far.get('/v1/cluster/identity', { open: true, timeoutMs });
      return { ...member, answer: await ask(far, member), error: null };
    } catch (error) {
      if (error instanceof Failure) return { ...member, answer: null, error: reasonOf(error) };
      if (member.is_local) throw error;
      // The forwarding agent does not check the large answers of a full member.
      return { ...member, answer: null, error: 'its response cannot be read' };
    }
  }
  const replies: Reply<T>[] = [];
  const waiting = members.entries();
  await Promise.all(
    Array.from({ length: AT_ONCE }, async () => {
      for (const [index, member] of waiting) replies[index] = await replyOf(member);
    }),
  );
  return replies;
}

/** The peers that have not left and were not removed, the asked host first. */
export const membersAmong = (
  peers: readonly {
    readonly id: string;
    readonly name: string;
    readonly is_local: boolean;
    readonly state: string;
    readonly reached_by?: string | null;
  }[],
): readonly Member[] =>
  peers
    .filter(({ state, is_local }) => is_local || (state !== 'left' && state !== 'removed'))
    .map(({ id, name, is_local, reached_by }) => {
      const member = { peer_id: id, name, is_local };
      if (reached_by === 'member') indirect.add(member);
      return member;
    })
    .sort((a, b) => Number(b.is_local) - Number(a.is_local));

/** `lacking`: the part of the answer that only these members have. */
export function noteSilent(
  { terminal }: Context,
  replies: readonly Pick<Reply<unknown>, 'name' | 'error'>[],
  lacking: string,
): void {
  for (const { name, error } of replies)
    if (error !== null) terminal.note(printable(`Note: ${lacking} ${name} is unknown: ${error}.`));
}
