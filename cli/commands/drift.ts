import { setTimeout as sleep } from 'node:timers/promises';
import type { Static } from 'typebox';
import type { DriftOfAll } from '../../src/api/schemas/members.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { amountText, flowText, HEADLINES } from '../../src/vocabulary/text/deviation-text.ts';
import { programText, repairText } from '../../src/vocabulary/text/repair-text.ts';
import { isPosition, utcText } from '../../src/vocabulary/time/moment.ts';
import { lengthText } from '../../src/vocabulary/time/period.ts';
import type { Answer, Immutable, ItemOf } from '../answers.ts';
import type { Client } from '../client/client.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { Failure, usageFailure } from '../failure.ts';
import { show, showTime } from '../fields.ts';
import { membersOfBundle, ONE_HOST } from '../members/bundle.ts';
import { askMembers, membersAmong, type Reply } from '../members/members.ts';
import { printable } from '../output/terminal.ts';
import { readBound } from '../parse/filters.ts';
import { notePastEnd, readMoment } from '../parse/moment.ts';
import { actorText } from '../text/event-line.ts';
import { entry } from '../text/story.ts';

const WATCH_MS = 2_000;

type Drift = Exclude<Answer<'GET /v1/drift'>, { at: string }>;
type DriftThen = Extract<Answer<'GET /v1/drift'>, { at: string }>;
type Report = ItemOf<Drift['reconcilers']>;
type Difference = ItemOf<Report['differences']>;
type Since = NonNullable<Difference['since']>;

/** Text from the kernel, from peers and from other programs, safe for a terminal. */
const said = <R extends object>(row: R, field: keyof R): string =>
  printable(show(row, field)).replaceAll('\n', ' ');

function sinceText(since: Report['since']): string {
  if (!since) return 'since: unknown, no reconciler pass has finished yet';
  const when = since.exact
    ? `since: ${showTime(since, 'time')}${since.reason !== null && !since.by ? '' : `, by ${programText(since.by)}`}`
    : `since: after ${showTime(since, 'time')}, when the state last matched`;
  const event = since.event_id === null ? '' : ` (${show(since, 'event_id')})`;
  return `${when}${event}${since.reason === null ? '' : `; not repaired: ${said(since, 'reason')}`}`;
}

/** Found before what stands over all differences of the reconciler, which is the newest word. */
const isOlder = (item: Since, whole: Report['since']): boolean =>
  whole !== null && item.event_id !== whole.event_id;

function itemSinceText(since: Since): string {
  return `since:    ${showTime(since, 'time')}, by ${programText(since.by)} (${show(since, 'event_id')})`;
}

/** A wait is a minute at most, so its time is told without the day. */
function waitText(repair: Difference['repair']): string | undefined {
  if (!repair) return undefined;
  const until = `repair waits until ${showTime(repair, 'waits_until').slice(11)}`;
  const times = repair.undone;
  if (!(times > 0)) return `${until}: another program keeps undoing the repairs`;
  return `${until}: undone ${times === 1 ? 'once' : `${times} times`}, last by ${programText(repair.by)}`;
}

function lastEventText(event: Difference['last_event']): string | undefined {
  if (!event) return undefined;
  return `position ${show(event, 'position')}, ${showTime(event, 'time')}, ${actorText(event.actor, event.actor_name)}: ${said(event, 'text')}`;
}

const sideText = <R extends object>(row: R, side: keyof R): string =>
  row[side] === null ? 'nothing' : said(row, side);

const differenceCount = (count: number): string => `${count} difference${count === 1 ? '' : 's'}`;

function describe(answer: Drift, { style }: Context['output']): string {
  const lines: string[] = [];
  for (const row of answer.reconcilers) {
    const differences = row.differences;
    const name = show(row, 'reconciler');
    if (differences.length === 0) {
      lines.push(`${name}: ${style.green('no difference')}`);
      continue;
    }
    const count = differenceCount(differences.length);
    const { since } = row;
    lines.push(`${name}: ${style.red(count)}`, `  ${sinceText(since)}`);
    for (const one of differences) {
      lines.push(
        `  ${said(one, 'item')}`,
        `    desired:  ${sideText(one, 'desired')}`,
        `    observed: ${sideText(one, 'observed')}`,
      );
      if (one.since && isOlder(one.since, since)) lines.push(`    ${itemSinceText(one.since)}`);
      const repair = waitText(one.repair);
      if (repair !== undefined) lines.push(`    ${style.yellow(repair)}`);
      const last = lastEventText(one.last_event);
      if (last !== undefined) lines.push(style.dim(`    last event: ${last}`));
    }
  }
  return `${lines.length === 0 ? 'No reconciler reports.' : lines.join('\n')}\n`;
}

