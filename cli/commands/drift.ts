import { setTimeout as sleep } from 'node:timers/promises';
import { EXIT } from '../../events/errors.ts';
import { utcText } from '../../events/moment.ts';
import type { Answer, ItemOf } from '../answers.ts';
import type { Client } from '../client.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { actorText } from '../event-line.ts';
import { Failure, usageFailure } from '../failure.ts';
import { show, showTime } from '../fields.ts';
import { readBound } from '../filters.ts';
import { notePastEnd, readMoment } from '../moment.ts';
import { entry, programText, repairText } from '../story.ts';
import { printable } from '../terminal.ts';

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
  if (!since) return 'since: unknown, no pass has ended yet';
  const when = since.exact
    ? `since: ${showTime(since, 'time')}${since.reason !== null && !since.by ? '' : `, by ${programText(since.by)}`}`
    : `since: after ${showTime(since, 'time')}, when all was last in place`;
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

function describe(answer: Drift, { style, columns }: Context['output']): string {
  const lines: string[] = [];
  for (const row of answer.reconcilers) {
    const differences = row.differences;
    const name = show(row, 'reconciler');
    if (differences.length === 0) {
      lines.push(`${name}: ${style.green('no difference')}`);
      continue;
    }
    const count = `${differences.length} difference${differences.length === 1 ? '' : 's'}`;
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
  // An agent of version 1.4 reports no repairs.
  const { repaired = [], repaired_count: all = 0 } = answer;
  if (all > 0) lines.push('', style.yellow(`Repaired since ${utcText(answer.repaired_since)}:`));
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
  return `${lines.length === 0 ? 'No reconciler reports.' : lines.join('\n')}\n`;
}

/** `heading` stands before what people read. */
async function look(
  context: Context,
  client: Client,
  since: string | undefined,
  heading = '',
): Promise<boolean> {
  const answer = (await client.get('/v1/drift', { query: { since } })) as Drift;
  await context.output.either(answer, () => `${heading}${describe(answer, context.output)}`);
  return answer.reconcilers.some((row) => row.differences.length > 0);
}

async function lookBack(context: Context, client: Client, at: string): Promise<boolean> {
  const answer = (await client.get('/v1/drift', { query: { at } })) as DriftThen;
  notePastEnd(context, at, answer);
  const { style } = context.output;
  await context.output.either(answer, () => {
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
  });
  return answer.drift;
}

/** Goes on whatever happens to the agent: who watches wants to see it come back. */
async function watch(context: Context, client: Client, since: string | undefined): Promise<never> {
  /** An outage is told once, however long it lasts. */
  let silent = false;
  for (;;) {
    await sleep(WATCH_MS);
    try {
      await look(context, client, since, `\n${utcText(context.clock.now())}\n`);
      silent = false;
    } catch (error) {
      if (!(error instanceof Failure) || error.exit !== EXIT.connection) throw error;
      if (!silent) context.terminal.note(`Note: ${error.message} Trying again until it answers.`);
      silent = true;
    }
  }
}

export const drift: Run = async (context, input) => {
  const given = input.text('at');
  if (given !== undefined && input.flag('watch'))
    throw usageFailure('--at is about the past, which does not change; leave out --watch.');
  const since = readBound(context, input, 'since');
  if (given !== undefined && since !== undefined)
    throw usageFailure('give either --at or --since, not both.');
  const at = given === undefined ? undefined : readMoment(context, given, 'at');
  const client = await context.hostClient();
  const differs = at === undefined ? await look(context, client, since) : await lookBack(context, client, at);
  if (input.flag('watch')) return watch(context, client, since);
  return differs ? EXIT.different : EXIT.success;
};
