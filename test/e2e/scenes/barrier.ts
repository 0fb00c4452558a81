/** The barrier at which tests on real hosts wait for a change. It uses only API operations that every release has. */
import { callerOf, eventually, type Member } from './cluster.ts';

/** Guards against a hang only. */
const TIMEOUT_MS = 60_000;

interface LogEvent {
  readonly id: string;
  readonly type: string;
  readonly stream: string;
  readonly origin_name?: string;
}

const get = async <T>(member: Member, path: string): Promise<T> =>
  JSON.parse(await callerOf(member)('GET', path));

/** Repeats `check` on every member until it stops throwing. The error names each host that timed out, with its last reason. */
async function onEach<T>(
  members: readonly Member[],
  deadline: number,
  check: (member: Member) => Promise<T>,
): Promise<T[]> {
  const outcomes = await Promise.allSettled(
    members.map((member) =>
      eventually(member.agent.host.name, async () => ({ value: await check(member) }), deadline - Date.now()),
    ),
  );
  const failures = outcomes.flatMap((one) => (one.status === 'rejected' ? [one.reason.message] : []));
  if (failures.length > 0) throw new Error(`the barrier timed out:\n${failures.join('\n')}`);
  return outcomes.flatMap((one) => (one.status === 'fulfilled' ? [one.value.value] : []));
}

/** A host's own events include local ones, which are never replicated. */
async function newestFrom(member: Member, origin: string): Promise<LogEvent[]> {
  const limit = origin === member.identity.peer_id ? 20 : 1;
  for (let cursor = ''; ;) {
    const { events, next_cursor } = await get<{ events: LogEvent[]; next_cursor: string | null }>(
      member,
      `/v1/events?origin=${origin}&order=desc&limit=${limit}${cursor}`,
    );
    const newest = events.find(({ stream }) => stream === 'config');
    if (newest !== undefined) return [newest];
    if (next_cursor === null) return [];
    cursor = `&cursor=${next_cursor}`;
  }
}

/** The newest replicated event of each origin. A chain has no gaps, so a host with these events has all earlier ones. */
async function tipsOf(member: Member): Promise<LogEvent[]> {
  const { peers } = await get<{ peers: { id: string }[] }>(member, '/v1/cluster/status');
  const tips: LogEvent[] = [];
  for (const { id } of peers) tips.push(...(await newestFrom(member, id)));
  return tips;
}

async function expectEvents({ agent, token }: Member, missing: Map<string, LogEvent>): Promise<void> {
  for (const { id, type, origin_name } of missing.values()) {
    const { status } = await agent.request('GET', `/v1/events/${id}`, { token });
    if (status !== 200) throw new Error(`lacks the event ${type} ${id} of ${origin_name}: status ${status}`);
    missing.delete(id);
  }
}

/**
 * `/v1/reconcilers` alone still says "applied" while a pass is queued. `/v1/drift` waits behind the queued passes, and then compares
 * the kernel and the engines with the present desired state. It triggers no pass, so it cannot hide a reconciler that never woke.
 */
async function expectReconciled(member: Member): Promise<void> {
  const drift = await get<{ reconcilers: { reconciler: string; differences: { item: string }[] }[] }>(
    member,
    '/v1/drift',
  );
  const status = await get<{ reconcilers: { name: string; state: string; last_error: string | null }[] }>(
    member,
    '/v1/reconcilers',
  );
  const lacks = [
    ...status.reconcilers
      .filter(({ state }) => state !== 'applied')
      .map(({ name, state, last_error }) => `${name} is ${state}${last_error ? `: ${last_error}` : ''}`),
    ...drift.reconcilers.flatMap(({ reconciler, differences: [first] }) =>
      first === undefined ? [] : [`${reconciler} has not applied ${first.item}`],
    ),
  ];
  if (lacks.length > 0) throw new Error(lacks.join('; '));
}

/** Resolves once every member holds every event that any of them had at the call. Use it where a reconciler is meant to fail. */
export async function replicated(members: readonly Member[], timeoutMs = TIMEOUT_MS): Promise<void> {
  if (members.length < 2) return;
  const deadline = Date.now() + timeoutMs;
  const tips = await onEach(members, deadline, tipsOf);
  const missing = new Map(
    members.map((member, index) => {
      const others = new Map(tips.flat().map((event) => [event.id, event]));
      for (const { id } of tips[index] ?? []) others.delete(id);
      return [member, others];
    }),
  );
  await onEach(members, deadline, (member) => expectEvents(member, missing.get(member) ?? new Map()));
}

/**
 * Resolves once every member holds every event that any of them had at the call, and its kernel and engines hold that state.
 * It does not wait for observations, such as a handshake or a peer that becomes unreachable.
 */
export async function applied(members: readonly Member[], timeoutMs = TIMEOUT_MS): Promise<void> {
  const deadline = Date.now() + timeoutMs;
  await replicated(members, timeoutMs);
  await onEach(members, deadline, expectReconciled);
}
