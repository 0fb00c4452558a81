/** Runs a question on the record of one member. A member signs what it likes, so its record must not spoil the answer about the others. */
import type { LogReader } from '../../../events/log/contract.ts';
import { LogError } from '../../../events/log/errors.ts';
import type { NameOf } from '../../../events/text/describe.ts';
import { changesIn, type EventSource, foldAt } from '../../../projections/history/past.ts';
import type { Stretch } from '../../../projections/history/stretches.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { Views } from '../../../projections/views.ts';
import { inSlices } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { keepOwnEnd, withoutControls } from '../auth/own-end.ts';
import type { PastContext } from './context.ts';

export interface MemberSource {
  readonly log: LogReader;
  readonly history: EventSource;
  /** At the end of that log. */
  readonly views: Views;
  readonly nameOf: NameOf;
}

/** A text is the reason why there is no answer. */
export async function askMember<Answer extends object>(
  past: PastContext,
  id: string,
  range: Stretch,
  ask: (source: MemberSource) => Promise<Answer>,
): Promise<Answer | string> {
  const { nameOf } = past.directory;
  if (id === past.log.origin) return ask({ ...past, nameOf });
  try {
    const log = (await past.logOf?.(id as PeerId, range)) ?? 'this host has no copy of its record';
    if (typeof log === 'string') return log;
    const history = { ...changesIn(log), signal: past.history.signal };
    const answer = await ask({ log, history, nameOf, views: (await foldAt(history, undefined)).fold });
    if (!isLimited(past.views, id as PeerId)) return answer;
    const checked: Answer = JSON.parse(withoutControls(JSON.stringify(answer), true));
    await inSlices(keepOwnEnd(checked, { id, name: nameOf(id) ?? id }, { log, nameOf }));
    return checked;
  } catch (error) {
    if (error instanceof LogError || past.history.signal?.aborted) throw error;
    return 'its record cannot be read';
  }
}