function trafficLines(
  one: ItemOf<Drift['traffic']>,
  isLive: boolean,
  { style, columns }: Context['output'],
): readonly string[] {
  const { service, outcome, since, until, sample, suspect } = one;
  const span = until === null ? '' : `, for ${lengthText(Date.parse(until) - Date.parse(since))}`;
  return [
    style.red(entry(`service ${service}: ${HEADLINES[outcome]}`, columns)),
    ...[
      `since:    ${utcText(since)}${span}`,
      `size:     ${one.at_least || (until === null && !isLive) ? 'at least ' : ''}${amountText(one)}`,
      ...(sample === null ? [] : [`sample:   ${flowText(sample)}`]),
      `suspect:  ${suspect ?? 'no rule was found'}`,
    ].map((line) => entry(line, columns, '    ')),
  ];
}

function describeTraffic(answer: Drift | DriftThen, output: Context['output']): string {
  const { traffic } = answer;
  if ('at' in answer && traffic.length === 0) return '';
  const { red, green } = output.style;
  const state = traffic.length === 0 ? green('no difference') : red(differenceCount(traffic.length));
  return `${[`traffic: ${state}`, ...traffic.flatMap((one) => trafficLines(one, !('at' in answer), output))].join('\n')}\n`;
}

function describeEndedTraffic(answer: Drift | DriftThen, output: Context['output']): string {
  const { ended_traffic: ended = [], ended_traffic_count: all = 0, repaired_since: since } = answer;
  if (all === 0 || since === undefined) return '';
  return [
    '',
    output.style.yellow(`Ended since ${utcText(since)}:`),
    ...ended.flatMap((one) => trafficLines(one, false, output)),
    ...(all > ended.length
      ? [`  ... and ${all - ended.length} more: arctic events list --type drift.traffic_ended`]
      : []),
    '',
  ].join('\n');
}

function describeRepairs(answer: Drift | DriftThen, { style, columns }: Context['output']): string {
  const { repaired = [], repaired_count: all = 0, repaired_since: since } = answer;
  if (all === 0 || since === undefined) return '';
  const lines = ['', style.yellow(`Repaired since ${utcText(since)}:`)];
  for (const one of repaired) {
    const took = Date.parse(one.repaired_at) - Date.parse(one.found_at);
    lines.push(
      entry(
        `${utcText(one.found_at)}  ${one.reconciler}: ${repairText(one)}; repaired in ${took} ms`,
        columns,
      ),
    );
  }
  if (all > repaired.length)
    lines.push(`  ... and ${all - repaired.length} more: arctic events list --type drift.found`);
  return `${lines.join('\n')}\n`;
}

function describeThen(answer: DriftThen, { style }: Context['output']): string {
  const lines = [`At ${showTime(answer, 'at')} (position ${show(answer, 'position')}):`];
  for (const row of answer.reconcilers) {
    const state = show(row, 'state');
    const paint =
      state === 'matched'
        ? style.green
        : state === 'drifted' || state === 'failed'
          ? style.red
          : style.yellow;
    const by = state === 'drifted' ? programText(row.by) : '';
    lines.push(
      `${show(row, 'reconciler')}: ${paint(state)}${by === '' ? '' : `, by ${by}`}`,
      `  ${said(row, 'text')}`,
    );
    for (const one of row.differences)
      lines.push(
        `  ${said(one, 'item')}: desired ${sideText(one, 'desired')}, observed ${sideText(one, 'observed')}`,
      );
    const { until } = row;
    if (until)
      lines.push(
        style.dim(
          `  ${state === 'matched' ? 'until' : 'ended'} ${showTime(until, 'time')} (${show(until, 'event_id')})`,
        ),
      );
  }
  return `${lines.join('\n')}\n`;
}

