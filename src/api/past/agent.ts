/** The way from a running agent's handlers to the questions about the past. */
import type { Directory } from '../../../projections/history/directory.ts';
import type { ApiDeps } from '../ports.ts';
import { copiedLogs, type Present } from './context.ts';
import { type AskPast, askingHere } from './questions.ts';

/** A copy follows its member's next heartbeat, which an idle member sends within half of this time. */
const MAX_LAG_MS = 60_000;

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
  const { log, projections, pastThread } = deps;
  const here = askingHere(() => {
    const [own, present] = [{ log, directory, views: projections.views }, presentOf(deps)];
    return {
      ...{ ...own, ...present, history: projections.history },
      contested: (event) => projections.contestedFields(event),
      logOf: copiedLogs(own, log.copies, present),
    };
  });
  const ask = async (...[name, question, signal]: Parameters<AskPast>) => {
    await log.indexed();
    return (
      pastThread?.ask({ name, question, present: presentOf(deps) }, signal) ?? here(name, question, signal)
    );
  };
  return ask as AskPast;
}
