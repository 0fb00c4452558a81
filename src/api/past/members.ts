/** Runs a question on the record of one member. A member signs what it likes, so its record must not spoil the answer about the others. */
import { type LogReader, RECORD_END } from '../../../events/log/contract.ts';
import { LogError } from '../../../events/log/errors.ts';
import type { NameOf } from '../../../events/text/describe.ts';
import { lostTimes } from '../../../events/time/refetched.ts';
import { advance, beginning, changesIn, type EventSource } from '../../../projections/history/past.ts';
import { type RecordQuestion, recordOf } from '../../../projections/history/record.ts';
import { recoveredBy, withRecovered } from '../../../projections/history/restored.ts';
import type { Stretch } from '../../../projections/history/stretches.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { HostRecord } from '../../../projections/verdict/collect.ts';
import type { Views } from '../../../projections/views.ts';
import { atOnce, inSlices } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { keepOwnEnd, withoutControls } from '../auth/own-end.ts';
import type { PastContext, Reading } from './context.ts';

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
  reading?: Reading,
): Promise<Answer | string> {
  const { nameOf } = past.directory;
  if (id === past.log.origin)
    return ask({ ...past, nameOf, history: { ...past.history, stored: changesIn(past.log).stored } });
  try {
    const log = (await past.logOf?.(id as PeerId, range, reading)) ?? 'this host has no copy of its record';
    if (typeof log === 'string') return log;
    const history = { ...changesIn(log), signal: past.history.signal };
    let views: Views | undefined;
    const answer = await ask({
      log,
      history,
      nameOf,
      // Most members of a large cluster have no fault in the range, and then nothing reads it.
      get views() {
        views ??= atOnce(advance(history, beginning(undefined, log.claims()), history.stored({}))).fold;
        return views;
      },
    });
    if (!isLimited(past.views, id as PeerId)) return answer;
    const checked: Answer = JSON.parse(withoutControls(JSON.stringify(answer), true));
    await inSlices(keepOwnEnd(checked, { id, name: nameOf(id) ?? id }, { log, nameOf }));
    return checked;
  } catch (error) {
    if (error instanceof LogError || past.history.signal?.aborted) throw error;
    return 'its record cannot be read';
  }
}

/** A time that a restore has taken from this host's own log, from the copy of another full member (lost-times.ts). */
export interface Recovered {
  readonly stretch: Stretch;
  readonly record: HostRecord;
}

/** With the times that a restore has taken from the member's log, as far as a copy has them. */
export async function recordOfMember(
  past: PastContext,
  id: string,
  range: Stretch,
  question: Omit<RecordQuestion, 'networks'>,
  recovered: readonly Recovered[] = [],
): Promise<HostRecord | string> {
  const isOwn = id === past.log.origin;
  let losses: readonly Stretch[] = [];
  const read = (source: MemberSource) =>
    recordOf(source, { ...question, networks: isOwn ? past.networks : [] });
  let found: HostRecord | string = await askMember(past, id, range, (source) => {
    losses = lostTimes(source.log).filter((one) => one.from <= range.until && one.until >= range.from);
    return read(source);
  });
  if (typeof found === 'string' || losses.length === 0) return found;
  if (isOwn)
    return recovered.reduce((own, { record, stretch }) => withRecovered(own, record, stretch), found);
  for (const version of past.earlierVersionsOf?.(id as PeerId) ?? []) {
    if (recoveredBy(losses, version.until) === undefined) continue;
    // A flapping state ends the version sooner.
    let end = version.until;
    const readToEnd = (source: MemberSource) => {
      end = Number(source.log.meta?.get(RECORD_END));
      return read(source);
    };
    const earlier = await askMember(past, id, range, readToEnd, { version });
    const stretch = recoveredBy(losses, end);
    if (stretch && typeof earlier === 'object') found = withRecovered(found, earlier, stretch);
  }
  return found;
}
