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
import { earlierVersions, readCopy, type Version } from './copy-reader.ts';
import { sharedChanges } from './shared-changes.ts';

/** What only the running agent knows. */
export interface Present {
  readonly now: number;
  readonly networks: readonly LocalNetwork[];
  /** By member, the time at which its copy ends, ms since the epoch. Null while the copy keeps up with a running agent. */
  readonly copyEnds: Readonly<Record<string, number | null | undefined>>;
  /** These members have just sent the events that their dampers held back. */
  readonly flushed: readonly string[];
}

export interface PastContext extends Pick<Present, 'now' | 'networks'> {
  readonly log: LogReader;
  /** At the end of the log. */
  readonly views: Views;
  readonly directory: Directory;
  readonly contested: Contested;
  readonly history: EventSource;
  /** Gives another member's log for a range, or the reason why there is none. Absent if the source has only one host's log. */
  readonly logOf?:
    | ((member: PeerId, range: Stretch, reading?: Reading) => Promise<LogReader | string>)
    | undefined;
  readonly earlierVersionsOf?: (member: PeerId) => ReturnType<typeof earlierVersions>;
}

export interface Reading {
  /** By default the present one. */
  readonly version?: Version | undefined;
  /** Also in a large cluster, the log has the changes of all sites (shared-changes.ts). */
  readonly withAllChanges?: boolean;
}

export function copiedLogs(
  { log, views, directory }: Pick<PastContext, 'log' | 'views' | 'directory'>,
  copies: Pick<CopyStore, 'entry' | 'content'>,
  { now, copyEnds, flushed }: Present,
): Pick<PastContext, 'logOf' | 'earlierVersionsOf'> {
  let changesOf: ReturnType<typeof sharedChanges> | undefined;
  return {
    earlierVersionsOf: (member) => earlierVersions(copies, member),
    async logOf(member, range, { version, withAllChanges = false } = {}) {
      const until = copyEnds[member];
      if (until === undefined) return 'this host has no copy of its record';
      const ever = { since: isoTime(0), until: isoTime(now) };
      changesOf ??= sharedChanges(log, views, await inSlices(rosterIn(log, views, directory.nameOf, ever)));
      return readCopy(
        copies,
        version ?? { member, until, isFlushed: flushed.includes(member) },
        changesOf(withAllChanges ? undefined : member),
        range,
      );
    },
  };
}
