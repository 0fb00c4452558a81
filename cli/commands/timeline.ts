/** `arctic history` without an argument: the timeline of the cluster. */
import type { Static } from 'typebox';
import { EXIT } from '../../events/errors.ts';
import { groupBy } from '../../events/group-by.ts';
import { isPosition, utcText } from '../../events/time/moment.ts';
import { collect } from '../../projections/verdict/collect.ts';
import { listText } from '../../projections/verdict/story-text.ts';
import { timelineOf } from '../../projections/verdict/timeline.ts';
import type { ClusterTimeline } from '../../src/api/schemas/past.ts';
import type { Immutable } from '../answers.ts';
import type { Context } from '../context.ts';
import { usageFailure } from '../failure.ts';
import { pastSource } from '../members/past.ts';
import { printable } from '../output/terminal.ts';
import type { Range } from '../parse/filters.ts';
import type { Input } from '../parse/input.ts';
import { entry } from '../text/story.ts';
import { timelineLines } from '../text/timeline.ts';

export const FILTERS = ['service', 'site', 'network'] as const;
const DEFAULT_ENTRIES = 200;
const MAX_NAMES = 5;
const UNMATCHED = {
  service: 'no service has ever had the name',
  site: 'no site or peer has ever had the name',
  network: 'no route has ever covered',
};

export async function timeline(context: Context, input: Input, range: Range): Promise<number> {
  const { since, until } = range;
  if (since !== undefined && until !== undefined && !isPosition(since) && !isPosition(until) && since > until)
    throw usageFailure('--since is later than --until.');
  const limit = input.number('limit') ?? DEFAULT_ENTRIES;
  const [service, site, network] = FILTERS.map((name) => input.text(name));
  const client = await context.hostClient();
  const collected = await collect(pastSource(client), { ...range, limit, service, site, network });
  const answer = timelineOf(collected, limit);

  function describe(): string {
    const { columns, style } = context.output;
    const { accounts, missing, roster, peer_id } = collected;
    const isOneHost = accounts.length + missing.length === 1 && roster.members.length > 1;
    const host = roster.members.find(({ id }) => id === peer_id)?.name ?? peer_id;
    const narrowed = FILTERS.flatMap((name) => (input.text(name) ? `${name} ${input.text(name)}` : []));
    const lines = timelineLines(answer, context.output, input.flag('details'));
    const silent = groupBy(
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
  for (const { filter, services, members } of collected.foci)
    if (services.length + members.length === 0)
      context.terminal.note(printable(`Note: ${UNMATCHED[filter]} '${input.text(filter)}'.`));
  if (!answer.is_complete)
    context.terminal.note(
      `Note: these are the newest ${answer.entries.length} entries. To see older ones, raise --limit or give --until.`,
    );
  return EXIT.success;
}
