/** All that a question about the past may read. An agent's thread, a simulated agent and `--db` each supply one. */
import type { CopyStore, LogReader } from '../../../events/log/contract.ts';
import type { LocalNetwork } from '../../../projections/desired/local-networks.ts';
import type { Directory } from '../../../projections/history/directory.ts';
import type { EventSource } from '../../../projections/history/past.ts';
import type { Contested } from '../../../projections/history/remarks.ts';
import { rosterIn } from '../../../projections/history/roster.ts';
import type { Stretch } from '../../../projections/history/stretches.ts';
import type { Views } from '../../../projections/views.ts';
import { inSlices } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { readCopy } from './copy-reader.ts';
import { sharedChanges } from './shared-changes.ts';

/** What only the running agent knows. */
export interface Present {
  readonly now: number;
  readonly networks: readonly LocalNetwork[];
  /** By member, the time at which its copy ends, ms since the epoch. Null while the copy keeps up with a running agent. */
  readonly copyEnds: Readonly<Record<string, number | null>>;
}

export interface PastContext extends Omit<Present, 'copyEnds'> {
  readonly log: LogReader;
  /** At the end of the log. */
  readonly views: Views;
  readonly directory: Directory;
  readonly contested: Contested;
  readonly history: EventSource;
  /** Gives another member's log for a range, or the reason why there is none. Absent if the source has only one host's log. */
  readonly logOf?: ((member: PeerId, range: Stretch) => Promise<LogReader | string>) | undefined;
}

export function copiedLogs(
  { log, views, directory }: Pick<PastContext, 'log' | 'views' | 'directory'>,
  copies: Pick<CopyStore, 'entry' | 'content'>,
  { now, copyEnds }: Present,
): PastContext['logOf'] {
  let changesOf: ReturnType<typeof sharedChanges> | undefined;
  return async (member, range) => {
    const until = copyEnds[member];
    if (until === undefined) return 'this host has no copy of its record';
    const ever = { since: isoTime(0), until: isoTime(now) };
    changesOf ??= sharedChanges(log, views, await inSlices(rosterIn(log, views, directory.nameOf, ever)));
    return readCopy(copies, { member, until }, changesOf(member), range);
  };
}
