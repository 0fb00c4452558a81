/** A restored host has no record of the time since its backup. Another full member has a copy, so the host asks that one. */
import type { FastifyRequest } from 'fastify';
import { lostTimes } from '../../../events/time/refetched.ts';
import type { Stretch } from '../../../projections/history/stretches.ts';
import { isLimited } from '../../../projections/roles.ts';
import { isMember } from '../../commands/peers.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { fitsSchema } from '../auth/answer-schema.ts';
import { answerOf } from '../auth/forward.ts';
import type { ApiContext } from '../context.ts';
import { clientAddress } from '../http/proxy.ts';
import { HostRecord } from '../schemas/past.ts';
import type { Recovered } from './members.ts';

/** Of the newest restores, and of the full members that are asked for each. */
const [MAX_LOSSES, MAX_HOLDERS] = [8, 3];
/** The holder may have to start its thread, and to end another question first. Without its reply, the history has only the others' records. */
const TIMEOUT_MS = 15_000;
const PATH = '/v1/history/record';

export function createRecovery(context: ApiContext) {
  const { log, views, peerSide, clock, logger } = context;
  /** By the start of the lost time. A copy of the past never changes. */
  const known = new Map<number, Recovered>();

  async function fetch(stretch: Stretch, request: FastifyRequest, signal: AbortSignal): Promise<void> {
    const query = { since: isoTime(stretch.from), until: isoTime(stretch.until), peer_id: log.origin };
    // The member checks the caller's own token.
    const outgoing = {
      ...{ id: request.id, method: 'GET', url: `${PATH}?${new URLSearchParams(query)}` },
      ...{ headers: { authorization: request.headers.authorization ?? '' }, routeOptions: { url: PATH } },
    };
    const holders = views.peers
      .list()
      .filter((one) => isMember(one) && one.role === undefined && one.id !== log.origin)
      .filter(({ id }) => peerSide.observed(id).state === 'active');
    for (const holder of holders.slice(0, MAX_HOLDERS)) {
      const record = await answerOf(
        context,
        holder,
        outgoing,
        signal,
        clientAddress(request),
        Buffer.alloc(0),
        undefined,
      )
        .then(({ body }) => body.json())
        .catch((error: unknown) =>
          logger.debug({ err: error }, 'could not fetch the time that a restore has lost'),
        );
      if (!fitsSchema(HostRecord, record, false)) continue;
      const found = { stretch, record: record as Recovered['record'] };
      // The holder's copy has the restore itself only after its next fetch.
      if (found.record.downtimes?.some(({ cause }) => cause === 'log_restored'))
        known.set(stretch.from, found);
      if (known.has(stretch.from)) return;
    }
  }

  /** @param since no earlier time is needed, ms since the epoch */
  return async (request: FastifyRequest, since: number): Promise<readonly Recovered[]> => {
    if (isLimited(views, log.origin)) return [];
    await log.indexed();
    const losses = lostTimes(log)
      .filter(({ until }) => until >= since)
      .slice(-MAX_LOSSES);
    const timeout = new AbortController();
    const cancel = clock.after(TIMEOUT_MS, () => timeout.abort());
    await Promise.all(
      losses.map((one) => known.has(one.from) || fetch(one, request, timeout.signal)),
    ).finally(cancel);
    return losses.flatMap(({ from }) => known.get(from) ?? []);
  };
}
