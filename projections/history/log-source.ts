/** Copied logs as a source of the cluster's past. The answers depend on nothing but those logs. */

import type { LogReader } from '../../events/log/contract.ts';
import { RECORD_END } from '../../events/log/contract.ts';
import type { Cidr } from '../../src/vocabulary/brand.ts';
import type { Span } from '../../src/vocabulary/time/moment.ts';
import type { HostRecord, Source } from '../verdict/collect.ts';
import { createDirectory } from './directory.ts';
import { contestedFields } from './explain.ts';
import { outlineOf } from './outline.ts';
import { changesIn, foldAt } from './past.ts';
import { recordOf } from './record.ts';

const instant = (ms: number): Span => ({ first: ms, last: ms });

async function opened(log: LogReader) {
  const history = changesIn(log);
  const { fold: views } = await foldAt(history, undefined);
  const directory = createDirectory(log, views);
  return { log, history, views, directory, nameOf: directory.nameOf };
}

/**
 * The query takes ISO times. Its range ends no later than the record of `own`.
 * @param logOf gives the log of a present or former member, or the reason why there is none
 */
export function sourceOfLogs(own: LogReader, logOf: (peerId: string) => Promise<LogReader | string>): Source {
  const folded = new Map<LogReader, ReturnType<typeof opened>>();
  function open(log: LogReader) {
    const known = folded.get(log) ?? opened(log);
    folded.set(log, known);
    return known;
  }
  const end = Number(own.meta?.get(RECORD_END)) || (own.recordedAt(own.head) ?? 0);
  return {
    async outline({ since, until, network, ...query }) {
      const source = await open(own);
      return outlineOf(
        { ...source, contested: (event) => contestedFields(source.views, event) },
        {
          ...query,
          since: since === undefined ? undefined : instant(Date.parse(since)),
          until: instant(until === undefined ? end : Math.min(end, Date.parse(until))),
          network: network as Cidr | undefined,
        },
      );
    },
    async records(members, { since, until, network }) {
      const question = { since: instant(Date.parse(since)), until: instant(Date.parse(until)) };
      const records = new Map<string, HostRecord | string>();
      for (const { id } of members) {
        const log = id === own.origin ? own : await logOf(id);
        records.set(
          id,
          typeof log === 'string'
            ? log
            : await recordOf(await open(log), { ...question, network: network as Cidr | undefined }),
        );
      }
      return records;
    },
  };
}
