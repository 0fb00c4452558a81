/** The part of a past time that only one host knows: its problems, its drift, and the changes of its own settings. */

import type { AnyEvent, ArcticEvent } from '../../events/envelope.ts';
import { describeEvent, printable } from '../../events/text/describe.ts';
import { happenedAt } from '../../events/time/event-time.ts';
import { CALM_MS, surroundings } from '../../events/time/flapping.ts';
import { inSlices, sorting, type Work } from '../../src/scheduling/slices.ts';
import type { Cidr, Position } from '../../src/vocabulary/brand.ts';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import { driftText } from '../../src/vocabulary/text/repair-text.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';
import type { Note } from '../verdict/story.ts';
import type { ServiceView } from '../views.ts';
import { PASSES } from './drift-history.ts';
import { lastStart, type Point, pointOf } from './episodes.ts';
import { type HubSource, hubPeriods } from './hub-periods.ts';
import { type PeriodLog, usesAndPeriods } from './periods.ts';
import { recordedProblems } from './problems.ts';
import { findingsAfter } from './repairs.ts';

export interface RecordQuestion {
  readonly since: Moment;
  readonly until: Moment;
  /** Only the traffic to this network counts as unrouted. */
  readonly network?: Cidr | undefined;
  /** The host's present networks, for a time in which its agent was too old to record them. */
  readonly networks?: Parameters<typeof hubPeriods>[1]['local']['networks'];
}

type Finding = ArcticEvent<'drift.found'>;

/** One command, such as a flush, makes several reconcilers find drift within this time. */
const SAME_ACT_MS = 3_000;
const MAX_DETAILS = 10;

/** The findings of one act are one note, and so are the returns of the same drift. */
function* driftNotes(log: PeriodLog, first: Point, last: Point): Work<readonly Note[]> {
  const found: { event: Finding; ms: number }[] = [];
  for (const page of findingsAfter(log, log.positionAt(first.ms - 1))) {
    for (const event of page as readonly Finding[]) {
      const ms = happenedAt(log, event);
      if (ms >= first.ms && ms <= last.ms) found.push({ event, ms });
    }
    yield;
  }
  const runs: {
    head: Finding;
    from: number;
    tail: Finding;
    ms: number;
    times: number;
    items: Map<string, string>;
  }[] = [];
  for (const { event, ms } of yield* sorting(found, (a, b) => a.ms - b.ms)) {
    const { differences, program, pid } = event.data;
    const by = program === null ? null : { program, pid };
    const isReturn = (run: (typeof runs)[number]) => differences.every(({ item }) => run.items.has(item));
    let run = runs.at(-1);
    if (run === undefined || ms - run.ms > (isReturn(run) ? CALM_MS : SAME_ACT_MS)) {
      run = { head: event, from: ms, tail: event, ms, times: 1, items: new Map() };
      runs.push(run);
    } else if (differences[0]?.item === run.head.data.differences[0]?.item) run.times += 1;
    Object.assign(run, { tail: event, ms });
    for (const one of differences)
      if (!run.items.has(one.item)) run.items.set(one.item, driftText({ ...one, by }));
  }
  const notes: Note[] = [];
  for (const { head, from, tail, times, items } of runs) {
    const pass = surroundings(log, tail).next({ entity: tail.entity, types: PASSES });
    const [text = describeEvent(head), ...details] = [...items.values()].map(printable);
    notes.push({
      ...{ kind: pass ? 'repair' : 'drift', type: head.type, details: details.slice(0, MAX_DETAILS) },
      ...{ time: isoTime(from), until: pass ? isoTime(happenedAt(log, pass)) : null },
      text: `${times > 1 ? `${times} times, ` : ''}${text}${details.length > 0 ? ` (and ${details.length} more)` : ''}`,
    });
    yield;
  }
  return notes;
}

/** Upgrades, and changes of the agent's settings or of other programs' routing rules. */
function* settingNotes(log: PeriodLog, first: Point, last: Point): Work<readonly Note[]> {
  function textOf(event: AnyEvent): string | undefined {
    if (event.type === 'agent.configured') return event.data.previous ? describeEvent(event) : undefined;
    if (event.type === 'routing.rules_changed') return describeEvent(event);
    const before = lastStart(log, (event.position - 1) as Position);
    if (event.type !== 'agent.started' || before?.type !== 'agent.started') return undefined;
    const [from, to] = [before.data.version, event.data.version];
    return from === to ? undefined : printable(`agent changed from version ${from} to ${to}`);
  }
  const notes: Note[] = [];
  const range = { after: log.positionAt(first.ms - 1), until: last.position };
  for (const page of log.pages({
    types: ['agent.started', 'agent.configured', 'routing.rules_changed'],
    ...range,
  })) {
    for (const event of page) {
      const [text, time] = [textOf(event), isoTime(happenedAt(log, event))];
      if (text) notes.push({ kind: 'change', time, until: time, type: event.type, text, details: [] });
    }
    yield;
  }
  return notes;
}

export async function recordOf(source: HubSource, { networks = [], network, ...range }: RecordQuestion) {
  const { log, nameOf, history } = source;
  const work = <T>(steps: Work<T>) => inSlices(steps, history.signal);
  const [first, last] = [pointOf(log, range.since, 'first'), pointOf(log, range.until, 'last')];
  const read = await work(usesAndPeriods(log, { ...range, network }));
  // The hubs' periods concern every network.
  const known =
    network === undefined ? { uses: read.uses, ...(await work(read.periodsWith(undefined))) } : undefined;
  const question = {
    ...{ ...range, known, traffic: undefined, local: { id: log.origin, networks } },
    // A branch's route to all sites would repeat each outage for every branch. The hub's own connection to the site has it.
    wants: ({ id }: ServiceView) =>
      !source.views.routes.ofService(id).some(({ dest_site_id }) => dest_site_id === ALL_SITES),
  };
  const periods = known?.periods.length === 0 ? [] : (await hubPeriods(source, question)).periods;
  return {
    ...(await work(recordedProblems(log, nameOf, range, await work(read.periodsWith('possible'))))),
    hubs: { uses: read.uses, periods },
    notes: [...(await work(settingNotes(log, first, last))), ...(await work(driftNotes(log, first, last)))],
  };
}
