/** The page of the audit report, from this host's log and its copies. Only the command line gathers the signed bundle. */
import { type LogReader, RECORD_END } from '../../../events/log/contract.ts';
import { LogError } from '../../../events/log/errors.ts';
import { lostTimes } from '../../../events/time/refetched.ts';
import { recoveredBy } from '../../../projections/history/restored.ts';
import { reportPage } from '../../audit/report-page.ts';
import { endOf, findingsIn, type OpenRecord, type ReportPeriod } from '../../report/findings.ts';
import { openingOf, summaryOf } from '../../report/summary.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { PastContext } from './context.ts';

/** The report reads a little beyond its period. */
const MARGIN_MS = 3_600_000;

function asUnreadable(error: unknown): string {
  if (error instanceof LogError) throw error;
  return 'its record cannot be read';
}

/** The log of a running agent, as an export of this moment has it. */
function endingAt(log: LogReader & { readonly writes?: unknown }, now: number): LogReader {
  if (log.writes === undefined) return log;
  const { writes: _, ...reader } = log;
  return { ...reader, meta: { get: (key) => (key === RECORD_END ? String(now) : log.meta?.get(key)) } };
}

export async function reportOf(past: PastContext, period: ReportPeriod) {
  const { log: own, views } = past;
  const now = Math.floor(past.now);
  const range = { from: period.since === null ? 0 : Date.parse(period.since) - MARGIN_MS, until: now };

  async function open(id: PeerId): Promise<OpenRecord | string> {
    const isOwn = id === own.origin;
    const found = isOwn ? own : ((await past.logOf?.(id, range)) ?? 'this host has no copy of its record');
    if (typeof found === 'string') return found;
    const [log, losses] = [endingAt(found, now), lostTimes(found)];
    const recovered: OpenRecord['recovered'][number][] = [];
    for (const version of isOwn || losses.length === 0 ? [] : (past.earlierVersionsOf?.(id) ?? [])) {
      const copy = await past.logOf?.(id, range, { version });
      const stretch = typeof copy === 'object' && recoveredBy(losses, endOf(copy));
      if (stretch) recovered.push({ log: copy, stretch });
    }
    return {
      log,
      recovered,
      versions: [],
      exportedAt: undefined,
      absence: undefined,
      holder: isOwn ? undefined : own.origin,
    };
  }

  const opened = new Map<string, OpenRecord | string>();
  const peers = [];
  for (const { id, name, membership, role } of views.peers.list()) {
    const is_member = membership === 'member' || id === own.origin;
    peers.push({ peer_id: id, name, is_member, is_full: is_member && role === undefined });
    opened.set(id, await open(id).catch(asUnreadable));
  }
  const findings = await findingsIn({ collector: own.origin, peers, opened, asUnreadable }, period);
  const summary = summaryOf(findings, isoTime(now), (await openingOf(findings)).opening);
  return { html: reportPage(summary, 'unsigned') };
}
