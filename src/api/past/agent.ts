/** The way from a running agent's handlers to the questions about the past. */
import type { Directory } from '../../../projections/history/directory.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { ApiDeps } from '../ports.ts';
import { copiedLogs, type Present } from './context.ts';
import { type AskPast, askingHere } from './questions.ts';

/** A copy follows its member's next heartbeat, which an idle member sends within half of this time. */
const MAX_LAG_MS = 60_000;
/** A question waits this long for so many copies that have fallen behind. */
const [MAX_REFRESHES, REFRESH_MS] = [16, 3_000];

function presentOf({ projections: { views }, copies, peerSide, clock, networks }: ApiDeps): Present {
  const now = clock.now();
  const copyEnds = views.peers.list().flatMap(({ id, membership }) => {
    const copy = copies.summaryOf(id);
    if (copy === undefined) return [];
    const { state, log_head } = peerSide.observed(id);
    const keepsUp = log_head === copy.mark[0] || now - copy.until < MAX_LAG_MS;
    return [[id, membership === 'member' && state === 'active' && keepsUp ? null : copy.until] as const];
  });
  return { now, networks: networks(), copyEnds: Object.fromEntries(copyEnds) };
}

export function askingAgent(deps: ApiDeps, directory: Directory): AskPast {
  const { log, projections, pastThread, peerSide } = deps;
  const here = askingHere(() => {
    const [own, present] = [{ log, directory, views: projections.views }, presentOf(deps)];
    return {
      ...{ ...own, ...present, history: projections.history },
      contested: (event) => projections.contestedFields(event),
      logOf: copiedLogs(own, log.copies, present),
    };
  });
  const ask = async (...[name, question, signal]: Parameters<AskPast>) => {
    // A copy falls behind after failed fetches, and while its member holds back the events of a flapping state.
    const lagging = Object.entries(presentOf(deps).copyEnds).flatMap(([id, end]) =>
      end !== null && peerSide.observed(id as PeerId).state === 'active' ? (id as PeerId) : [],
    );
    await Promise.all(lagging.slice(0, MAX_REFRESHES).map((id) => peerSide.copy(id, REFRESH_MS)));
    await log.indexed();
    return (
      pastThread?.ask({ name, question, present: presentOf(deps) }, signal) ?? here(name, question, signal)
    );
  };
  return ask as AskPast;
}
