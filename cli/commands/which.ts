import { EXIT } from '../../events/errors.ts';
import { choiceSuffix } from '../../events/net/route-choice.ts';
import { gravest, isPartial, lapseText } from '../../events/time/period.ts';
import { verdictIn } from '../../projections/verdict/older.ts';
import type { Answer } from '../answers.ts';
import type { Run } from '../command.ts';
import { periodsAtExits } from '../members/exit-periods.ts';
import { followChain, type Hop } from '../members/which-chain.ts';
import { printable } from '../output/terminal.ts';
import { readBound } from '../parse/filters.ts';
import { momentLabel } from '../parse/moment.ts';
import { noteUndated } from '../text/late-note.ts';
import { verdictLine } from '../text/service-status.ts';
import { entry, lateSection, lifeLine, pathText, periodSpan } from '../text/story.ts';

type Which = Answer<'GET /v1/which'>;

const REASONS = {
  outranked: 'lower precedence',
  other_source: 'only for that source; ask with --from',
  other_host: 'starts on another host; ask it with --peer',
  local: "excludes this host's own networks",
  other_traffic: 'only for that traffic; ask with --protocol and --port',
  excepted: 'excepts this address',
} as const;

function describe(
  { host, address, from, protocol, port, at, past, late, period, now, service, local }: Which,
  time: number,
  isLive: boolean,
  columns: number | undefined,
  chain: readonly Hop[],
): string {
  const { route, others, other_count } = past ?? now;
  const heading = (text: string) => entry(text, columns, '');
  const traffic = `${address}${choiceSuffix({ protocol, ports: port?.toString() })}${from === null ? '' : ` from ${from}`} on ${host}${at === null ? '' : ` at ${momentLabel(at)}`}`;
  // The agent cannot know the client's routes.
  const condition = from === null ? '' : `if its packets reach ${host}, `;
  const fallback =
    now.route?.fallback_peers?.[service?.fallback_peer_ids?.indexOf(service.carried_by?.peer_id ?? '') ?? -1];
  const way =
    now.route === null || service === null
      ? `not through Arctic; ${local ?? "the host's own routing applies"}`
      : `${condition}${verdictLine(verdictIn(service, true, host), service)} (service ${now.route.service} to ${fallback ?? now.route.target_peer})`;
  return [
    heading(`${traffic}: ${route === null ? 'no route' : `${pathText(route)}, priority ${route.priority}`}`),
    ...(route?.events ?? []).map((event) => entry(lifeLine(event), columns)),
    ...(others.length === 0 ? [] : ['Other routes to this address:']),
    ...others.map((other) => entry(`${pathText(other)} (${REASONS[other.reason]})`, columns)),
    ...(other_count > others.length ? [`  ... and ${other_count - others.length} more`] : []),
    // An older agent sends no `period`.
    ...(past?.route && period !== undefined
      ? [
          heading(
            `Then: ${period ? `${lapseText(period)}; from ${periodSpan(period, time)}` : `${condition}carried and encrypted`}`,
          ),
        ]
      : []),
    ...lateSection(
      late,
      `This is the state that ${host} had then. By when changes were made, the answer differs in:`,
      columns,
    ),
    ...(isLive ? [heading(`Now: ${way}`)] : []),
    ...chain.map(({ hub, text }) => heading(`Then at ${hub}: ${text}`)),
    '',
  ].join('\n');
}

export const which: Run = async (context, input) => {
  const query = {
    address: input.arg(0),
    from: input.text('from'),
    protocol: input.text('protocol'),
    port: input.number('port'),
    at: readBound(context, input, 'at'),
  };
  const client = await context.hostClient();
  const own = await client.get('/v1/which', { query });
  const isLive = input.text('db') === undefined;
  const far =
    isLive && (own.period === null || (own.period && isPartial(own.period)))
      ? await periodsAtExits(client, own)
      : undefined;
  const period = far && gravest([...(own.period ? [own.period] : []), ...far.periods]);
  const answer = period ? { ...own, period } : own;
  const chain = await followChain(client, { ...query, at: undefined }, answer);
  await context.output.either({ ...answer, chain }, () =>
    describe(answer, context.clock.now(), isLive, context.output.columns, chain),
  );
  for (const name of far?.unknown ?? [])
    context.terminal.note(
      printable(`Note: the report of the exit ${name} is missing: it does not answer, or is older than 1.7.`),
    );
  noteUndated(context, answer, query.at);
  return EXIT.success;
};
