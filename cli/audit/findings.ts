/** Opens the records of a bundle for its report. */

import type { LogReader } from '../../events/log/contract.ts';
import { lostTimes } from '../../events/time/refetched.ts';
import { recoveredBy } from '../../projections/history/restored.ts';
import { BUNDLE_FORMAT } from '../../src/audit/bundle.ts';
import {
  endOf,
  type Findings as FindingsOf,
  findingsIn,
  type OpenRecord,
  type ReportPeriod,
} from '../../src/report/findings.ts';
import { asUnreadable, type MemberRecord, type Records } from './records.ts';

export type Findings = FindingsOf<MemberRecord & OpenRecord>;
export type MemberFindings = Findings['members'][number];

/** The logs of the findings are open only while `use` runs. */
export async function withFindings<Result>(
  records: Records,
  period: ReportPeriod,
  use: (findings: Findings) => Promise<Result>,
  format: string = BUNDLE_FORMAT,
): Promise<Result> {
  const { openLogReader } = await import('../../events/log/log.ts');
  const logs: LogReader[] = [];
  function open(path: string): LogReader {
    logs.push(openLogReader({ path }));
    return logs.at(-1) as LogReader;
  }
  function openRecord(record: MemberRecord): MemberRecord & OpenRecord {
    const log = open(record.database);
    const all = record.others.map(({ database, redating }) => {
      const earlier = open(database);
      const stretch =
        format === BUNDLE_FORMAT && !redating ? recoveredBy(lostTimes(log), endOf(earlier)) : undefined;
      return { log: earlier, redating, stretch };
    });
    return {
      ...{
        ...record,
        log,
        exportedAt: record.history && Date.parse(record.history.report.header.exported_at),
      },
      versions: all.filter(({ stretch }) => !stretch),
      recovered: all.flatMap(({ log: earlier, stretch }) => (stretch ? { log: earlier, stretch } : [])),
    };
  }
  try {
    const { collector, peers } = records;
    const opened = new Map<string, (MemberRecord & OpenRecord) | string>();
    for (const { peer_id } of peers) {
      const record = await records.recordOf(peer_id);
      opened.set(peer_id, typeof record === 'string' ? record : openRecord(record));
    }
    return await use(await findingsIn({ collector, peers, opened, asUnreadable }, period, format));
  } finally {
    for (const log of logs) log.close();
  }
}