interface Question {
  readonly isFile: boolean;
  readonly query: { readonly at: string } | { readonly since: string | undefined };
  readonly asksAll: boolean;
}

const describeHost = (name: string, answer: Drift | DriftThen, { output }: Context): string =>
  `${output.style.bold(entry(`Host ${name}`, output.columns, ''))}\n${'at' in answer ? describeThen(answer, output) : describe(answer, output)}${describeTraffic(answer, output)}${describeRepairs(answer, output)}${describeEndedTraffic(answer, output)}`;

/** A member without differences and repairs takes one line. */
function describeMember({ name, answer, error }: Reply<Drift | DriftThen>, context: Context): string {
  const line = (text: string) => `${entry(`Host ${name}: ${text}`, context.output.columns, '')}\n`;
  if (answer === null) return context.output.style.yellow(line(`unknown: ${error}`));
  if (answer.drift || answer.repaired_count || answer.ended_traffic_count)
    return describeHost(name, answer, context).replace(/\n+(?=.)/g, '\n  ');
  return line('at' in answer ? 'matched' : 'no difference');
}

/** Gives the exit code. `heading` stands before the text for people. */
async function look(
  context: Context,
  client: Client,
  { query, asksAll, isFile }: Question,
  heading = '',
): Promise<number> {
  const ask = (one: Client) => one.get('/v1/drift', { query });
  if (!asksAll) {
    const answer = await ask(client);
    if ('at' in query) notePastEnd(context, query.at, answer as DriftThen);
    await context.output.either(answer, () => `${heading}${describeHost(answer.host, answer, context)}`);
    return answer.drift ? EXIT.different : EXIT.success;
  }
  const asked = isFile
    ? await membersOfBundle(client)
    : membersAmong((await client.get('/v1/cluster/status')).peers);
  const members = await askMembers(client, asked, ask);
  const drift = members.some(({ answer }) => answer?.drift);
  const complete = members.every(({ answer }) => answer !== null);
  await context.output.either(
    { drift, complete, members } satisfies Immutable<Static<typeof DriftOfAll>>,
    () => `${heading}${members.map((one) => describeMember(one, context)).join('')}`,
  );
  return drift ? EXIT.different : complete ? EXIT.success : EXIT.connection;
}

/** Goes on whatever happens to the agent: who watches wants to see it come back. */
async function watch(context: Context, client: Client, question: Question): Promise<never> {
  /** An outage is told once, however long it lasts. */
  let silent = false;
  for (;;) {
    await sleep(WATCH_MS);
    try {
      await look(context, client, question, `\n${utcText(context.clock.now())}\n`);
      silent = false;
    } catch (error) {
      if (!(error instanceof Failure) || error.exit !== EXIT.connection) throw error;
      if (!silent) context.terminal.note(`Note: ${error.message} Retrying until the agent responds.`);
      silent = true;
    }
  }
}

export const drift: Run = async (context, input) => {
  const given = input.text('at');
  if (given !== undefined && input.flag('watch'))
    throw usageFailure('--at shows a past state, so it cannot be combined with --watch.');
  const since = readBound(context, input, 'since');
  if (given !== undefined && since !== undefined)
    throw usageFailure('give either --at or --since, not both.');
  const at = given === undefined ? undefined : readMoment(context, given, 'at');
  const all = input.flag('all');
  const isFile = input.text('db') !== undefined;
  if (isFile && input.flag('watch')) throw usageFailure('--db reads a file; leave out --watch.');
  if (all && isPosition(at ?? since ?? ''))
    throw usageFailure(
      'a log position is specific to one host, so you cannot use a position with --all. Give a time instead.',
    );
  // Scripts watch one host by the exit code.
  const client = await (all ? context.hostClient() : context.pinnedClient());
  if (isFile && all && !client.reachesMembers) throw usageFailure(ONE_HOST);
  const question = { isFile, query: at === undefined ? { since } : { at }, asksAll: all };
  const exit = await look(context, client, question);
  return input.flag('watch') ? watch(context, client, question) : exit;
};
