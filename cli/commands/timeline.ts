/** `arctic history` without an argument: the timeline of the cluster. */
import type { Static } from 'typebox';
import { REQUEST_MS } from '../../projections/history/site-changes.ts';
import { listText } from '../../projections/verdict/story-text.ts';
import { timelineOf } from '../../projections/verdict/timeline.ts';
import type { ClusterTimeline } from '../../src/api/schemas/past.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { isPosition, utcText } from '../../src/vocabulary/time/moment.ts';
import type { Immutable } from '../answers.ts';
import type { Context } from '../context.ts';
import { Failure, usageFailure } from '../failure.ts';
import { printable } from '../output/terminal.ts';
import { findOn, type Range, readName } from '../parse/filters.ts';
import type { Input } from '../parse/input.ts';
import { entry } from '../text/story.ts';
import { timelineLines } from '../text/timeline.ts';

export const FILTERS = ['service', 'site', 'network', 'actor'] as const;
const DEFAULT_ENTRIES = 200;
const MAX_NAMES = 5;
const UNMATCHED = {
  service: 'no service has ever had the name',
  site: 'no site or peer has ever had the name',
  network: 'no route has ever covered',
};

/** The lines of the changes that were made after one time, and up to another. Empty if the agent has no timeline for this caller. */
export async function changeLines(
  context: Context,
  after: string,
  until: string,
): Promise<readonly string[]> {
  try {
    // A request that had begun by then must not appear with its last events.
    const since = isoTime(Math.max(0, Date.parse(after) - REQUEST_MS));
    const client = await context.hostClient();
    const outline = await client.get('/v1/history/outline', {
      query: { since, until, limit: DEFAULT_ENTRIES },
    });
    const { entries, is_complete } = timelineOf({ ...outline, accounts: [], missing: [] });
    const lines = timelineLines(
      { entries: entries.filter(({ time }) => time > after) },
      context.output,
      false,
    );
    return is_complete ? lines : [`These are the newest ${DEFAULT_ENTRIES} changes.`, ...lines];
  } catch (error) {
    if (error instanceof Failure) return [];
    throw error;
  }
}

export async function timeline(context: Context, input: Input, range: Range): Promise<number> {
  const { since, until } = range;
  if (since !== undefined && until !== undefined && !isPosition(since) && !isPosition(until) && since > until)
    throw usageFailure('--since is later than --until.');
  const limit = input.number('limit') ?? DEFAULT_ENTRIES;
  const [service, site, network] = FILTERS.map((name) => input.text(name));
  const client = await context.hostClient();
  const actor = await readName(context, input, 'actor', findOn(client));
  const scope = client.forwardedTo === undefined ? undefined : 'host';
  const query = { ...range, limit, service, site, network, actor, scope };
  const past = await client.get('/v1/history/cluster', { query });
  const { entries, is_complete, missing, roster, peer_id } = past;
  const answer = { since: past.since, until: past.until, entries, is_complete, missing };

  function describe(): string {
    const { columns, style } = context.output;
    const isOneHost = past.is_of_one_host && actor === undefined && roster.members.length > 1;
    const host = roster.members.find(({ id }) => id === peer_id)?.name ?? peer_id;
    const narrowed = FILTERS.flatMap((name) => (input.text(name) ? `${name} ${input.text(name)}` : []));
    const lines = timelineLines(answer, context.output, input.flag('details'));
    const silent = Map.groupBy(
      answer.missing.filter(({ explained }) => input.flag('details') || !explained),
      ({ error }) => error,
    );
    const line = (text: string) => entry(text, Math.min(columns ?? 100, 100), '');
    return [
      style.bold(
        line(
          `History of ${narrowed.join(', ') || 'the cluster'} from ${utcText(answer.since)} to ${utcText(answer.until)}`,
        ),
      ),
      ...(isOneHost ? [line(`Incidents and drift are those that ${host} recorded.`)] : []),
      ...(lines.length > 0 ? lines : ['Nothing happened.']),
      ...[...silent].map(([error, all]) =>
        line(
          `No record of ${listText(
            all.map((one) => one.host),
            MAX_NAMES,
          )}: ${error}.`,
        ),
      ),
      '',
    ].join('\n');
  }
  await context.output.either(answer satisfies Immutable<Static<typeof ClusterTimeline>>, describe);
  for (const { filter, services, members } of past.foci)
    if (services.length + members.length === 0)
      context.terminal.note(printable(`Note: ${UNMATCHED[filter]} '${input.text(filter)}'.`));
  if (!answer.is_complete)
    context.terminal.note(
      `Note: these are the newest ${answer.entries.length} entries. To see older ones, raise --limit or give --until.`,
    );
  return EXIT.success;
}
