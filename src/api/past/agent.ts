/** The way from a running agent's handlers to the questions about the past. */
import type { Directory } from '../../../projections/history/directory.ts';
import type { PeerView } from '../../../projections/views.ts';
import type { ApiDeps } from '../ports.ts';
import { copiedLogs, type Present } from './context.ts';
import { type AskPast, askingHere } from './questions.ts';

/** A copy follows its member's next heartbeat, which an idle member sends within half of this time. */
const MAX_LAG_MS = 60_000;
/** A question waits this long for so many copies that have fallen behind, or that lack the events of a flapping state. */
const [MAX_REFRESHES, REFRESH_MS] = [16, 3_000];

function copyEndOf({ copies, peerSide, clock }: ApiDeps, { id, membership }: PeerView) {
  const copy = copies.summaryOf(id);
  if (copy === undefined) return undefined;
  const { state, log_head } = peerSide.observed(id);
  const keepsUp = log_head === copy.mark[0] || clock.now() - copy.until < MAX_LAG_MS;
  return membership === 'member' && state === 'active' && keepsUp ? null : copy.until;
}

export function askingAgent(deps: ApiDeps, directory: Directory): AskPast {
  const { log, projections, pastThread, peerSide, copies, clock } = deps;
  const here = (present: Present) =>
    askingHere(() => {
      const own = { log, directory, views: projections.views };
      return {
        ...{ ...own, ...present, history: projections.history },
        contested: (event) => projections.contestedFields(event),
        ...copiedLogs(own, log.copies, present),
      };
    });
  const ask = async (...[name, question, signal]: Parameters<AskPast>) => {
    await log.indexed();
    const { views } = projections;
    const begun = Math.floor(clock.now());
    const fetched = views.peers
      .list()
      .filter(({ id }) => peerSide.observed(id).state === 'active')
      .filter((peer) => copies.summaryOf(peer.id)?.mayBeDamped || typeof copyEndOf(deps, peer) === 'number')
      .slice(0, MAX_REFRESHES);
    await Promise.all(fetched.map(({ id }) => peerSide.copy(id, REFRESH_MS)));
    const present = {
      ...{ now: clock.now(), networks: deps.networks() },
      copyEnds: Object.fromEntries(views.peers.list().map((peer) => [peer.id, copyEndOf(deps, peer)])),
      flushed: fetched.flatMap(({ id }) => ((copies.summaryOf(id)?.until ?? 0) >= begun ? id : [])),
    };
    const changes = log.chains().reduce((sum, { stream, seq }) => sum + (stream === 'config' ? seq : 0), 0);
    return (
      pastThread?.ask({ name, question, present, changes }, signal) ?? here(present)(name, question, signal)
    );
  };
  return ask as AskPast;
}
